"""Guess from recorded runs how a saga reports failure."""

import inspect
import json
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from enum import Enum
from http import HTTPStatus
from typing import Any, Final, NamedTuple

from sagaproof._drivers.existing_test import http_status
from sagaproof._drivers.reported_outcome import is_result
from sagaproof._inference.recording import OUTAGE, REJECTION, Recording
from sagaproof._inference.snapshots import snapshot
from sagaproof._inference.write_watcher import is_secret
from sagaproof._model.claim import Claim
from sagaproof._wire.normalize import is_mock
from sagaproof._wire.suggestions import quoted
from sagaproof._words import STATUS_FIELDS

_STATUS_WORD: Final = re.compile(r"[A-Za-z][A-Za-z_ -]{0,23}")
_CODES: Final = {
    "result.status_code": "status",
    "result.exit_code": "exit code",
    "isinstance(result, SystemExit) and (result.code or 0)": "exit code",
}


class ClaimGuess(NamedTuple):
    """An expression that holds after a success only. It reads `result`, or an `argument` of the saga."""

    expression: str
    argument: str = ""

    @property
    def source(self) -> str:
        """The value of `claim=` as Python source."""
        return f"lambda {f'*, {self.argument}' if self.argument else 'result'}: {self.expression}"

    def function(self) -> Callable[..., object]:
        """Return the value of `claim=`."""
        function: Callable[..., object] = eval(self.source, {})  # noqa: S307  # built from names and literals
        return function


def has_failed(returned: list[Any], claim: ClaimGuess | None) -> bool:
    """Whether the caller gets an exception, an error status or a result that a claim takes for a failure."""
    if not returned:
        return True
    if (http_status(returned[0]) or 0) >= 400:
        return True
    return claim is not None and not claim.argument and _evaluate(claim.expression, returned[0]) is not True


def is_status(result: Any) -> bool:
    """Whether a result says that all went well, as opposed to being data or nothing."""
    if type(result) is dict and http_status(result) is None:
        return any(is_status(result.get(name)) for name in STATUS_FIELDS)
    if type(result) is str or isinstance(result, Enum):
        return _literal(result) not in {"", "''"}
    is_exit_code = (type(result) is int and result == 0) or isinstance(result, SystemExit)
    return result is True or is_exit_code or http_status(result) is not None


def snapshot_of_result(result: Any) -> dict[str, str]:
    """Return what the caller can read in a result. Of a response, that is what its client gets."""
    status = None if is_mock(result) or isinstance(result, dict) else http_status(result)
    if status is None:
        return snapshot({"result": result})
    # A streamed body can be read only once, and that is up to the test.
    body = _evaluate("vars(result).get('_content') or vars(result).get('body') or result.content", result)
    body = body or _evaluate("result.data if result.content_length else None", result)
    view = {"status": status, "location": _evaluate("result.headers['location']", result)}
    if type(body) is bytes:
        try:
            view["body"] = json.loads(body)
        except ValueError, RecursionError:  # a page may have a new token each time, but of the same length
            view |= {"body": body, "length": len(body)}
    return snapshot({"result": view})


def states_of(arguments: Mapping[str, object]) -> frozenset[str]:
    """Return an expression for the `status` or `state` of each argument that has one."""
    states = set()
    for name, argument in arguments.items():
        for attribute in ("status", "state"):
            # Reading a property could run a query or make a request.
            value: Any = inspect.getattr_static(argument, attribute, None)
            if issubclass(type(value), str):
                states.add(f"{name}.{attribute} == {quoted(str.__str__(value))}")
            elif issubclass(type(value), Enum):
                states.add(f"{name}.{attribute}.name == {quoted(value.name)}")
    return frozenset(states)


def describe_result(result: Any, usual: list[Any]) -> str:
    """Describe a return value without its data. `usual` has that of the fault-free run, unless it raised."""
    text = _summary(result)
    if not usual or text != _summary(usual[0]):
        return text
    fields, usual_fields = _short_fields(result), _short_fields(usual[0])
    changed = [f"{name}={value}" for name, value in fields.items() if usual_fields.get(name) != value]
    return f"{text} with {', '.join(changed[:2])}" if changed else f"{text}, as without the failure"


def _summary(result: Any) -> str:
    for expression, label in _CODES.items():
        if type(code := _evaluate(expression, result)) in {int, HTTPStatus}:
            return f"{label} {code:d}"
    kind = type(result)
    if issubclass(kind, BaseException) and is_result(result):
        return f"raises {kind.__name__}"
    return f"returns {_literal(result) or f'<{kind.__name__}>'}"


def _short_fields(result: Any) -> dict[str, str]:
    """Return the parts of a result or of its JSON body. Of those that may be data, only the type is given."""
    if type(_evaluate("result.status_code", result)) is int:
        result = _evaluate("result.json() if callable(result.json) else result.json", result)
    if isinstance(result, tuple):
        result = {f"[{index}]": value for index, value in enumerate(result)}
    elif isinstance(result, list):
        return {"length": str(len(result))}
    elif not isinstance(result, dict):
        result = {name: inspect.getattr_static(result, name, None) for name in STATUS_FIELDS}
    return {str(name): _literal(value) or f"<{type(value).__name__}>" for name, value in result.items()}


def _literal(value: Any) -> str:
    """Return the text of a value that may be a status, and cannot be a credential or a random id."""
    if isinstance(value, Enum):
        return value.name
    if type(value) is str and _STATUS_WORD.fullmatch(value) and not is_secret(value):
        return quoted(value)
    is_empty = type(value) in {str, list, tuple, dict} and not value
    is_small = type(value) in {bool, int} and abs(value) < 1000
    return repr(value) if value is None or is_empty or is_small else ""


def guess_claim(recording: Recording) -> ClaimGuess | None:
    """Return what tells success from failure, unless returning and raising do."""
    if (state := _stored_outcome(recording)) is not None:
        return ClaimGuess(state, state.partition(".")[0])
    expression = _returned_outcome(recording)
    return None if expression is None else ClaimGuess(expression)


def _stored_outcome(recording: Recording) -> str | None:
    """Return a state of an argument that stands for success, if a run reaches it after a write has failed.

    The exception that such a run may still end with does not take that state back.
    """
    runs = [run for run in recording.faulted if run.fault in {REJECTION, OUTAGE}]
    for state in sorted(recording.fault_free.states - recording.fault_free.earlier_states):
        indicates_failure = any(state not in run.states for run in recording.faulted)
        if indicates_failure and any(run.raised and state in run.states - run.earlier_states for run in runs):
            return state
    return None


def _returned_outcome(recording: Recording) -> str | None:
    """Return an expression in `result` that tells success from the failures that the saga returned."""
    if not recording.fault_free.returned:
        return None
    success = recording.fault_free.returned[0]
    others = [result for run in recording.faulted for result in run.returned]
    if recording.is_request:
        others = [response for response in others if response.status_code < 400]
        body = "result.json()" if callable(getattr(success, "json", None)) else "result.json"
        tests = [f"result.status_code == {success.status_code}"]
        tests += [f"result.status_code < 400 and {test}" for test in _tests(body, _evaluate(body, success))]
    elif others and all(map(_is_claim, [success, *others])):
        return None
    else:
        tests = list(_tests("result", success))
    failures = {}
    for test in tests:
        verdicts = [_evaluate(test, result) for result in others]
        if _evaluate(test, success) is True and None not in verdicts and False in verdicts:
            failures[test] = verdicts.count(False)
    return max(failures, key=failures.__getitem__, default=None)


def _is_claim(result: Any) -> bool:
    status = result.get("status") if isinstance(result, Mapping) else getattr(result, "status", result)
    status = getattr(status, "value", status)
    return isinstance(status, str) and status in set(Claim)


def _tests(name: str, success: Any) -> Iterator[str]:
    """Yield expressions that may hold for a successful result only, the most readable first."""
    parts = [(name, success)]
    if isinstance(success, Mapping):
        parts += [(f"{name}.get({quoted(key)})", success.get(key)) for key in STATUS_FIELDS]
    elif isinstance(success, tuple) and not hasattr(success, "_fields"):
        parts += [(f"{name}[{index}]", value) for index, value in enumerate(success[:2])]
    else:
        parts += [(f"{name}.{key}", _evaluate(f"result.{key}", success)) for key in STATUS_FIELDS]
        if type(code := _evaluate("result.status_code", success)) is int:  # a view that is called directly
            yield f"getattr({name}, 'status_code', None) == {code}"
    for guard in ("", f"bool({name}) and "):
        for text, value in parts:
            if isinstance(value, Enum):
                yield f"{guard}{text}.name == {quoted(value.name)}"
            elif value is None or isinstance(value, bool):
                yield f"{guard}{text} is {value}"
            elif isinstance(value, str) and _STATUS_WORD.fullmatch(value) and not is_secret(value):
                yield f"{guard}{text} == {quoted(value)}"
    yield from (f"{text} == 0" for text, value in parts if type(value) is int and value == 0)  # an exit code
    yield f"{name} is not None"
    yield f"bool({name})"
    if isinstance(success, Mapping):  # the body of an error response may be passed on in place of a result
        names = [key for key in success if isinstance(key, str) and _STATUS_WORD.fullmatch(key)]
        yield from (f"bool({name}) and {quoted(key)} in {name}" for key in names[:1])
    yield f"type({name}).__name__ == {quoted(type(success).__name__)}"


def _evaluate(expression: str, result: object) -> Any:
    """Evaluate an expression that this module built; return None if it raises."""
    with suppress(Exception):
        return eval(expression, {"result": result})  # noqa: S307
    return None
