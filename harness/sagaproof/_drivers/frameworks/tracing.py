"""Turn off the tracing and telemetry of agent frameworks, which would upload each run."""

import os
import sys
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from typing import Final

from sagaproof._sandbox.patching import require

_VARIABLES: Final = {
    "OPENAI_AGENTS_DISABLE_TRACING": "true",
    "CREWAI_DISABLE_TELEMETRY": "true",
    "CREWAI_DISABLE_VERSION_CHECK": "true",
    "CREWAI_TRACING_ENABLED": "false",
    "LITELLM_LOCAL_MODEL_COST_MAP": "True",
}
"""For frameworks that read them for each run, or that are first imported during one."""


@contextmanager
def without_tracing() -> Iterator[None]:
    """Export no traces inside. No framework is imported for that."""
    with ExitStack() as stack:
        stack.enter_context(environment(_VARIABLES))
        stack.enter_context(without_langsmith_tracing())
        if "agents.tracing" in sys.modules:
            stack.enter_context(without_openai_tracing())
        if "pydantic_ai" in sys.modules:
            stack.enter_context(without_pydantic_ai_tracing())
        yield


@contextmanager
def without_langsmith_tracing() -> Iterator[None]:
    """Turn LangSmith off, even if it is first imported inside."""
    with ExitStack() as stack:
        stack.callback(_forget_langsmith_variables)
        stack.enter_context(environment({"LANGSMITH_TRACING_V2": "false"}))  # it overrides the other names
        _forget_langsmith_variables()
        if langsmith := sys.modules.get("langsmith"):
            stack.enter_context(langsmith.tracing_context(enabled=False))
        yield


def _forget_langsmith_variables() -> None:
    """Make LangSmith read the environment again."""
    read = getattr(sys.modules.get("langsmith.utils"), "get_env_var", None)
    if clear := getattr(read, "cache_clear", None):
        clear()


@contextmanager
def without_pydantic_ai_tracing() -> Iterator[None]:
    """Undo `Agent.instrument_all`, which is how Logfire instruments agents. pydantic-ai must be imported."""
    agent = sys.modules["pydantic_ai"].Agent
    before = require(agent, "_instrument_default")
    agent.instrument_all(instrument=False)
    try:
        yield
    finally:
        agent.instrument_all(before)


@contextmanager
def without_openai_tracing() -> Iterator[None]:
    """Keep the OpenAI Agents SDK, which must be imported, from uploading each run."""
    provider = sys.modules["agents.tracing"].get_trace_provider()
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
