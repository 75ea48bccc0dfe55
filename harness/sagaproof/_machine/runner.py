"""Run a state machine under Hypothesis, once for each kind of failure, and then add systematic faults."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from itertools import chain, islice
from typing import Final

from hypothesis import Phase, settings
from hypothesis.database import ExampleDatabase
from hypothesis.errors import Flaky
from hypothesis.stateful import RuleBasedStateMachine, run_state_machine_as_test

from sagaproof._machine.drawing import independent_examples
from sagaproof._machine.explore_new_scripts import fill_matrix, promote, reach_compensations
from sagaproof._machine.profiles import is_saved_only
from sagaproof._machine.session import SearchEnded, Session, Violation
from sagaproof.errors import SagaproofError

__all__ = ["failures_of"]

_FAILURES_MAX: Final = 5

_BUDGET: Final = 2
"""All searches together run at most this multiple of `max_examples`, not counting shrinking."""


class _KeepsEarlierExamples(ExampleDatabase):
    """Deletes only what it has saved itself. A failure that is passed over has not been fixed."""

    def __init__(self, database: ExampleDatabase) -> None:
        super().__init__()
        self._database = database
        self._saved: set[tuple[bytes, bytes]] = set()

    def save(self, key: bytes, value: bytes) -> None:
        self._saved.add((key, value))
        self._database.save(key, value)

    def fetch(self, key: bytes) -> Iterable[bytes]:
        return self._database.fetch(key)

    def delete(self, key: bytes, value: bytes) -> None:
        if (key, value) in self._saved:
            self._database.delete(key, value)


def failures_of(
    machine: type[RuleBasedStateMachine], session: Session, how: settings, promoted_max: int
) -> Iterator[Exception]:
    """Yield a shrunk `Violation` of each kind, and last the exception of a user's rule or invariant.

    Hypothesis stops generating soon after its first failure. To find further problems and fill the fault
    matrix, it is started again with the known ones passed over.
    """
    most = _FAILURES_MAX if how.report_multiple_bugs and not session.trials.settings.fail_fast else 1
    # The explain phase reruns hundreds of examples to annotate arguments; a problem has its own explanation.
    phases = [Phase.reuse] if is_saved_only() else [one for one in how.phases if one is not Phase.explain]
    count, database = 0, how.database
    while count < most and (left := _BUDGET * how.max_examples - session.tables.examples) > 0:
        examples = min(left, how.max_examples)
        this = settings(how, phases=phases, max_examples=examples, report_multiple_bugs=False)
        failure = _search(machine, session, settings(this, database=database))
        if failure is None:
            break
        yield failure
        if not isinstance(failure, Violation):
            return
        count += 1
        session.passed_over.add(failure.kind)
        database = None if how.database is None else _KeepsEarlierExamples(how.database)
    if count < most and Phase.generate in phases:
        cuts = () if getattr(machine, "give_up", None) is None else reach_compensations(session)
        promoted = promote(session, promoted_max, is_enough=lambda: len(session.passed_over) >= most)
        yield from islice(chain(cuts, fill_matrix(session), promoted), most - count)
        session.note_untested()


def _search(machine: type[RuleBasedStateMachine], session: Session, how: settings) -> Exception | None:
    session.begin_search()
    try:
        with independent_examples():
            run_state_machine_as_test(machine, settings=how)
    except SearchEnded as ended:
        if isinstance(ended.error, Violation):
            return ended.error
        raise ended.error from ended.error.__cause__
    except SagaproofError:
        raise
    except Flaky as error:
        error.add_note(
            "The same steps gave different results. Reset the state that the agent keeps between runs in "
            "set_up, and make its calls in a fixed order."
        )
        return error
    except Exception as error:  # noqa: BLE001  # the caller raises it, together with earlier failures
        return error
    finally:
        session.abandon_run()
    return None
