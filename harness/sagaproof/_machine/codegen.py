"""Render a script and a plan as a runnable test, with the imports that its arguments need."""

import re
import sys
from collections.abc import Iterable, Iterator, Mapping, Sequence
from enum import Enum
from textwrap import indent
from typing import Any

from sagaproof._machine.hidden_arguments import FromEnvironment
from sagaproof._model.plan import Plan
from sagaproof._model.script import (
    AfterRestart,
    Answer,
    IfFailed,
    OtherWrite,
    Script,
    ToolCall,
    Turn,
    Wait,
    calls_of,
)
from sagaproof._rest.lessons import Lesson

_INDENT = "    "


def value_text(value: Any) -> str:
    """A value as the expression that makes it, as far as its own `repr` is one."""
    if isinstance(value, Enum):
        return f"{type(value).__name__}.{value.name}"
    if type(value) is dict:
        return "{" + ", ".join(f"{value_text(key)}: {value_text(one)}" for key, one in value.items()) + "}"
    if type(value) is list:
        return f"[{', '.join(map(value_text, value))}]"
    return repr(value)


def imports_for(values: Iterable[Any]) -> list[str]:
    """The import lines for these values and all that is in them, each once."""
    return sorted({line for value in values for line in _lines(value)})


def _lines(value: Any) -> Iterator[str]:
    if isinstance(value, FromEnvironment):
        yield from value.imports
    kind = type(value)
    if kind.__module__ != "builtins" and "<locals>" not in kind.__qualname__:
        outer, text = kind.__qualname__.partition(".")[0], value_text(value)
        if text.startswith(f"{kind.__module__}."):
            yield f"import {kind.__module__}"
        elif text.startswith((f"{outer}(", f"{outer}.")):
            yield f"from {kind.__module__} import {outer}"
    for inner in _inner(value):
        yield from _lines(inner)


def _inner(value: Any) -> Iterable[Any]:
    if isinstance(value, Mapping):
        return [*value.keys(), *value.values()]
    if isinstance(value, list | tuple | set | frozenset):
        return value
    if isinstance(value, Enum) or type(value).__module__ == "builtins":
        return ()
    return getattr(value, "__dict__", {}).values()


def as_test(
    machine: type,
    script: Script,
    plan: Plan,
    name: str = "test_found",
    level: str | None = None,
    *,
    lessons: Mapping[str, Sequence[Lesson]] | None = None,
) -> str:
    """A whole module of pytest with one test, that replays a script under a plan.

    A machine over a scenario may have no name in its module: then it is made again, or the scenario replayed.
    """
    module, scenario = machine.__module__, getattr(machine, "scenario", None)
    known = vars(sys.modules[module]) if module in sys.modules else {}
    names = {id(one): name for name, one in known.items()}
    made = names.get(id(machine), machine.__qualname__)
    imports = [*imports_of(script), f"from {module} import {made}"]
    if scenario is not None and id(machine) not in names:
        if id(scenario) not in names:
            return as_replay(scenario.name, script, plan, name, level=level)
        made = f"AgentMachine.of({names[id(scenario)]})"
        imports[-1:] = ["from sagaproof import AgentMachine", f"from {module} import {names[id(scenario)]}"]
    at_level = "" if level is None else f", level={level!r}"
    call = f"{made}.replay(script, {str(plan)!r}{at_level}{', learned=learned' if lessons else ''})"
    if lessons:
        call = f"{indent(_source_of_lessons(lessons), _INDENT).lstrip()}\n{_INDENT}{call}"
    return _test(imports, f"def {name}() -> None:", script, call)


def _source_of_lessons(lessons: Mapping[str, Sequence[Lesson]]) -> str:
    lines = ["learned = {  # changes to the responses of rest(), without which the tools fail"]
    for service, own in lessons.items():
        lines.append(f"{_INDENT}{service!r}: [")
        lines += [f"{_INDENT * 2}{tuple(lesson)!r}," for lesson in own]
        lines.append(f"{_INDENT}],")
    return "\n".join([*lines, "}"])


def as_replay(
    what: str,
    script: Script,
    plan: Plan,
    name: str,
    *,
    module: str = "",
    fixtures: Sequence[str] = (),
    level: str | None = None,
) -> str:
    """The same for an explored test of a module, with the other fixtures that it asks for, or a scenario."""
    imports = [f"import {module}"] if module else []
    needs = ", ".join(f"{one}: Any" for one in fixtures)
    given = "" if level is None else f", saga_level={level!r}"
    given += "".join(f", {one}={one}" for one in fixtures)
    called = f"{module}.{what}" if module else repr(what)
    machine = ["from sagaproof.machine import replay"]
    scripted = "" if script.opaque else ", script"
    return _test(
        [
            *(["from typing import Any"] if fixtures else []),
            *imports,
            *([] if script.opaque else imports_of(script)),
            *machine,
        ],
        f"def {name}({needs}) -> None:",
        script,
        f"replay({called}, {str(plan)!r}{scripted}{given})",
    )


def test_name(*words: str) -> str:
    """The name of a test made of words; empty ones count for nothing."""
    return "test_" + re.sub(r"[^a-z0-9]+", "_", "_".join(filter(None, words)).lower())


def _test(imports: Sequence[str], head: str, script: Script, call: str) -> str:
    made = [] if script.opaque else [indent(f"script = {source_of(script)}", _INDENT)]
    return "\n".join([*imports, "", "", head, *made, f"{_INDENT}{call}"]) + "\n"


def imports_of(script: Script) -> list[str]:
    """The import lines that the source of a script needs."""
    text = source_of(script)
    facade = [name for name in ("AfterRestart", "Answer") if f"{name}(" in text or f"{name}." in text]
    facade += ["Script", "ToolCall"] if "ToolCall(" in text else ["Script"]
    words = ("IfFailed", "OtherWrite", "Wait")
    machine = [name for name in words if f"{name}(" in text or f"{name}." in text]
    lines = [f"from sagaproof import {', '.join(facade)}"]
    if machine:
        lines.append(f"from sagaproof.machine import {', '.join(machine)}")
    values = (value for call in script.every_call() for value in call.args.values())
    return [*imports_for(value for value in values if not isinstance(value, Answer)), *lines]


def source_of(script: Script) -> str:
    """A script as the expression that makes it."""
    calls = "".join(f"{_INDENT * 2}{_turn(turn)},\n" for turn in script.calls)
    parts = [f"{_INDENT}{script.name!r},\n", f"{_INDENT}(\n{calls}{_INDENT}),\n"]
    if script.give_up_after is not None:
        parts.append(f"{_INDENT}give_up_after={script.give_up_after},\n")
    after = script.after_restart
    if isinstance(after, tuple):
        parts.append(f"{_INDENT}after_restart={_together(after)},\n")
    elif after is not AfterRestart.GO_ON:
        parts.append(f"{_INDENT}after_restart=AfterRestart.{after.name},\n")
    if script.afterwards:
        parts.append(f"{_INDENT}afterwards={_together(script.afterwards)},\n")
    return f"Script(\n{''.join(parts)})"


def _turn(turn: Turn) -> str:
    if isinstance(turn, Wait):
        return f"Wait({turn.seconds!r})"
    if isinstance(turn, OtherWrite):
        return f"OtherWrite({turn.operation!r}, {_args(turn.args)})"
    return _call(turn) if isinstance(turn, ToolCall) else _together(calls_of(turn))


def _together(calls: tuple[ToolCall, ...]) -> str:
    return f"({', '.join(map(_call, calls))}{',' if len(calls) == 1 else ''})"


def _call(call: ToolCall) -> str:
    then = call.if_failed
    if isinstance(then, tuple):
        said = f", if_failed={_together(then)}"
    else:
        said = "" if then is IfFailed.GIVE_UP else f", if_failed=IfFailed.{then.name}"
    return f"ToolCall({call.tool!r}, {_args(call.args)}, {call.call_id!r}{said})"


def _args(args: Mapping[str, Any]) -> str:
    return "{" + ", ".join(f"{name!r}: {_value(value)}" for name, value in args.items()) + "}"


def _value(value: Any) -> str:
    return f"Answer({value.step!r}, {value.field!r})" if isinstance(value, Answer) else value_text(value)
