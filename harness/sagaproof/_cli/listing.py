"""The `sagaproof list` command: scenarios, systems, dialects, checks and faults."""

import inspect
import json
import textwrap
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Annotated, Any

import typer
from rich.console import Console
from rich.table import Table
from rich.text import Text

from sagaproof._api.registry import dialects, scenarios, systems
from sagaproof._checks import catalogue
from sagaproof._cli.common import JsonFlag, Output
from sagaproof._model.fault import Fault, Lands, applicable
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.operation import (
    HAS_CALLER,
    MODEL_CALL,
    MODEL_RESPONSE,
    MODEL_STREAM,
    STORE_HOOKS,
    EffectClass,
    Operation,
    database_commit,
    durable_write,
    event_source,
)
from sagaproof._model.point import Phase
from sagaproof._search.scenario import Scenario
from sagaproof._signatures import signature_of
from sagaproof._sometimes import catalogue as states
from sagaproof._sometimes.protocol import Sometimes
from sagaproof._world.operation import Declared
from sagaproof._world.system import System
from sagaproof._world.table import Table as Rows
from sagaproof.errors import UsageError, suggest

_SCHEMA = "sagaproof-list/1"

_CLASSES = {
    EffectClass.READ: "read",
    EffectClass.CONVERGENT: "convergent",
    EffectClass.REVERSIBLE: "reversible",
    EffectClass.COMPENSABLE: "compensable",
    EffectClass.IRREVERSIBLE: "irreversible",
}

_ENABLED_BY = {
    "activity": "in a Temporal workflow",
    "agent": "with a wrapper of sagaproof.agents",
    "commit": "with database()",
    "early event": 'with database() or families=["+early event"]',
    "overlap": "with concurrent calls",
    "redelivery": "with redeliver=",
    "schedule": "with world.together()",
}


def list_command(
    name: Annotated[
        str | None,
        typer.Argument(metavar="NAME", help="Describe only this system or dialect, with its arguments."),
    ] = None,
    *,
    faults: Annotated[bool, typer.Option("--faults", help="Also list the faults of each operation.")] = False,
    as_json: JsonFlag = False,
) -> None:
    """List the scenarios, the systems with their operations and invariants, and the checks."""
    output = Output(as_json=as_json)
    with output.exit_on_error(), output.redirected():
        data = _inventory(faults=faults) if name is None else _description(name, faults=faults)
    if as_json:
        output.write_json(json.dumps(data, indent=1, ensure_ascii=False) + "\n")
    elif name is None:
        _print_inventory(data, output.out)
    else:
        _print_description(data["systems"][0], output.out)


def _inventory(*, faults: bool) -> dict[str, Any]:
    """Return the listing as JSON data. With `faults`, include the faults of each operation by phase."""
    found = systems()
    data: dict[str, Any] = {
        "schema": _SCHEMA,
        "scenarios": [_scenario(one) for one in scenarios().values()],
        "systems": [_system(one, faults=faults) for one in found.values()],
        "checks": [{"check": check.slug, "says": _first_line(check)} for check in catalogue.ALL],
    }
    data["dialects"] = [{"name": name, "system": one.speaks_for.name} for name, one in dialects().items()]
    data["sometimes"] = [_sometimes(one) for one in states.sometimes()]
    if faults:
        data["faults"] = fault_data()
        write = durable_write("journal", "append", STORE_HOOKS)
        data["writes"] = [
            {"operation": write.full, "faults": {"journal": _applicable_faults(write, Phase.JOURNAL)}}
        ]
        commit = database_commit("db")
        data["commits"] = [
            {
                "operation": commit.full,
                "faults": {one.value: _applicable_faults(commit, one) for one in (Phase.FORWARD, Phase.UNDO)},
            }
        ]
        sources = [event_source(system.name) for system in found.values() if system.sends]
        data["events"] = [
            {"operation": one.full, "faults": {"event": _applicable_faults(one, Phase.EVENT)}}
            for one in sources
        ]
    return data


def _description(name: str, *, faults: bool) -> dict[str, Any]:
    """Return the listing of one system, or of the fake that speaks a dialect, as JSON data."""
    found, vendors = systems(), dialects()
    if name in found:
        system = found[name]
    elif name in vendors:
        fake = vendors[name].speaks_for.name
        system = systems([], {fake: name})[fake]
    else:
        raise UsageError(f"there is no system or dialect {name!r}", advice=suggest(name, [*found, *vendors]))
    data = _system(system, faults=faults)
    hidden = vendors[name].derived if name not in found else frozenset()  # no client sends these
    for operation in data["operations"]:
        operation["arguments"] = sorted(set(operation["arguments"]) - hidden)
        operation["by_key"] = system.undoes_by_key_alone(operation["operation"].partition(".")[2])
    data["set_up"] = list(_set_up_methods(system))
    data["tables"] = [one for one, _ in inspect.getmembers(type(system), lambda it: isinstance(it, Rows))]
    return {"schema": _SCHEMA, "systems": [data]}


def _set_up_methods(system: System) -> Iterator[dict[str, str]]:
    """Yield the public methods that a fake adds to `System`, apart from its operations and invariants."""
    operations = {*system.operations(), *type(system)().operations()}  # a dialect replaces the fake's own
    for name, method in inspect.getmembers(type(system), inspect.isfunction):
        is_other = name in operations or hasattr(System, name) or _is_invariant(method)
        if name.startswith("_") or is_other:
            continue
        parameters = signature_of(getattr(system, name)).parameters.values()
        signature = inspect.Signature([one.replace(annotation=one.empty) for one in parameters])
        yield {"method": name, "parameters": str(signature), "says": _summary(method)}


def invariant_data(system: System) -> list[dict[str, str]]:
    """Return the name and summary of each invariant of a fake. They also apply behind a dialect."""
    methods = inspect.getmembers(type(system), _is_invariant)
    return [{"invariant": name, "says": _summary(method)} for name, method in methods]


def _is_invariant(member: object) -> bool:
    return inspect.isfunction(member) and hasattr(member, "__sagaproof_invariant__")


def _scenario(scenario: Scenario) -> dict[str, Any]:
    return {
        "name": scenario.name,
        "story": scenario.story,
        "systems": list(scenario.systems),
        "scripts": [script.name for script in scenario.scripts],
    }


def _system(system: System, *, faults: bool) -> dict[str, Any]:
    return {
        "name": system.name,
        "hosts": list(system.hosts),
        "sends": list(system.sends),
        "operations": [_operation(one, faults=faults) for one in system.declarations().values()],
        "invariants": invariant_data(system),
    }


def _operation(declared: Declared, *, faults: bool) -> dict[str, Any]:
    operation = declared.operation
    data: dict[str, Any] = {
        "operation": operation.full,
        "route": declared.route,
        "arguments": list(declared.types),
        "required": sorted(declared.required),
        "class": int(operation.cls),
        "means": _CLASSES[operation.cls],
        "undoes": list(operation.undoes),
        "escalates": operation.escalates,
    }
    if faults:
        data["faults"] = {phase.value: _applicable_faults(operation, phase) for phase in _phases(operation)}
    return data


def _phases(operation: Operation) -> Iterator[Phase]:
    """Yield the phases in which an operation can be called."""
    if operation.escalates:
        yield Phase.ESCALATE
    else:
        yield Phase.FORWARD
    if operation.undoes or operation.restores:
        yield Phase.UNDO
    if operation.cls is EffectClass.READ:
        yield Phase.QUERY


def _sometimes(one: Sometimes) -> dict[str, Any]:
    return {"sometimes": one.slug, "stages": list(one.words), "faults_needed": one.faults_needed}


def _first_line(check: object) -> str:
    """Return the summary in the docstring of a check's module, without the slug."""
    text = _summary(inspect.getmodule(type(check)))
    return text.partition("`: ")[2] or text


def _summary(documented: object) -> str:
    """Return the first paragraph of a docstring on one line."""
    return " ".join((inspect.getdoc(documented) or "").partition("\n\n")[0].split())


def _print_inventory(data: Mapping[str, Any], console: Console) -> None:
    """Print the listing as tables."""
    _print_table(console, "scenarios", ((one["name"], one["story"]) for one in data["scenarios"]))
    for system in data["systems"]:
        hosts = ", ".join(system["hosts"]) or "no host"
        _print_table(console, f"system {system['name']} ({hosts})", map(_operation_row, system["operations"]))
        if system["sends"]:
            _print_table(console, f"events of {system['name']}", ((kind, "") for kind in system["sends"]))
        if system["invariants"]:
            _print_invariants(system, console)
    spoken = ((one["name"], f"for {one['system']}") for one in data["dialects"])
    _print_table(console, "dialects (`sagaproof list NAME` describes a system or a dialect)", spoken)
    _print_table(console, "checks", ((one["check"], one["says"]) for one in data["checks"]))
    reached = ((one["sometimes"], "; ".join(one["stages"])) for one in data["sometimes"])
    _print_table(console, "sometimes (states that a campaign should reach)", reached)
    if "faults" in data:
        called = [one for system in data["systems"] for one in system["operations"]]
        _print_faults(data["faults"], [*called, *data["commits"], *data["writes"], *data["events"]], console)


def _print_description(system: Mapping[str, Any], console: Console) -> None:
    """Print one system with its set-up methods, tables, invariants, operations and events."""
    name, hosts = system["name"], ", ".join(system["hosts"]) or "no host"
    methods = ((one["method"], f"{one['parameters']}\n{one['says']}") for one in system["set_up"])
    _print_table(console, f"set-up methods of world.{name}", methods)
    _print_table(console, f"tables of world.{name}", ((one, "") for one in system["tables"]))
    _print_invariants(system, console)
    title = f"operations of {name} ({hosts}); optional arguments are in brackets"
    _print_table(console, title, map(_detailed_row, system["operations"]))
    _print_table(console, f"events of {name}", ((kind, "") for kind in system["sends"]))


def _print_invariants(system: Mapping[str, Any], console: Console) -> None:
    """Print each summary below its name, because the names are too long for a table."""
    console.print(Text(f"invariants of {system['name']}, checked after each write", style="bold"))
    for one in system["invariants"]:
        console.print(Text(f"  {one['invariant']}"))
        if one["says"]:
            console.print(_wrapped(one["says"], 6, console.width))
    if not system["invariants"]:
        console.print(Text("  none"))
    console.print()


def _detailed_row(operation: Mapping[str, Any]) -> tuple[str, str]:
    name, summary = _operation_row(operation)
    if operation["by_key"] and operation["class"] == EffectClass.IRREVERSIBLE:
        summary = f"rejects a late arrival of {operation['undoes'][0]}, which cannot be undone"
    names, required = operation["arguments"], operation["required"]
    optional = [f"[{one}]" for one in names if one not in required]
    arguments = ", ".join([*(one for one in names if one in required), *optional])
    faults = (f"{phase} faults: {' '.join(fits)}" for phase, fits in operation.get("faults", {}).items())
    return name, "\n".join(filter(None, [summary, arguments, *faults]))


def _operation_row(operation: Mapping[str, Any]) -> tuple[str, str]:
    undoes = f"; undoes {', '.join(operation['undoes'])}" if operation["undoes"] else ""
    alert = "; escalates" if operation["escalates"] else ""
    name = operation["operation"].partition(".")[2]
    route = f"  {operation['route']}" if operation["route"] else ""
    return name, f"{operation['means']}{undoes}{alert}{route}"


def _print_table(
    console: Console, title: str, rows: Iterator[tuple[str, str]] | map[tuple[str, str]]
) -> None:
    table = Table(box=None, show_header=False, padding=(0, 2, 0, 0))
    table.add_column(no_wrap=True)
    table.add_column(overflow="fold")
    for name, text in rows:
        table.add_row(Text(f"  {name}"), Text(text))
    console.print(Text(title, style="bold"))
    console.print(table if table.row_count else Text("  none"))
    console.print()


def fault_data() -> list[dict[str, Any]]:
    """Return each kind of fault as JSON data, simplest first."""
    return [
        {
            "fault": fault.name,
            "number": fault.number,
            "family": fault.family,
            "means": fault.meaning,
            "lasts": fault.can_last,
            "reaches": fault.scope.value,
            "stands_for_it": fault.representative,
            "opt_in": fault.opt_in,
            "tried": _when_tried(fault),
        }
        for fault in FAULTS.values()
    ]


def _applicable_faults(operation: Operation, phase: Phase) -> list[str]:
    """Return the names of the faults that apply to an operation in a phase."""
    return [name for name, fault in FAULTS.items() if applicable(fault, operation, phase)]


def _when_tried(fault: Fault) -> str:
    """Describe when a campaign injects a fault."""
    family = "commit" if fault.lands is Lands.BEFORE_COMMIT else fault.family
    if fault.trait in {MODEL_RESPONSE.name, MODEL_STREAM.name, MODEL_CALL.name, HAS_CALLER}:
        return "with agents.model_api()"
    if family in _ENABLED_BY:
        return _ENABLED_BY[family]
    if fault.opt_in:
        return f'only with families=["{fault.family}"]'
    if fault.may_kill and fault.representative is None:
        return "with recover= or redeliver="
    if fault.family == "cancel":
        return "if the saga is asynchronous"
    return "always" if fault.representative is None else "with statuses=all"


def _print_faults(
    faults: Sequence[Mapping[str, Any]], operations_data: Iterable[Mapping[str, Any]], out: Console
) -> None:
    """Print the fault families, then the operations grouped by the faults that apply to them."""
    families: dict[str, list[Mapping[str, Any]]] = {}
    for one in faults:
        families.setdefault(one["family"], []).append(one)
    for family, kinds in families.items():
        _print_family(family, kinds, out)
    for phase, groups in _group_by_faults(operations_data).items():
        out.print(Text(f"applicable faults by operation, {phase}", style="bold"))
        for fits, operations in groups.items():
            out.print(_wrapped(", ".join(operations), 2, out.width))
            out.print(_wrapped(", ".join(_abbreviate(fits, families)) or "none", 6, out.width))
            out.print()


def _print_family(family: str, kinds: Sequence[Mapping[str, Any]], out: Console) -> None:
    """Print the faults of a family. A condition that they all share goes in the heading."""
    tried = {one["tried"] for one in kinds}
    common = tried.pop() if len(tried) == 1 else ""
    rows = Table(box=None, show_header=False, padding=(0, 2, 0, 0))
    rows.add_column(no_wrap=True)
    rows.add_column(overflow="fold")
    for one in kinds:
        note = "" if common or one["tried"] == "always" else f" ({one['tried']})"
        rows.add_row(Text(f"  {one['fault']}"), Text(one["means"] + note))
    suffix = "" if common in {"", "always"} else f": {common}"
    out.print(Text(f"faults, {family}{suffix}", style="bold"))
    out.print(rows)
    out.print()


def _group_by_faults(
    operations_data: Iterable[Mapping[str, Any]],
) -> dict[str, dict[tuple[str, ...], list[str]]]:
    """Group the operations of each phase by the faults that apply to them."""
    found: dict[str, dict[tuple[str, ...], list[str]]] = {}
    for one in operations_data:
        for phase, names in one["faults"].items():
            found.setdefault(phase, {}).setdefault(tuple(names), []).append(one["operation"])
    return found


def _wrapped(text: str, indent: int, width: int) -> Text:
    margin = " " * indent
    return Text(
        textwrap.fill(text, width, initial_indent=margin, subsequent_indent=margin, break_on_hyphens=False)
    )


def _abbreviate(fits: Sequence[str], families: Mapping[str, Sequence[Mapping[str, Any]]]) -> Iterator[str]:
    """Yield each family that applies, with the names of its faults if only some do."""
    for family, kinds in families.items():
        here = [one["fault"] for one in kinds if one["fault"] in fits]
        if len(here) == len(kinds):
            yield family
        elif here:
            yield f"{family} ({' '.join(here)})"
