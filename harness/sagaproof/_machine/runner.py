"""Run the state machine under Hypothesis, repeat for further kinds of finding, then promote new scripts.

Hypothesis sees a single rule, which `Decisions` decodes. Given the real rules, it would disable some in each
example and discard the examples in which none of the others is enabled.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import islice
from typing import ClassVar, Final

from hypothesis import Phase, settings
from hypothesis import strategies as st
from hypothesis.database import ExampleDatabase
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule, run_state_machine_as_test

from sagaproof._machine.decisions import Number
from sagaproof._machine.explore_new_scripts import promote
from sagaproof._machine.profiles import is_saved_only
from sagaproof._machine.rules import Rules
from sagaproof._machine.run_script import Found
from sagaproof._machine.script_draft import Draft
from sagaproof._machine.session import Session

__all__ = ["Player", "played"]

_KINDS_MAX: Final = 5
"""So many findings are enough for one go."""

_PLAYS_MAX: Final = 2
"""How many times the examples that were asked for are played in all, for the sake of further findings."""

_LEFT_OUT: Final = frozenset({Phase.shrink, Phase.target})
"""Shrinking is ours. Hill climbing adds small numbers to what was drawn, which changes the last step at most:
it spends up to half of the examples on one script, and may go round in circles for ever."""


class FurtherPlays(ExampleDatabase):
    """Saves what is found, and forgets nothing: what is passed over in such a play has not been mended."""

    def __init__(self, database: ExampleDatabase) -> None:
        super().__init__()
        self._database = database

    def save(self, key: bytes, value: bytes) -> None:
        """Keep an example."""
        self._database.save(key, value)

    def fetch(self, key: bytes) -> Iterable[bytes]:  # noqa: ARG002  # the first play has tried them all
        """Nothing."""
        return ()

    def delete(self, key: bytes, value: bytes) -> None:
        """Do nothing."""


@st.composite
def _numbers(draw: st.DrawFn) -> Iterator[Number]:
    """The numbers of all steps of an example, drawn at once.

    Else Hypothesis would play each example some more times, with the number of one step in place of that of
    another. Bytes, for of integers it prefers the small ones, and some that stand in the code of whatever is
    loaded, so that the same seed would be another run in another session.
    """
    machine: Player = draw(st.runner())
    assert machine.session is not None
    size = Number.BYTES * machine.session.steps
    drawn = draw(st.binary(min_size=size, max_size=size))
    return (Number(drawn[at : at + Number.BYTES]) for at in range(0, size, Number.BYTES))


class Player(RuleBasedStateMachine):
    """A model that picks the order. `session` is set while the machine is run."""

    session: ClassVar[Session | None] = None

    def __init__(self) -> None:
        super().__init__()
        assert self.session is not None
        self.numbers: Iterator[Number] = iter(())
        self.on: Rules = ()
        self.draft = Draft(self.session.known)

    @initialize(numbers=_numbers())
    def begin(self, numbers: Iterator[Number]) -> None:
        """Do the first step; its number says also which rules there are."""
        assert self.session is not None
        number = next(numbers)
        self.numbers, self.on = numbers, number.one_of(self.session.decisions.swarm)
        self._do(number)

    @rule()
    def decide(self) -> None:
        """Do the next step."""
        self._do(next(self.numbers))

    def _do(self, number: Number) -> None:
        assert self.session is not None
        decision = self.session.decisions.of(number, self.on, self.draft)
        decision.rule.do(self.draft, decision.values)

    def teardown(self) -> None:
        """Run what was drafted, to rest, and judge it. Raises a `Found`, of a class for each kind."""
        assert self.session is not None
        if not self.session.was_cut_off():
            self.session.take(self.draft)


def played(machine: type[Player], session: Session, how: settings, promoted_max: int) -> None:
    """Let Hypothesis play, then explore up to so many scripts that were new, and raise all that is found."""
    errors = _played(machine, session, how)
    if not is_saved_only() and (how.report_multiple_bugs or not errors):
        more = promote(session, promoted_max, is_enough=lambda: len(errors) >= _KINDS_MAX)
        for error in islice(more, None if how.report_multiple_bugs else 1):
            errors.append(error)
    if len(errors) > 1:
        raise ExceptionGroup(f"{len(errors)} findings", errors)
    if errors:
        raise errors[0]


def _played(machine: type[Player], session: Session, how: settings) -> list[Found]:
    """What it fails with, again as long as there is another kind of finding.

    Shrinking is ours, since a fault has to be bound anew for each smaller script; Hypothesis would stop at
    the first finding then, so what is found is passed over when it plays again.
    """
    phases = [phase for phase in how.phases if phase not in _LEFT_OUT]
    if is_saved_only():
        phases = [Phase.reuse]
    errors: list[Found] = []
    left = _PLAYS_MAX * how.max_examples
    while len(errors) < _KINDS_MAX and left > 0:
        before = session.tables.examples
        this = settings(how, phases=phases, max_examples=min(left, how.max_examples))
        new = _found(machine, this)[: _KINDS_MAX - len(errors)]
        if not new:
            break
        errors += new
        session.passed_over |= {error.kind for error in new}
        left -= session.tables.examples - before
        if not how.report_multiple_bugs or is_saved_only():
            break
        if how.database is not None and not isinstance(how.database, FurtherPlays):
            how = settings(how, database=FurtherPlays(how.database))
    return errors


def _found(machine: type[Player], how: settings) -> list[Found]:
    """What a play fails with: of saved examples that may be several at once.

    Without what Hypothesis adds, the numbers that it drew: each finding brings its own small program.
    """
    try:
        run_state_machine_as_test(machine, settings=how)
    except Found as error:
        return [_alone(error)]
    except ExceptionGroup as group:
        found = [error for error in group.exceptions if isinstance(error, Found)]
        if len(found) < len(group.exceptions):
            raise
        return [_alone(error) for error in found]
    return []


def _alone(error: Found) -> Found:
    error.__notes__ = []
    return error.with_traceback(None)
