"""A recorded run of a real agent as a script, and the scripts around it: prefixes and single deviations."""

from __future__ import annotations

import json
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any

from sagaproof._input import BYTES_MAX, parse_json, read_text, reason, require_shallow
from sagaproof._machine.conversation import turns_of
from sagaproof._machine.references import by_call_id, is_whole
from sagaproof._model.script import IfFailed, Script, ToolCall, calls_of
from sagaproof.errors import UsageError

__all__ = ["around", "recorded"]


def recorded(source: str | Path | Sequence[Any] | Mapping[str, Any], *, name: str = "recorded") -> Script:
    """Return the script of a recorded run: a file of JSON or JSON Lines, such a text, or the data itself.

    The run is a conversation of OpenAI (Chat Completions or Responses), Anthropic or LangChain, or a list of
    calls, `{"tool": ..., "args": {...}, "call_id": ...}`, in which an inner list is one turn. An argument
    `{"$answer": CALL_ID, "field": FIELD}` is what an earlier call was answered. Raises `UsageError` for
    anything else.
    """
    is_file = isinstance(source, Path) or (isinstance(source, str) and not _is_json(source))
    place = str(source) if is_file else name
    try:
        run = read_text(Path(place)) if is_file else source
        if isinstance(run, str):
            run = _parse(run)
        require_shallow(run)
    except (OSError, ValueError) as error:
        raise UsageError(f"the recorded run {place[:200]!r} cannot be read: {reason(error)}") from error
    script = by_call_id(Script(name, tuple(turns_of(run, place))))
    if not any(script.every_call()):
        raise UsageError(f"{place} holds no tool call", advice="Record a run in which the agent uses a tool.")
    if not is_whole(script):
        says = f"{place} uses the answer of a call that is not made before"
        raise UsageError(says, advice="Mend its $answer.")
    return script


def _is_json(text: str) -> bool:
    return text.removeprefix("\ufeff").lstrip().startswith(("[", "{"))


def _parse(text: str) -> Any:
    if len(text) > BYTES_MAX:
        raise ValueError(f"it is larger than the limit of {BYTES_MAX >> 20} MiB")
    if not text.strip():
        raise ValueError("it is empty")
    try:
        return parse_json(text)
    except json.JSONDecodeError as error:
        if error.msg != "Extra data" or "\n" in error.doc[: error.pos].strip():
            raise ValueError(f"it is no valid JSON. {error}") from error
    entries = []
    for number, line in enumerate(text.split("\n"), start=1):
        try:
            entries += [parse_json(line)] if line.strip() else []
        except json.JSONDecodeError as error:
            raise ValueError(
                f"it is no valid JSON. {error.msg}: line {number} column {error.colno}"
            ) from error
    return entries


def around(script: Script) -> Iterator[Script]:
    """The script, each prefix of it (and given up there), and each single deviation, all by name.

    A deviation is a call dropped, a call repeated under its own id or under a new one, two neighbours
    swapped, or a call that is made once more after it failed. What needs the answer of a call that is not
    there any more is left out, and so is what is the same as one before. None is cut
    short once more: that would be two deviations, and four times as many scripts.
    """
    script = replace(by_call_id(script), is_cut=False)
    known: list[Script] = []
    deviating = (
        replace(script, name=f"{script.name}, {name}", calls=turns) for name, turns in _deviations(script)
    )
    for other in (script, *_prefixes(script), *filter(is_whole, deviating)):
        nameless = replace(other, name="")
        if nameless not in known:
            known.append(nameless)
            yield other


def _prefixes(script: Script) -> Iterator[Script]:
    for n in range(1, len(script.calls) + 1):
        if n < len(script.calls):
            yield replace(script, name=f"{script.name}, first {n}", calls=script.calls[:n])
        name = f"{script.name}, given up after {n}"
        yield replace(script, name=name, calls=script.calls[:n], give_up_after=n)


def _deviations(script: Script) -> Iterator[tuple[str, tuple[Any, ...]]]:
    turns = script.calls
    for i, turn in enumerate(turns):
        calls = calls_of(turn)
        if not calls:
            continue
        before, after = turns[:i], turns[i + 1 :]
        said = " and ".join(call.call_id for call in calls)
        anew = tuple(_anew(call, "again") for call in calls)
        retried = tuple(call._replace(if_failed=(_anew(call, "retry"),)) for call in calls)
        yield f"without {said}", (*before, *after)
        yield f"{said} repeated", (*before, turn, turn, *after)
        yield f"{said} again as new", (*before, turn, *anew, *after)
        yield f"{said} retried if it fails", (*before, _turn(retried), *after)
        if after and calls_of(after[0]):
            yield f"{said} after the next", (*before, after[0], turn, *after[1:])


def _anew(call: ToolCall, why: str) -> ToolCall:
    return call._replace(call_id=f"{call.call_id}_{why}", if_failed=IfFailed.GO_ON)


def _turn(calls: tuple[ToolCall, ...]) -> ToolCall | tuple[ToolCall, ...]:
    return calls[0] if len(calls) == 1 else calls
