"""Run the user's tools, hooks and desk as activities, and classify their errors where they are raised."""

import asyncio
import contextvars
import inspect
import logging
import sys
import time
from collections.abc import Awaitable, Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from typing import Any, Final

from temporalio import activity

from sagaproof.saga._cases.case import Case
from sagaproof.saga._engine.core import Config, message_of
from sagaproof.saga._engine.escalation import classify_desk_error
from sagaproof.saga._engine.pivot import PivotView
from sagaproof.saga._engine.ports import is_async
from sagaproof.saga._temporal import wire
from sagaproof.saga._tools.classify import Verdict, classify, retry_after
from sagaproof.saga._tools.key_parameter import KEY
from sagaproof.saga._tools.returned import require_done, require_success
from sagaproof.saga._tools.schema import BadArguments
from sagaproof.saga._tools.traffic import Watch, classify_write
from sagaproof.saga.errors import NotApplied
from sagaproof.saga.redaction import redact_text, secrets_in
from sagaproof.saga.tool import EffectClass, Step, Tool

type Json = dict[str, Any]
type Activity = Callable[[Json], Awaitable[Json]]

_LOG: Final = logging.getLogger("sagaproof.saga")


def activities_of(config: Config, name: str) -> Iterator[Activity]:
    """Yield one activity for each function of the user's that the engine may call."""
    define = partial(_define, redact=config.redact)
    for tool in config.tools.values():
        for hook in tool.hooks():
            work = partial(_run_hook, tool, hook)
            yield define(wire.tool_activity(name, tool, hook), work, partial(_classify, tool, hook), tool.ref)
    yield define(f"{name}.desk", partial(_open_case, config), classify_desk_error)
    if config.before_pivot is not None:
        yield define(f"{name}.before_pivot", partial(_ask, config.before_pivot, _text_or_none), classify)
    if callable(config.approval):
        yield define(f"{name}.approval", partial(_ask, config.approval, bool), classify)


def _define(
    name: str,
    work: Activity,
    classifier: Callable[[Exception], Verdict],
    ref: str | None = None,
    *,
    redact: tuple[str, ...],
) -> Activity:
    @activity.defn(name=name)
    async def run(request: dict[str, Any]) -> dict[str, Any]:
        try:
            with Watch():
                return await work(request)
        except Exception as error:  # noqa: BLE001 - any error of a tool is classified
            text = message_of(error)
            wait = retry_after(error, time.time())
            failure = wire.encode_error(
                error,
                text=redact_text(text, redact, secrets_in(request, redact)),
                verdict=classifier(error),
                retry_after=wait and min(wait, sys.float_info.max),  # JSON has no infinity
                ref=ref,
            )
        # Outside the handler, or Temporal would store and log the unredacted error as its cause.
        raise failure

    return run


async def _run_hook(tool: Tool, hook: str, request: Json) -> Json:
    function = getattr(tool, hook)
    keyed = {KEY: request["key"]} if "key" in request else {}
    if hook == "call":
        result = await _call(function, **_arguments(tool, request), **keyed)
    elif hook == "before":
        result = await _call(function, request["args"])
    else:
        result = await _call(function, Step(**request["step"]), **keyed)
    return wire.encode_result(tool, hook, require_done(result) if _writes(tool, hook) else result)


def _writes(tool: Tool, hook: str) -> bool:
    return hook == "undo" or (hook == "call" and tool.cls is not EffectClass.READ)


def _arguments(tool: Tool, request: Json) -> Json:
    try:
        if "given" in request:
            return tool.schema.check(request["given"], journalled=False)[0]
        return tool.schema.restore(request["args"])
    except BadArguments as error:
        raise NotApplied(f"this worker's version of {tool.name} rejects the arguments: {error}") from None


def _classify(tool: Tool, hook: str, error: Exception) -> Verdict:
    try:
        if tool.errors is not None and (verdict := tool.errors(error)):
            return Verdict(verdict)
    except Exception as failure:  # noqa: BLE001 - a faulty hook must not stop compensation
        # No traceback: it would quote the unredacted error.
        _LOG.error(
            "the errors= hook of %s raised %s; the default classification applies",
            tool.name,
            type(failure).__name__,
        )
    return classify_write(error, undo=hook == "undo") if _writes(tool, hook) else classify(error)


async def _open_case(config: Config, request: Json) -> Json:
    ref = await _call(config.desk.open, Case.from_json(request["case"]), request["key"])
    return {"value": _text_or_none(require_done(ref))}


async def _ask(callback: Callable[..., Any], convert: Callable[[Any], Any], request: Json) -> Json:
    fields: Json = request | {"done": tuple(Step(**step) for step in request["done"])}
    return {"value": convert(await _call(callback, PivotView(**fields)))}


def _text_or_none(value: object) -> str | None:
    return None if value is None else str(value)


async def _call(function: Callable[..., Any], /, *args: Any, **kwargs: Any) -> Any:
    if is_async(function):
        return require_success(await function(*args, **kwargs))
    # A thread of its own: in the queue of a shared pool, a call could start after its activity has timed out.
    # The worker's max_concurrent_activities limits the number of threads.
    thread = ThreadPoolExecutor(1, thread_name_prefix="saga-call")
    try:
        work = partial(contextvars.copy_context().run, function, *args, **kwargs)
        result = await asyncio.get_running_loop().run_in_executor(thread, work)
    finally:
        thread.shutdown(wait=False)
    return require_success(await result if inspect.isawaitable(result) else result)
