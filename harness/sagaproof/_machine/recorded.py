"""Load a recorded agent run as a script, and generate variations of a script."""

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


def recorded(source: str | Path | Sequence[Any] | Mapping[str, Any], *, name: str = "recorded") -> Script:
    """Load the tool calls of a recorded agent run as a `Script`.

    The run is either a conversation in the format of OpenAI (Chat Completions or Responses), Anthropic or
    LangChain, or a list of calls of the form `{"tool": ..., "args": {...}, "call_id": ...}`. In a list of
    calls, a nested list is one turn of parallel calls. An argument `{"$answer": CALL_ID, "field": FIELD}`
    refers to a field of the response to an earlier call.

    Args:
        source: The path of a JSON or JSON Lines file, such text itself, or the parsed data. A string is
            treated as text if it starts with `[` or `{`, and as a path otherwise.
        name: The name of the script in findings and replay commands.

    Raises:
        UsageError: If the run cannot be read, has an unknown format, contains no tool call, or refers to
            the response of a call that has not been made yet.

    Example:
        >>> script = recorded([{"tool": "billing.charge", "args": {"amount": 500}, "call_id": "c1"}])
        >>> [call.tool for call in script.every_call()]
        ['billing.charge']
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
        raise UsageError(
            f"{place} contains no tool call", advice="Record a run in which the agent uses a tool."
        )
    if not is_whole(script):
        says = f"{place} uses the result of a call that does not precede it"
        raise UsageError(says, advice="Fix its $answer.")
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
            raise ValueError(f"it is not valid JSON. {error}") from error
    entries = []
    for number, line in enumerate(text.split("\n"), start=1):
        try:
            entries += [parse_json(line)] if line.strip() else []
        except json.JSONDecodeError as error:
            raise ValueError(
                f"it is not valid JSON. {error.msg}: line {number} column {error.colno}"
            ) from error
    return entries


def around(script: Script) -> Iterator[Script]:
    """Yield `script`, its prefixes, and every script that differs from it by one deviation.

    Pass the result to `@explore(scripts=[*around(script)])` to test what a slightly different agent would
    do. Each variation is named after `script` and the change, such as `recorded, without c1`.

    Each prefix is yielded both as it is and with the agent giving up at its end. The deviations of a turn
    are: dropping it, repeating it with the same call ids, repeating it with new ids, retrying it if it
    fails, and swapping it with the next turn.

    Duplicates are skipped, as are variations that need the response of a call that no longer precedes them.
    The explorer does not cut the variations short again, which would be a second deviation and would
    quadruple the number of scripts.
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
