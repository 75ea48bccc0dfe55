"""The arguments of `explore` for an ordinary test, and the guesses among them on which a problem rests."""

from collections.abc import Iterator
from itertools import filterfalse
from typing import Any, Final

from sagaproof._checks.mistakes import Mistake
from sagaproof._drivers.celery_task import task_of
from sagaproof._inference.actions import Action
from sagaproof._inference.guesses import unique_name
from sagaproof._inference.outcomes import ClaimGuess, guess_claim, has_failed
from sagaproof._inference.recorded_rows import RecordedConsequences, shortest_plan
from sagaproof._inference.recorded_runs import ATTEMPTS
from sagaproof._inference.recording import (
    APPLIED_ERROR,
    ERROR_PAGE,
    LOST,
    OUTAGE,
    REFUSED,
    RecordedRequest,
    Recording,
    Run,
)
from sagaproof._inference.services import guess_services
from sagaproof._inference.write_watcher import is_guessed_write
from sagaproof._intercept.databases.declaration import database
from sagaproof._model.claim import Claim
from sagaproof._model.event import Called
from sagaproof._model.plan import Plan
from sagaproof._report.schema import ProblemPart
from sagaproof._wire.declarations import ObservedService
from sagaproof._wire.endpoints import READ, endpoints_of
from sagaproof._words import is_table_of_records

_ABOUT_PIVOTS: Final = frozenset(
    {
        Mistake.COMPENSATION_AFTER_PIVOT,
        Mistake.UNKNOWN_OUTCOME,
        Mistake.PIVOT_BEFORE_COMMIT,
        Mistake.WRITE_AFTER_FAILURE,
    }
)
_NOT_ABOUT_UNDOS: Final = frozenset({Mistake.IGNORED_FAILURE, Mistake.DUPLICATE_WRITE})
COMMIT: Final = "db.commit"
_ABOUT_ROWS: Final = frozenset({Mistake.PIVOT_BEFORE_COMMIT, Mistake.ROWS_LEFT})

_NEAREST_BASIC: Final = {REFUSED: OUTAGE, ERROR_PAGE: OUTAGE, APPLIED_ERROR: LOST}
"""For a fault that level basic lacks, the one that has the same effect on the service."""


def _further_faults(recording: Recording, claim: ClaimGuess | None) -> list[str]:
    """Return those of these faults after which some run goes differently than after the basic one."""
    conduct = {}
    for run in recording.faulted:
        if run.fault and not run.form:
            calls = [(called.point, called.args) for called in run.history.of(Called)]
            ending = (run.history.ending.how, has_failed(run.returned, claim), run.states)
            reports = (len(run.history.logs), run.trace.lines.keys())
            conduct[run.history.plan[0].point, run.fault] = (calls, ending, reports)
    differing = {
        fault
        for point, fault in conduct
        if fault in _NEAREST_BASIC and conduct[point, fault] != conduct.get((point, _NEAREST_BASIC[fault]))
    }
    return sorted(differing)


def _handles_cancellation(call: RecordedRequest) -> bool:
    """Whether a function on the way to a call treats a cancellation differently from the recorded faults."""
    return any("CancelledError" in caller.code.co_names for caller in call.callers)


def _ends_oddly(run: Run) -> bool:
    """Whether a run does not end, outlasts its fault, leaves tasks running, or fails with no cause."""
    history = run.history
    if history.ending.how == "hung" or history.ending.background is not None:
        return True
    return ATTEMPTS in history.injected.values() or (
        bool(run.raised) and all(call.ok for call in history.calls)
    )


class Inference:
    """The declarations inferred from a recording. `services` and `names` are keyed by address.

    `tables` are the business tables, or None if no database is declared. `families`
    adds the faults beyond level basic that the code treats differently.
    """

    def __init__(self, saga: Action, recording: Recording, *, with_database: bool = True) -> None:
        self._recording = recording
        self.saga = saga
        self.services = guess_services(recording)
        self.names: dict[str, str] = {}
        for address in self.services:
            self.names[address] = unique_name(address, self.names.values())
        self._declared = {
            address: service.declared(address, self.names[address])
            for address, service in self.services.items()
        }
        self._operations = {
            (address, str(endpoint.route)): endpoint.operation.full
            for address, service in self._declared.items()
            for endpoint in reversed(list(endpoints_of(service)))  # a write comes before its own undo
        }
        self.claim = guess_claim(recording)
        self.families = [f"+{name}" for name in _further_faults(recording, self.claim)]
        calls = (call for run in (recording.fault_free, *recording.faulted) for call in run.calls)
        self._guessed = {self.operation_of(call) for call in calls if is_guessed_write(call.request.target)}
        self.tables: list[str] | None = None
        if with_database and recording.fault_free.commits:
            # Rows that were committed earlier may well be meant to stay, and only the user knows.
            self.tables = sorted(filterfalse(is_table_of_records, recording.fault_free.open_tables))

    @property
    def declared(self) -> list[ObservedService]:
        """The declarations of the services."""
        return list(self._declared.values())

    @property
    def warnings(self) -> Iterator[str]:
        """The findings that a guess keeps from the checks."""
        for table in sorted(filter(is_table_of_records, self._recording.fault_free.open_tables)):
            yield (
                f"rows of {table} can still roll back after an external write; only a warning, "
                "because that table is named like a log"
            )

    @property
    def needs_checks(self) -> bool:
        """Whether the checks can find something that the rules cannot. Most actions have no rollback."""
        usual = self._recording.fault_free.history
        has_undo = any(write.undos for service in self.declared for write in service.writes)
        has_batch = any(call.operation.batch is not None for call in usual.calls)
        is_task = task_of(self.saga.value) is not None  # a worker retries it
        return (
            has_undo
            or has_batch
            or is_task
            or bool(self.tables)
            or any(map(_handles_cancellation, self._recording.fault_free.calls))
            or any(map(_ends_oddly, self._recording.faulted))
        )

    def operation_of(self, call: RecordedRequest) -> str:
        """Return the name that a recorded call has under these declarations."""
        route = self.services[call.address].route_of(call) or ""
        return self._operations.get((call.address, route), f"{self.names[call.address]}.{READ}")

    def leftovers(self) -> dict[Plan, list[str]]:
        """Return the value of `no_leftovers=` that forbids each row which one fault leads to."""
        plans: dict[tuple[object, tuple[str, ...]], Plan] = {}
        for run in self._recording.faulted:
            if (
                not run.fault
                or run.form
                or run.history.is_aborted
                or (run.failed_call is None and self.tables is None)
            ):
                continue
            consequences = RecordedConsequences(run, self._recording.fault_free)
            calls = map(consequences.call_of, consequences.stays)
            names = dict.fromkeys(COMMIT if call is None else self.operation_of(call) for call in calls)
            if self.tables is None:
                names.pop(COMMIT, None)
            row = consequences.row()
            # A run that depends on an assumed exception cannot fail a test.
            if names and row is not None and row.state != "completed" and not row.is_doubtful:
                plans.setdefault((run.history.plan[0].point, tuple(names)), self._plan_of(run))
        return {plan: list(writes) for (_, writes), plan in plans.items()}

    def _plan_of(self, run: Run) -> Plan:
        """Return the plan of a recorded run with one fault, in the names of these declarations."""
        [injection], failed = shortest_plan(run.history), run.failed_call
        if failed is not None:
            operation = self.operation_of(failed)
            earlier = [call for call in run.calls[: run.failed_index] if call.address == failed.address]
            same = {call.point[:2] for call in (*earlier, failed) if self.operation_of(call) == operation}
            injection = injection._replace(point=failed.point._replace(operation=operation, n=len(same)))
        return Plan.of(injection)

    def arguments(self) -> dict[str, Any]:
        """Return the arguments of `explore` that are no options of the campaign."""
        claim = None if self.claim is None else self.claim.function()
        databases = [] if self.tables is None else [database(business=self.tables)]
        systems = [*self._declared.values(), *databases]
        return {"saga": self.saga.value, "saga_call": self.saga.number, "systems": systems, "claim": claim}

    def options(self) -> dict[str, Any]:
        """Return the options of the campaign."""
        return {"level": "basic", "families": self.families or None}

    def guesses_behind(self, problem: ProblemPart) -> Iterator[str]:
        """Yield what was not observed, and would make a problem a false alarm if it were wrong."""
        named = {location.operation for location in problem.locations}
        rows = problem.example.timeline
        undone = {row.undoes for row in rows if row.about} - {None}
        named.update(row.operation for row in rows if row.about or row.number in undone)
        involved = named | {injection.point.operation for injection in Plan.parse(problem.plan)}
        yield from (f"{operation} writes to another system" for operation in sorted(self._guessed & involved))
        for address, service in self.services.items():
            for route, write in service.writes.items():
                operation = self._operations[address, route]
                if operation not in named:
                    continue
                if write.is_undo_unseen and problem.id not in _NOT_ABOUT_UNDOS:
                    yield f"{write.options['undo']} should undo {route}: {write.comment}"
                if write.options.get("effect") == "irreversible" and problem.id in _ABOUT_PIVOTS:
                    yield f"{route} is irreversible: {write.comment}"
                if problem.id == Mistake.DUPLICATE_WRITE:
                    yield f"the real service applies {route} again if it is repeated"
        if self.tables and (problem.id in _ABOUT_ROWS or COMMIT in named):
            yield f"the rows of {', '.join(self.tables)} are business state, and no record of an attempt"
        is_completed = problem.example.claim == Claim.COMPLETED
        if self.claim is not None and self.claim.argument and is_completed:
            yield f"{self.claim.expression} records a success, even if the saga raises afterwards"
        elif self.claim is not None and not is_completed:
            yield f"the saga has failed unless {self.claim.expression}"
