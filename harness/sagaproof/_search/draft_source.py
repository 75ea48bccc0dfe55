"""Print declarations as source code. What is no literal is copied from the test."""

from collections.abc import Iterator, Mapping
from typing import Any

from sagaproof._model.operation import EffectClass
from sagaproof._wire.declaration_source import Source
from sagaproof._wire.declarations import (
    ObjectName,
    ObservedService,
    Route,
    Write,
    default_name,
)
from sagaproof._wire.suggestions import quoted


def service_lines(spec: ObservedService, comments: Mapping[tuple[str, Route], str]) -> Iterator[str]:
    """Yield the entry of `systems=` for a service. `comments` are by the name of a service and a route."""
    head = ", ".join(_service_arguments(spec))
    if not spec.writes:
        yield f"observed({head}),"
        return
    yield f"observed({head}, writes=["
    for one in spec.writes:
        comment = comments.get((spec.name, one.route))
        yield f"    write({', '.join(_write_arguments(one))})," + (f"  # {comment}" if comment else "")
    yield "]),"


def _service_arguments(spec: ObservedService) -> Iterator[str]:
    yield _target_of(spec)
    yield from _keywords(
        spec.source,
        name=None if spec.name == default_name(spec) else spec.name,
        reads=[str(route) for route in spec.reads] or None,
        key=spec.key,
        canned=spec.canned or None,
        app=spec.app,
        errors=spec.errors,
    )


def _target_of(spec: ObservedService) -> str:
    if spec.fixture is not None:
        return f"fixture={quoted(spec.fixture)}"
    return _expression(spec.target, spec.source, "")


def _write_arguments(one: Write) -> Iterator[str]:
    yield quoted(str(one.route))
    undos = [str(route) for route in one.undos]
    is_usual_class = one.alert or one.effect is EffectClass.COMPENSABLE
    yield from _keywords(one.source, undo=undos[0] if len(undos) == 1 else undos or None)
    if one.undo_on is not None:
        yield f"undo_on={_server_of(one, one.undo_on)}"
    yield from _keywords(
        one.source,
        ref=one.ref,
        by=one.by,
        effect=None if is_usual_class else one.effect.name.lower(),
        idempotent=one.upsert,
        alert=one.alert or None,
        key=one.key,
        name=one.name,
        replaces=one.replaces and str(one.replaces),
    )


def _server_of(one: Write, server: ObservedService) -> str:
    """Return the value of `undo_on=`: as the test has it, or else the target of that service."""
    written = one.source and one.source.argument("undo_on")
    return written or (quoted(server.fixture) if server.fixture else _target_of(server))


def _keywords(source: Source | None, **values: Any) -> Iterator[str]:
    return (
        f"{name}={_expression(value, source, name)}" for name, value in values.items() if value is not None
    )


def _expression(value: object, source: Source | None, keyword: str) -> str:
    """Return a literal, or else the argument as the test has it."""
    if type(value) in {str, ObjectName}:
        return quoted(str(value))
    if type(value) is list:
        return f"[{', '.join(map(quoted, value))}]"
    if type(value) is bool:
        return repr(value)
    return (source and source.argument(keyword)) or "..."
