"""Turn off the tracing and telemetry of agent frameworks, which would upload each run."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from typing import Any, Final

from sagaproof._sandbox.patching import require

_VARIABLES: Final = {
    "OPENAI_AGENTS_DISABLE_TRACING": "true",
    "CREWAI_DISABLE_TELEMETRY": "true",
    "CREWAI_TRACING_ENABLED": "false",
    "LITELLM_LOCAL_MODEL_COST_MAP": "True",
}
"""For frameworks that read them for each run, or that are first imported during one."""


@contextmanager
def without_tracing() -> Iterator[None]:
    """Export no traces inside. Only frameworks that are already imported are touched."""
    with ExitStack() as stack:
        stack.enter_context(environment(_VARIABLES))
        if langsmith := sys.modules.get("langsmith.run_helpers"):
            stack.enter_context(langsmith.tracing_context(enabled=False))
        if tracing := sys.modules.get("agents.tracing"):
            stack.enter_context(_without_openai_tracing(tracing))
        if pydantic_ai := sys.modules.get("pydantic_ai"):
            # `instrument_all` is how Logfire instruments agents.
            agent = pydantic_ai.Agent
            stack.callback(agent.instrument_all, require(agent, "_instrument_default"))
            agent.instrument_all(instrument=False)
        yield


@contextmanager
def _without_openai_tracing(tracing: Any) -> Iterator[None]:
    getter = getattr(tracing, "get_trace_provider", None)
    provider = tracing.GLOBAL_TRACE_PROVIDER if getter is None else getter()
    before = provider.is_disabled() if hasattr(provider, "is_disabled") else vars(provider).get("_disabled")
    provider.set_disabled(True)
    try:
        yield
    finally:
        provider.set_disabled(bool(before))


@contextmanager
def environment(variables: Mapping[str, str]) -> Iterator[None]:
    """Set environment variables inside. `mock.patch.dict` would copy all of them for each run."""
    before = {name: os.environ.get(name) for name in variables}
    os.environ.update(variables)
    try:
        yield
    finally:
        for name, value in before.items():
            if value is None:
                os.environ.pop(name, None)
            else:
                os.environ[name] = value
