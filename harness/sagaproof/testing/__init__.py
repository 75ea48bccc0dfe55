"""Test your own fake against the contract of a `System`, with `check_system`.

No test framework is needed. A violated rule raises `ContractBroken`, which is an `AssertionError`.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Any

from sagaproof._model.operation import EffectClass, Operation
from sagaproof._world.system import System
from sagaproof.errors import UsageError, suggest
from sagaproof.testing._fixture import Subject
from sagaproof.testing._report import ContractBroken, Scorecard, SystemReport
from sagaproof.testing._rules import (
    check_bulk,
    check_calls,
    check_declarations,
    check_keys,
    check_meanwhile,
    check_refused,
    check_undo,
)

__all__ = ["ContractBroken", "SystemReport", "check_system"]


def check_system[S: System](
    make: Callable[[], S],
    *,
    examples: Mapping[str, Mapping[str, Any]],
    setup: Callable[[S], object] | None = None,
    refused: Mapping[str, Iterable[Mapping[str, Any]]] | None = None,
    skip: Collection[str] = (),
) -> SystemReport:
    """Test a system, and return a report. Raises `ContractBroken` for the first violated rule.

    `make` returns a new, empty system; usually it is the class. `setup` fills each new one. `examples` maps
    each operation to arguments that it accepts after the set-up, and with which a write changes something. An
    undo needs no example: it receives the response of the operation that it compensates. `refused` lists
    calls that must be rejected.

    An operation that is neither called nor named in `skip` violates the rule `exercised`.
    """
    score = Scorecard()
    subject = Subject(make, _ignoring_result(setup), examples, score)
    system = make()
    check_declarations(system, score)
    _check_names(subject, {**examples, **dict.fromkeys(refused or ()), **dict.fromkeys(skip)})
    for name in _to_exercise(subject, system, skip):
        _check_operation(subject, subject.operations[name])
    for name, calls in (refused or {}).items():
        for args in calls:
            check_refused(subject, name, args)
    return SystemReport(
        system.name, tuple(sorted(score.called)), tuple(sorted(skip)), tuple(sorted(score.rules.items()))
    )


def _check_operation(subject: Subject, operation: Operation) -> None:
    check_calls(subject, operation.name)
    if operation.keyed:
        check_keys(subject, operation.name)
    if operation.cls >= EffectClass.REVERSIBLE and not operation.undoes:
        check_undo(subject, operation.name)
    check_meanwhile(subject, operation.name)
    check_bulk(subject, operation.name)


def _to_exercise(subject: Subject, system: System, skip: Collection[str]) -> list[str]:
    """Return the operations that the class declares. The built-in ones are tested through them."""
    own = {name: op for name, op in subject.operations.items() if hasattr(type(system), name)}
    missing = [
        op.full
        for name, op in own.items()
        if name not in skip and name not in subject.examples and not set(op.undoes) & subject.examples.keys()
    ]
    subject.score.require(
        not missing,
        "exercised",
        f"no example is given for {', '.join(missing)}",
        advice="Give an example of each in examples=, or name it in skip=.",
    )
    return [name for name in own if name not in skip]


def _check_names(subject: Subject, named: Collection[str]) -> None:
    for name in named:
        if name not in subject.operations:
            raise UsageError(
                f"there is no operation {name!r}",
                where="check_system(examples=, refused=, skip=)",
                advice=suggest(name, subject.operations),
            )


def _ignoring_result[S: System](setup: Callable[[S], object] | None) -> Callable[[Any], None]:
    def run(system: S) -> None:
        if setup is not None:
            setup(system)

    return run
