"""The rules of the contract: declarations, calls, idempotency keys, undos and concurrent writes."""

import copy
import re
from collections.abc import Iterable, Iterator, Mapping
from importlib.metadata import entry_points
from typing import Any, Final

from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.operation import MEANWHILE, EffectClass, Operation
from sagaproof._wire.routes import Routes
from sagaproof._world.delivery import Handled
from sagaproof._world.operation import Declared, undo_of
from sagaproof._world.system import System
from sagaproof.errors import UsageError
from sagaproof.testing._fixture import Instance, Subject
from sagaproof.testing._report import Scorecard

_HOST: Final = re.compile(r"[a-z0-9-]+(\.[a-z0-9-]+)*")
_OF_THE_WORLD: Final = frozenset({"state", "gate", "direct", "tools", *dir(WorldHandle)})


def check_declarations(system: System, score: Scorecard) -> None:
    """Test the name, hosts, docstrings, routes and `undo=` declarations."""
    _check_name(system, score)
    _check_routes(system, score)
    for known in system.declarations().values():
        _check_docstring(known, system, score)
        _check_undo(known, system, score)


def _check_name(system: System, score: Scorecard) -> None:
    name = system.name
    score.require(
        name.isidentifier() and name not in _OF_THE_WORLD,
        "name",
        f"a system cannot be named {name!r}",
        advice="Use an identifier that is not an attribute of the world, because tests access it as "
        "world.<name>.",
    )
    for entry in entry_points(group="sagaproof.systems", name=name):
        score.require(
            entry.load() is type(system),
            "name",
            f"{name!r} is already the name of {entry.value}",
            advice="Rename your system, so that a world can contain both.",
        )
    for host in system.hosts:
        score.require(
            _HOST.fullmatch(host),
            "name",
            f"{host!r} is not a host name",
            where=f"{name}.hosts",
            advice="Write it in lower case, without scheme, port or path: crm.test.",
        )


def _check_docstring(known: Declared, system: System, score: Scorecard) -> None:
    if hasattr(type(system), known.operation.name):  # lookup and undo by key are the base's own
        score.require(
            (known.fn.__doc__ or "").strip(),
            "documented",
            f"{known.operation.full} has no docstring",
            advice="Say in a line what a call does, and when it is refused.",
        )


def _check_routes(system: System, score: Scorecard) -> None:
    """Test that the routes compile, and that no write uses GET."""
    try:
        Routes(system)
    except UsageError as error:
        score.require(None, "route", error.what, where=error.where, advice=error.advice)
    for known in system.declarations().values():
        score.require(
            known.operation.cls is EffectClass.READ or not known.route.startswith("GET "),
            "route",
            f"{known.operation.full} writes, and its route is {known.route}",
            advice="Use POST, PUT, PATCH or DELETE, because clients may repeat a GET.",
        )


def _check_undo(known: Declared, system: System, score: Scorecard) -> None:
    operation, operations = known.operation, system.declarations()
    for target in operation.undoes:
        forward = operations.get(target)
        score.require(
            forward and (forward.operation.ref or not _is_own(known, system)),
            "undo-declared",
            f"{operation.full} undoes {target!r}, which {'has no ref' if forward else 'is no operation'}",
            advice="Set its ref= to the field of its result that the undo is called with.",
        )
        score.require(
            operation.ref in operation.params and known.required <= {operation.ref},
            "undo-declared",
            f"{operation.full} cannot undo {target!r} with only its {operation.ref!r}",
            advice="ref= names a parameter of the undo, and it needs no other.",
        )
    if operation.restores:
        _check_restores(operation, system, score)
    if operation.undoes or operation.cls < EffectClass.REVERSIBLE:
        return
    undo = undo_of(operation.name, operations)
    if operation.cls is EffectClass.IRREVERSIBLE:
        score.require(
            undo is None or not _is_own(undo, system),
            "undo-declared",
            f"{operation.full} is irreversible and {undo and undo.operation.full} undoes it",
            advice="Make it reversible or compensable, or remove the undo.",
        )
    else:
        score.require(
            undo or operation.restores,
            "undo-declared",
            f"{operation.full} is {operation.cls.name.lower()}, but nothing undoes it",
            advice="Give it undo= or restores=, or make it irreversible.",
        )


def _check_restores(operation: Operation, system: System, score: Scorecard) -> None:
    assert operation.restores is not None
    table, field = operation.restores
    score.require(
        table in _names(system) and {operation.ref, field} <= set(operation.params),
        "undo-declared",
        f"{operation.full} restores {field!r} of table {table!r}, which it cannot",
        advice="Name a table, give ref= the parameter that holds its key, and call the new value's "
        "parameter like the field.",
    )


def _names(system: System) -> Iterable[str]:
    return [table.name for table in system.tables]


def _is_own(known: Declared, system: System) -> bool:
    return hasattr(type(system), known.operation.name)


_KEY = "key-1"
_NOBODY = "no-such-thing"


def check_calls(subject: Subject, name: str) -> None:
    """Test the rules that need only the example of one operation."""
    _check_deterministic(subject, name)
    _check_snapshot(subject, name)
    _check_reset(subject, name)
    _check_refusals(subject, name)
    if subject.operations[name].cls is EffectClass.CONVERGENT:
        _check_convergent(subject, name)


def check_refused(subject: Subject, name: str, args: Mapping[str, Any]) -> None:
    """Test that a call is rejected. Every call is tested for changes after a rejection."""
    handled = subject.instance().call(name, args)
    subject.score.require(
        not handled.ok,
        "refuses-properly",
        f"{subject.operations[name].full} accepted {dict(args)!r}, which it was to refuse",
        advice=f"Raise Refusal there, or remove it from refused[{name!r}].",
    )


def _check_deterministic(subject: Subject, name: str) -> None:
    first, second = (
        subject.accepted(instance, name, args)
        for instance, args in (subject.prepared(name) for _ in range(2))
    )
    subject.score.require(
        first == second,
        "deterministic",
        f"two fresh systems responded differently to the same call of {subject.operations[name].full}: "
        f"{first.body!r} and {second.body!r}",
        advice="Take time from self.clock and ids from self.ids; use nothing random.",
    )


def _check_snapshot(subject: Subject, name: str) -> None:
    instance, args = subject.prepared(name)
    key = _KEY if subject.operations[name].keyed else None
    snapshot, before, ids = instance.system.snapshot(), instance.state(), copy.deepcopy(instance.world.ids)
    first = subject.accepted(instance, name, args, key=key)
    instance.system.restore(snapshot)
    restored = instance.state()
    instance.world.ids = instance.system.ids = ids
    second = instance.call(name, args, key=key)
    instance.system.restore(snapshot)
    subject.score.require(
        before == restored == instance.state() and first == second,
        "snapshot",
        f"restoring the snapshot from before {subject.operations[name].full} did not restore the system",
        advice="Keep all state in tables, or override snapshot and restore to hold the rest.",
    )


def _check_reset(subject: Subject, name: str) -> None:
    instance, args = subject.prepared(name)
    subject.accepted(instance, name, args, key=_KEY if subject.operations[name].keyed else None)
    instance.world.reset()
    fresh = Instance(subject.make, _no_setup, subject.score).state()
    subject.score.require(
        instance.state() == fresh and not any(fresh.rows.values()),
        "reset",
        f"after {subject.operations[name].full}, a reset leaves the system different from a new one",
        advice="Keep all state in tables, or override reset to clear the rest; write no row in __init__.",
    )


def _check_refusals(subject: Subject, name: str) -> None:
    """Make invalid calls. The system decides what to reject, but the general rules must hold."""
    _, args = subject.prepared(name)
    ref = subject.operations[name].ref
    odd: list[dict[str, Any]] = [{**args, "no_such_parameter": 1}]
    odd += [{k: v for k, v in args.items() if k != left_out} for left_out in args]
    odd += [{**args, parameter: _NOBODY} for parameter, v in args.items() if isinstance(v, str)]
    odd += [{**args, parameter: [_NOBODY]} for parameter in args]
    if ref in args:
        odd.append({ref: ""})
    for each in odd:
        subject.prepared(name)[0].call(name, each)


def _check_convergent(subject: Subject, name: str) -> None:
    instance, args = subject.prepared(name)
    subject.accepted(instance, name, args)
    again = instance.call(name, args)
    subject.score.require(
        again.ok and not again.changes,
        "convergent",
        f"{subject.operations[name].full} is convergent, but repeating the call "
        f"{'changed something' if again.ok else 'was refused'}",
        advice="Write only values that differ, or make it reversible, compensable or irreversible.",
    )


def _no_setup(_system: object) -> None:
    """Leave a new system empty."""


def check_keys(subject: Subject, name: str) -> None:
    """Test a repeated key: with the same arguments, with others, and after it has expired."""
    instance, args = subject.prepared(name)
    full = subject.operations[name].full
    first = subject.accepted(instance, name, args, key=_KEY)
    again = instance.call(name, args, key=_KEY)
    subject.score.require(
        (again.status, again.body, again.changes, again.replayed) == (first.status, first.body, (), True),
        "key-replays",
        f"{full} returned {again.status} {again.body!r} for a repeated call, instead of its first response "
        f"{first.status} {first.body!r}",
        advice="Leave keys to System.handle.",
    )
    other = instance.call(name, {**args, "no_such_parameter": 1}, key=_KEY)
    subject.score.require(
        other.status == 400,
        "key-bound-to-arguments",
        f"{full} returned {other.status} instead of 400 when a key was reused with other arguments",
        advice="Leave keys to System.handle.",
    )
    instance.world.clock.advance(instance.system.key_lifetime_s + 1)
    late = instance.call(name, args, key=_KEY)
    subject.score.require(
        not late.replayed,
        "key-forgotten",
        f"{full} still remembers a key {instance.system.key_lifetime_s + 1:.0f} s after its first use",
        advice="Set key_lifetime_s to how long the service remembers a key.",
    )


def check_undo(subject: Subject, name: str) -> None:
    """Test each way to undo an operation, and that an irreversible one has none."""
    operation = subject.operations[name]
    declared = subject.make().declarations()
    for other in declared.values():
        if name in other.operation.undoes and hasattr(type(subject.make()), other.operation.name):
            _check_undo_by_reference(subject, name, other.operation.name)
    undo = undo_of(name, declared)
    if operation.keyed and undo is not None:
        _check_fence(subject, name, undo.operation.name)
        if operation.cls is EffectClass.IRREVERSIBLE:
            _check_irreversible(subject, name, undo.operation.name)
        else:
            _check_undo_by_key(subject, name, undo.operation.name)
    if operation.restores is not None:
        _check_restoring(subject, name)


def _check_fence(subject: Subject, name: str, undo: str) -> None:
    """Test that an undo which arrives first succeeds, and prevents the call from being applied."""
    full = subject.operations[name].full
    instance = subject.instance()
    _check_lookup(subject, instance, name, "absent", None)
    fenced = instance.call(undo, {}, target_key=_KEY)
    subject.score.require(
        fenced.ok and not fenced.changes,
        "fence",
        f"undoing {full} by an unknown key returned {fenced.status} {fenced.body!r}",
        advice="Leave undo by key to System.handle: it fences the key.",
    )
    _check_lookup(subject, instance, name, "fenced", None)
    late = instance.call(name, subject.examples[name], key=_KEY)
    subject.score.require(
        not late.ok and not late.changes,
        "fence",
        f"{full} was applied although its key had already been undone",
        advice="Leave keys to System.handle: it rejects calls with a fenced key.",
    )


def _check_undo_by_key(subject: Subject, name: str, undo: str) -> None:
    instance = subject.instance()
    applied = subject.forward(instance, name, key=_KEY)
    _check_lookup(subject, instance, name, "applied", applied)
    undone = instance.call(undo, {}, target_key=_KEY)
    _require_undone(subject, instance, undone, f"the undo by key of {subject.operations[name].full}")
    _require_once(subject, instance.call(undo, {}, target_key=_KEY), subject.operations[undo].full)


def _check_irreversible(subject: Subject, name: str, undo: str) -> None:
    instance = subject.instance()
    _check_lookup(subject, instance, name, "applied", subject.forward(instance, name, key=_KEY))
    refused = instance.call(undo, {}, target_key=_KEY)
    subject.score.require(
        not refused.ok,
        "irreversible",
        f"{subject.operations[name].full} is irreversible, but it was undone by its key",
        advice="Make it reversible or compensable, or refuse the undo.",
    )


def _check_undo_by_reference(subject: Subject, name: str, undo: str) -> None:
    instance = subject.instance()
    undoing = subject.operations[undo]
    handled = subject.forward(instance, name)
    args = {str(undoing.ref): subject.reference(name, handled)}
    undone = instance.call(undo, args)
    _require_undone(subject, instance, undone, f"{undoing.full}({args!r})")
    _require_once(subject, instance.call(undo, args), undoing.full)


def _check_restoring(subject: Subject, name: str) -> None:
    """Test that the response has the previous value, and that writing it counts as an undo."""
    operation = subject.operations[name]
    assert operation.restores is not None
    table, field = operation.restores
    instance = subject.instance()
    key = str(subject.examples[name].get(str(operation.ref)))
    old = instance.state().rows[table].get(key, {}).get(field)
    handled = subject.forward(instance, name)
    subject.score.require(
        handled.body["previous"] == {field: old} and handled.changes[0].key == key,
        "undo-bound",
        f"{operation.full} changes {handled.changes[0].table}[{handled.changes[0].key}], not the {field} of "
        f"{table}[{key}] that it is declared to restore",
        advice="ref= must name the parameter that is the key of the row.",
    )
    back = {**subject.examples[name], field: old}
    _require_undone(
        subject, instance, instance.call(name, back), f"{operation.full} with the previous {field}"
    )


def _check_lookup(
    subject: Subject, instance: Instance, name: str, state: str, applied: Handled | None
) -> None:
    found = instance.look_up(name, _KEY)
    subject.score.require(
        found["state"] == state and found["answer"] == (None if applied is None else applied.body),
        "lookup",
        f"the lookup of a key of {subject.operations[name].full} says {dict(found)!r}; it is {state}",
        advice="Leave lookup to the base class.",
    )


def _require_undone(subject: Subject, instance: Instance, undone: Handled, what: str) -> None:
    left = instance.differences()
    subject.score.require(
        undone.ok and not left,
        "undone",
        f"{what} {f'leaves {left[0]}' if left else f'was refused: {undone.body!r}'}",
        advice="Restore everything that the call wrote, or declare what to ignore in "
        "Table(gone=, volatile=).",
    )


def _require_once(subject: Subject, again: Handled, full: str) -> None:
    subject.score.require(
        not again.changes,
        "undone-once",
        f"{full} changed something again when it was repeated",
        advice="Refuse it (404 or 409), or respond without writing.",
    )


def check_meanwhile(subject: Subject, name: str) -> None:
    """Test that a concurrent write is visible and valid, and prevents the undo if it should."""
    operation = subject.operations[name]
    for kind in MEANWHILE:
        if kind in operation.traits:
            _check_something_happens(subject, name, kind)
    if "consumed" in operation.traits:
        for undo, args, key in _undos(subject, name):
            _check_barred(subject, name, undo, args, key)


def _check_something_happens(subject: Subject, name: str, kind: str) -> None:
    instance = subject.instance()
    subject.forward(instance, name)
    before = instance.state()
    instance.write_concurrently(kind)
    subject.score.require(
        instance.state().touched_since(before),
        "meanwhile",
        f"after {subject.operations[name].full} nothing is different when it is {kind}",
        advice="Write to the rows of the effect, with Table.put, Table.patch or Table.drop.",
    )


def _check_barred(subject: Subject, name: str, undo: str, args: dict[str, Any], key: str | None) -> None:
    instance = subject.instance()
    handled = subject.forward(instance, name, key=_KEY if subject.operations[name].keyed else None)
    instance.write_concurrently("consumed")
    ref = str(subject.operations[undo].ref)
    given = args or ({} if key else {ref: subject.reference(name, handled)})
    refused = instance.call(undo, given, target_key=key)
    subject.score.require(
        not refused.ok,
        "consumed-bars-undo",
        f"{subject.operations[undo].full} undoes {subject.operations[name].full} although another writer "
        "has consumed its effect",
        advice="Refuse (409) what can no longer be undone, or remove consumed from meanwhile=.",
    )


def _undos(subject: Subject, name: str) -> Iterator[tuple[str, dict[str, Any], str | None]]:
    """Yield each way to undo a call: the operation, its arguments if known in advance, and the key."""
    operation = subject.operations[name]
    declared = subject.make().declarations()
    for other in declared.values():
        if name in other.operation.undoes and hasattr(type(subject.make()), other.operation.name):
            yield other.operation.name, {}, None
    undo = undo_of(name, declared)
    if operation.keyed and undo is not None:
        yield undo.operation.name, {}, _KEY
    if operation.restores is not None:
        table, field = operation.restores
        row = subject.instance().state().rows[table][str(subject.examples[name][str(operation.ref)])]
        yield name, {**subject.examples[name], field: row[field]}, None


def check_bulk(subject: Subject, name: str) -> None:
    """Test that some items of a bulk call can be applied alone, and undone."""
    operation = subject.operations[name]
    if operation.bulk is None:
        return
    items = subject.examples[name].get(operation.bulk, ())
    subject.score.require(
        len(items) > 1,
        "bulk",
        f"the example of {operation.full} has {len(items)} items in {operation.bulk}, so it cannot be half "
        "applied",
        advice=f"Give examples[{name!r}] at least two items.",
    )
    whole = subject.instance()
    subject.forward(whole, name)
    instance = subject.instance()
    part = instance.do_half(name, subject.examples[name], _KEY)
    subject.score.require(
        part.ok and 0 < len(part.changes) <= len(whole.world.standing.effects[-1].changes),
        "bulk",
        f"half of the example of {operation.full} returned {part.status} {part.body!r}",
        advice="Apply each item independently.",
    )
    if operation.keyed:
        _check_part_kept(subject, instance, name, part.body)


def _check_part_kept(subject: Subject, instance: Instance, name: str, body: Any) -> None:
    operation = subject.operations[name]
    again = instance.call(name, subject.examples[name], key=_KEY)
    subject.score.require(
        again.replayed and again.body == body,
        "bulk",
        f"{operation.full} returned {again.body!r} when a partly applied call was repeated",
        advice="Leave keys to System.handle.",
    )
    undo = undo_of(name, subject.make().declarations())
    if undo is None or operation.cls is EffectClass.IRREVERSIBLE:
        return
    undone = instance.call(undo.operation.name, {}, target_key=_KEY)
    left = instance.differences()
    subject.score.require(
        undone.ok and not left,
        "bulk",
        f"the undo of a part of {operation.full} "
        f"{f'leaves {left[0]}' if left else f'was refused: {undone.body!r}'}",
        advice="Undo the items that were applied, however many there were.",
    )
