"""Update the generated parts of the manual: `./dev exec python tests/docs/generate.py`.

A generated part lies between `<!-- generated: NAME -->` and `<!-- end -->`. The page of each check is
generated as a whole.
"""

from __future__ import annotations

import inspect
import os
import re
import sys
import textwrap
from collections.abc import Callable, Iterable, Iterator, Sequence
from pathlib import Path
from typing import Any, Final

import typer

from _sagaproof_options import CAMPAIGN_OPTIONS, PYPROJECT, PYTEST, SESSION_OPTIONS
from sagaproof import explore
from sagaproof._api.registry import dialects, planted, systems
from sagaproof._checks.analysis.responses import RESULTS
from sagaproof._checks.mistakes import Mistake, severity_text, title_of
from sagaproof._cli.explain import explanation_page
from sagaproof._cli.main import app
from sagaproof._model.fault import Application, Damage, Fault, Lands, Observed
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.operation import HAS_CALLER, MODEL_RESPONSE, MODEL_STREAM, STORE_HOOKS
from sagaproof._model.point import Phase
from sagaproof._report.check_docs import error_pages, explanations
from sagaproof._sometimes.catalogue import sometimes
from sagaproof._world.operation import Declared
from sagaproof._world.system import System

DOCS: Final = Path(__file__).parents[2] / "docs"
CHECKS: Final = DOCS / "reference" / "checks"
COMMAND: Final = "./dev exec python tests/docs/generate.py"

_PART = re.compile(r"(<!-- generated: (?P<name>[\w -]+) -->\n).*?(<!-- end -->)", re.DOTALL)


def filled(text: str) -> str:
    """The text of a page with all its generated parts made anew."""
    return _PART.sub(lambda part: f"{part[1]}\n{_made(part['name'])}\n\n{part[3]}", text)


def stale() -> Iterator[tuple[Path, str]]:
    """Each page that is not up to date, with the text that it should have."""
    for path in sorted(DOCS.rglob("*.md")):
        text = path.read_text(encoding="utf-8")
        if filled(text) != text:
            yield path, filled(text)
    for path, text in check_pages().items():
        if not path.exists() or path.read_text(encoding="utf-8") != text:
            yield path, text


def _made(name: str) -> str:
    kind, _, argument = name.partition(" ")
    return _PARTS[kind](argument)


def table(head: Sequence[str], rows: Iterable[Sequence[str]]) -> str:
    """A table in Markdown."""
    lines = [head, ["---"] * len(head), *rows]
    return "\n".join("| " + " | ".join(cell.replace("|", "\\|") for cell in line) + " |" for line in lines)


def _problems(_argument: str) -> str:
    rows = ([f"`{one}`", severity_text(one), title_of(one, "")] for one in Mistake)
    return table(["id", "severity", "meaning"], rows)


# Faults -------------------------------------------------------------------------------------------------


def _faults(family: str) -> str:
    kinds = [fault for fault in FAULTS.values() if fault.family == family]
    if all(fault.is_choice or Phase.MODEL in fault.phases for fault in kinds):
        return table(
            ["in plans", "effect", "tried"], ([f"`{f.name}`", f.meaning, _stands_for(f)] for f in kinds)
        )
    rows = [[f"`{f.name}`", _applied(f), _learnt(f), _where(f), _stands_for(f)] for f in kinds]
    return table(["in plans", "effect", "the caller sees", "where", "tried"], rows)


def _applied(fault: Fault) -> str:
    said = f"{fault.applied}, {fault.lands}" if fault.applied is Application.LATE else fault.applied.value
    return "; ".join([said, *_wake(fault)])


def _wake(fault: Fault) -> Iterator[str]:
    """Yield the later consequences of a fault."""
    if fault.meanwhile is not None:
        yield f"{fault.lands}, {_OTHERS[fault.meanwhile]}"
    if fault.jump_s or fault.is_early:
        yield fault.meaning
    if fault.stored:
        yield "the service replays the error for this key"
    if fault.outlasts_key:
        yield "the idempotency key expires"
    if fault.harm is not None:
        yield fault.meaning
    if fault.errno is not None and fault.macro:
        yield "every later write fails too, until the next restart"
    elif fault.macro:
        for_s = "from here on" if fault.lasts_s is None else f"for {fault.lasts_s:.0f} s"
        yield f"affects all calls of the {fault.scope} {for_s}"


def _learnt(fault: Fault) -> str:
    if fault.family == "commit":
        return "the driver's `OperationalError`"
    said = _seen_at_a_store(fault) if fault.family == "store" else _seen(fault)
    again = "another" if fault.learnt is Observed.CANCELLED else "a cancellation"
    if fault.pauses:
        return f"{said}, an hour later"
    return f"{said}, and {again} at its next await" if fault.cancels_next else said


def _seen(fault: Fault) -> str:
    if fault.learnt is Observed.DEATH:
        return "nothing: it crashes"
    if Phase.EVENT in fault.phases:
        return "nothing: it made no call"
    if fault.slow:
        return "a success response, just before its timeout"
    if fault.family == "rate limit":
        return fault.meaning.partition(", ")[2]
    if fault.status is None or fault.learnt is Observed.ACCEPTED:
        return RESULTS[fault.learnt]
    return f"status {fault.status}"


def _seen_at_a_store(fault: Fault) -> str:
    if fault.errno is not None:
        return f"a store error: {os.strerror(fault.errno).lower()}"
    at_once = fault.harm in {Damage.TORN, Damage.FOREIGN}
    return "nothing: it crashes" if at_once else "a success, then a crash"


def _where(fault: Fault) -> str:
    """At which calls it can be put."""
    words = [] if fault.family == "store" else [_calls(fault)]
    if fault.family == "store":
        return f"durable writes{_HOOKS.get(fault.trait or '', '')}"
    if Phase.JOURNAL in fault.phases:
        words = [f"{words[0]}, commits and durable writes"]
    if fault.phases == {Phase.UNDO}:
        words.append("undos only")
    elif fault.phases == {Phase.FORWARD}:
        words.append("forward calls only")
    elif fault.phases == {Phase.FORWARD, Phase.UNDO}:
        words.append("forward calls and undos")
    elif Phase.ESCALATE not in fault.phases and Phase.UNDO in fault.phases:
        words.append("not escalations")
    elif fault.name.startswith("duplicate") or (Phase.UNDO not in fault.phases and fault.trait is None):
        words.append("not undos")
    return ", ".join(words)


def _calls(fault: Fault) -> str:
    if fault.trait is not None:
        return _TRAITS[fault.trait]
    if fault.needs_http:
        return "writes over HTTP" if fault.writes_only else "calls over HTTP"
    if fault.needs_key:
        return "writes with a key"
    return "writes" if fault.writes_only else "reads" if fault.reads_only else "every call"


def _stands_for(fault: Fault) -> str:
    if fault.trait in {MODEL_RESPONSE.name, MODEL_STREAM.name, HAS_CALLER}:
        return "with `agents.model_api`"
    family = "commit" if fault.lands is Lands.BEFORE_COMMIT else fault.family
    if family in _ENABLED_BY:
        return _ENABLED_BY[family]
    if fault.learnt is Observed.DEATH or (fault.family == "store" and fault.representative is None):
        return "with `recover=` or `redeliver=`"
    if fault.family == "cancel":
        return "if the saga is asynchronous"
    if fault.opt_in:
        return f'with `families=["{fault.family}"]`'
    return "always" if fault.representative is None else f"for all statuses; else `{fault.representative}`"


_ENABLED_BY: Final = {
    "activity": "in a Temporal workflow",
    "agent": "with a wrapper of `sagaproof.agents`",
    "commit": "with `database()`",
    "early event": 'with `database()` or `families=["+early event"]`',
    "redelivery": "with `redeliver=`",
    "schedule": "with `world.together()`",
}
_OTHERS: Final = {
    "meddled": "another writer changes it",
    "consumed": "another writer consumes it",
    "bounced": "it bounces",
}
_HOOKS: Final = {hook: f" with a hook `{hook}=`" for hook in STORE_HOOKS}
_TRAITS: Final = {
    "amount": "writes with an `amount=`",
    "bounced": "writes with `meanwhile=` for it",
    "batch": '[batch operations](clients.md#aws-batches) of `observed("aws")`',
    "bulk": "writes with a list of items (`bulk=`)",
    "commit": "commits",
    "consumed": "writes with `meanwhile=` for it",
    "event": "events with a handler",
    "mail": "calls that send mail",
    "meddled": "writes with `meanwhile=` for it, or `restores=`",
    "sink": "calls of a function behind `world.sink`",
}


# Checks -------------------------------------------------------------------------------------------------


def _checks(_argument: str) -> str:
    rows = [[f"[`{one.slug}`]({one.slug}.md)", one.effect] for one in explanations().values()]
    return table(["check", "says"], rows)


def check_pages() -> dict[Path, str]:
    """The page of each check, by its path: what `sagaproof explain` prints, and a way back."""
    return {
        CHECKS / f"{slug}.md": f"<!-- generated from harness/sagaproof/_explain/{slug}.md -->\n\n"
        f"{explanation_page(slug)}\n[All checks](README.md)\n"
        for slug in explanations()
    }


def _sometimes(_argument: str) -> str:
    rows = [[f"`{one.slug}`", "; ".join(one.words), str(one.faults_needed)] for one in sometimes()]
    return table(["state", "stages", "faults"], rows)


# Fakes --------------------------------------------------------------------------------------------------


def _fake(name: str) -> str:
    """The set-up methods of a bundled system, then its operations with their routes and arguments."""
    system = systems([name])[name]
    rows = [
        [
            f"`{declared.route}`" if declared.route else "",
            f"`{short}`",
            declared.operation.cls.name.lower(),
            ", ".join(_argument(declared, one) for one in declared.types),
            ", ".join(f"`{one}`" for one in declared.operation.undoes),
        ]
        for short, declared in sorted(system.declarations().items(), key=_by_route)
        if declared.route
    ]
    parts = [*_set_up(system), table(["route", "operation", "effect", "arguments", "undoes"], rows)]
    return "\n\n".join(parts)


def _dialect(name: str) -> str:
    """The routes of a dialect. The operations that share a route share its parameters."""
    kind = dialects()[name]
    fake = kind.speaks_for.name
    rows, previous = [], ""
    for short, declared in sorted(systems([], {fake: name})[fake].declarations().items(), key=_by_route):
        hidden = {*re.findall(r"{(\w+)}", declared.route), "reverses"}
        hidden |= (
            {"expand", "stripe_account", "stripe_version", "of_subscription"} if name == "stripe" else set()
        )
        hidden |= {"invoice"} if declared.route == "POST /v1/refunds" else set()
        parameters = ", ".join(one.removesuffix("_") for one in sorted(declared.types.keys() - hidden))
        operation, is_first = declared.operation, declared.route != previous
        undoes = ", ".join(f"`{one}`" for one in operation.undoes) or ("itself" if operation.restores else "")
        route = f"`{declared.route}`" if is_first else ""
        rows.append([route, f"`{short}`", operation.cls.name.lower(), undoes, parameters if is_first else ""])
        previous = declared.route
    return table(["route", "operation", "effect", "undoes", "parameters"], rows)


def _events(name: str) -> str:
    """The types of the events that a dialect sends, by their object."""
    actions: dict[str, list[str]] = {}
    for kind in dialects()[name].sends:
        subject, _, action = kind.rpartition(".")
        actions.setdefault(subject, []).append(action)
    return table(["object", "events"], [[f"`{one}`", ", ".join(names)] for one, names in actions.items()])


def _by_route(item: tuple[str, Declared]) -> tuple[str, str]:
    method, _, path = item[1].route.partition(" ")
    return path, method


def _argument(declared: Declared, name: str) -> str:
    kinds = [kind.__name__ for kind in declared.types[name] if kind is not type(None)]
    kind = f" {' or '.join(kinds)}" if kinds else ""
    return f"`{name}`{kind}{'' if name in declared.required else ', optional'}"


def _set_up(system: System) -> Iterator[str]:
    """Each set-up method by its signature: what is public and no operation, and not of the base."""
    for name, method in inspect.getmembers(type(system), inspect.isfunction):
        if name.startswith("_") or name in system.operations() or hasattr(System, name):
            continue
        if hasattr(method, "__sagaproof_invariant__"):
            continue
        signature = inspect.signature(method).replace(return_annotation=inspect.Signature.empty)
        params = str(signature).replace("'", "").removeprefix("(self").removeprefix(", ")
        says = " ".join((inspect.getdoc(method) or "").partition("\n\n")[0].split())
        yield _wrapped(f"`world.{system.name}.{name}({params}`: {says}")


def _wrapped(text: str) -> str:
    return textwrap.fill(text, 110, break_on_hyphens=False)


# Planted bugs -------------------------------------------------------------------------------------------


def _planted(_argument: str) -> str:
    rows = [
        [one.id, one.bug, one.story, f"deferred: {one.deferred}" if one.deferred else ", ".join(one.expect)]
        for one in planted()
        if not one.is_control
    ]
    return table(["bug", "class", "story", "has to be seen by one of"], rows)


# Options ------------------------------------------------------------------------------------------------


def explore_defaults() -> dict[str, str]:
    """Return the defaults of the parameters of `@explore` that are not in the option table."""
    parameters = inspect.signature(explore).parameters.values()
    return {one.name: repr(one.default) for one in parameters if one.kind is one.KEYWORD_ONLY}


def _options(kind: str) -> str:
    """Return the table of the options of a campaign, or of a session."""
    rows = []
    for one in {"campaign": CAMPAIGN_OPTIONS, "session": SESSION_OPTIONS}[kind]:
        has_key = PYPROJECT in one.sources
        flag = f"`{one.pytest_flag}{one.metavar and '='}{one.metavar}`" if PYTEST in one.sources else ""
        row = [f"`{one.name}`", f"`{_type(one.type)}`"] if has_key else ["", ""]
        row += [f"`{one.default!r}`"] if kind == "campaign" else []
        rows.append([*row, flag, one.help + (f" [Details]({one.page})." if one.page else "")])
    return table(["Key", "Type", *(["Default"] if kind == "campaign" else []), "pytest", "Meaning"], rows)


def _type(annotation: Any) -> str:
    text = str(str if annotation is Path else annotation).replace("typing.", "").replace("'", '"')
    text = re.sub(r"Literal\[(.*?)\]", lambda words: words[1].replace(", ", " or "), text)
    text = re.sub(r"<class \"(\w+)\">", r"\1", text)
    return text.replace(" | None", "").replace("tuple[str, ...]", "list[str]")


def _command_line(name: str) -> str:
    group: Any = typer.main.get_command(app)
    command = group
    for word in name.split():
        command = command.commands[word]
    rows = []
    for parameter in command.params:
        if parameter.param_type_name == "argument":
            rows.append([f"`{parameter.metavar}`", parameter.help or ""])
        elif "--help" not in parameter.opts:
            value = f" {parameter.metavar}" if parameter.metavar else ""
            rows.append([f"`{parameter.opts[0]}{value}`", parameter.help or ""])
    return table([f"`sagaproof {name}`", "meaning"], rows)


def _errors(_: str) -> str:
    """A section for each error, as `sagaproof explain` prints it."""
    return "\n".join(f"### {slug}\n\n{text}" for slug, text in error_pages().items()).strip()


_PARTS: Final[dict[str, Callable[[str], str]]] = {
    "checks": _checks,
    "command-line": _command_line,
    "dialect": _dialect,
    "events": _events,
    "errors": _errors,
    "fake": _fake,
    "faults": _faults,
    "problems": _problems,
    "options": _options,
    "planted": _planted,
    "sometimes": _sometimes,
}

if __name__ == "__main__":
    CHECKS.mkdir(exist_ok=True)
    for path, text in stale():
        path.write_text(text, encoding="utf-8")
        sys.stdout.write(f"{path} is up to date again\n")
