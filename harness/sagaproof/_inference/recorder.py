"""Choose the runs that show how an action of an ordinary test handles failures."""

from collections import Counter
from collections.abc import Callable, Collection, Iterable, Iterator, Sequence
from http import HTTPStatus
from typing import Any, Final

from sagaproof._checks.rules.scope import COMPARED_FAULTS
from sagaproof._checks.rules.trial import Kind
from sagaproof._inference.recorded_rows import shortest_plan
from sagaproof._inference.recorded_runs import ATTEMPTS, Recorded, RecordedRuns
from sagaproof._inference.recording import (
    APPLIED_ERROR,
    ERROR_PAGE,
    LOST,
    OUTAGE,
    REFUSED,
    REJECTION,
    Form,
    RecordedRequest,
    Recording,
    Run,
)
from sagaproof._inference.request_kinds import kind_of
from sagaproof._inference.write_watcher import SeenWrite, is_plain_read
from sagaproof._intercept.function_calls import origin_behind
from sagaproof._intercept.mocks.effects import is_local_method
from sagaproof._model.event import Called, Responded
from sagaproof._model.fault import can_forward
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.history import History
from sagaproof._model.notice import Notice
from sagaproof._model.plan import EMPTY, Injection, Plan
from sagaproof._sandbox import real_time
from sagaproof._words import meaning_of_error
from sagaproof.errors import SagaproofError, UsageError

_VARIANTS: Final = {OUTAGE: ERROR_PAGE, LOST: REFUSED, "timeout": REFUSED}
"""For a fault, the one that only a handler of it can tell apart."""

_STATUSES: Final = (401, 403, 404, 409, 429, 500, 502, 504)
_FORMS_MAX: Final = 3


class OutOfTime(UsageError):
    """The recording did not finish before its deadline."""


class OnlyReads(UsageError):
    """The bodies of an action's requests show that they change nothing."""


class TestsFailure(UsageError):
    """The action or one of its writes fails without any fault."""


class Recorder:
    """Records one action, until `deadline` on the monotonic clock. Its methods raise `UsageError`."""

    def __init__(
        self,
        recorded: Recorded,
        deadline: float = float("inf"),
        *,
        happy_path_only: bool = False,
    ) -> None:
        self._recorded = recorded
        self._deadline = deadline
        self._happy_path_only = happy_path_only

    def record(
        self,
        examples: Callable[[Recording], list[Run]] | None = None,
        also: Plan = EMPTY,
        is_checked: Callable[[Recording], bool] = lambda _: False,
    ) -> Recording:
        """Fail each call of the action in turn, in each way, and `also` as a plan with one fault says.

        The runs that `examples` selects are repeated, and left out if they go another way then. A loop gets
        faults only at its ends, unless the action `is_checked`: the checks fail every call, and leave some
        verdicts on each of those runs to the rules.
        """

        def inject(recording: Recording, runs: RecordedRuns) -> None:
            declared = {service.target for service in self._recorded.services}
            faults = _Faults(recording, runs, self._deadline)
            faults.record(_faults_for(recording.fault_free, declared, _ends))
            middle = list(_faults_for(recording.fault_free, declared, _middle))
            if middle and is_checked(recording):
                faults.record(middle)
            known = {shortest_plan(run.history) for run in recording.faulted}
            points = {called.point for called in recording.fault_free.history.of(Called)}
            if (
                len(also) == 1
                and also not in known
                and also[0].point in points
                and also[0].fault in COMPARED_FAULTS
            ):
                recording.faulted.extend(runs.attempt(also))
            if examples is not None:
                _confirm(examples, recording, runs)

        return self._record(inject)

    def reject(self, writes: Sequence[SeenWrite]) -> Recording:
        """Give each of these writes one fault."""

        def inject(recording: Recording, runs: RecordedRuns) -> None:
            calls = [call for call in recording.fault_free.calls if call.is_write]
            for write in writes:
                call = next((call for call in calls if call.repeats(write)), None)
                if call is not None and real_time.monotonic() < self._deadline:
                    recording.faulted.extend(
                        runs.attempt(Plan.of(Injection(call.point, REJECTION, ATTEMPTS)))
                    )

        return self._record(inject)

    def replay(self, plan: Plan) -> Recording:
        """Make the run of one plan."""
        return self._record(lambda recording, runs: recording.faulted.append(runs.run(plan)))

    def _record(self, inject: Callable[[Recording, RecordedRuns], None]) -> Recording:
        if not self._recorded.may_commit:
            return self._record_with(inject, with_database=False)
        try:
            return self._record_with(inject, with_database=True)
        except OutOfTime, OnlyReads, TestsFailure:
            raise
        except SagaproofError as error:
            return self._record_with(inject, with_database=False)._replace(database_error=error.what)

    def _record_with(
        self, inject: Callable[[Recording, RecordedRuns], None], *, with_database: bool
    ) -> Recording:
        if real_time.monotonic() > self._deadline:
            raise OutOfTime("its time ran out", advice="Raise --saga-seconds, or choose a faster test.")
        name, advice = self._recorded.name, "Choose another test."
        runs = RecordedRuns(self._recorded)
        with runs.started(with_database=with_database):
            fault_free = runs.run(EMPTY)
            if fault_free.history.ending.how == "hung":
                raise UsageError(
                    f"without any fault, {name} {fault_free.history.ending.where}", advice=advice
                )
            calls = fault_free.calls
            writes = [call for call in calls if call.is_write]
            if not writes and any(not is_plain_read(call.request.target) for call in calls):
                raise OnlyReads(f"{name} only reads", advice=advice)
            if not writes:
                raise UsageError(f"{name} makes no writes when the test is run again", advice=advice)
            recording = Recording(name, runs.host.entry, fault_free, [], [], runs.errors, runs.endings, [])
            if self._happy_path_only and (failures := recording.failures_of_test()):
                raise TestsFailure(f"it tests a failure: {failures[0]}", advice=advice)
            # If its first write is its last call, it has no table.
            runs.repeat_actions(is_on=writes[0] is not calls[-1] or bool(fault_free.commits))
            inject(recording, runs)
            recording.notices.extend(runs.notices())
            return recording


class _Faults:
    """Adds runs to a recording. If an error path writes, half of the time is left for the checks."""

    def __init__(self, recording: Recording, runs: RecordedRuns, deadline: float) -> None:
        self._recording, self._runs = recording, runs
        self._usual = {call.endpoint for call in recording.fault_free.calls}
        self._end, self._half = deadline, (real_time.monotonic() + deadline) / 2

    def record(self, injections: Iterable[Injection]) -> None:
        """Make the run of each fault, and then those of the faults that these runs call for."""
        faulted = self._recording.faulted
        first = len(faulted)
        for injection in injections:
            self._attempt(injection)
        for run in faulted[first:]:
            if _may_compensate(run):
                self._attempt(run.history.plan[0], fails_the_rest=True)
        for run in faulted[first:]:
            for injection, form in _follow_ups(run, self._recording.fault_free):
                self._attempt(injection, form)

    def _attempt(
        self, injection: Injection, form: Form | None = None, *, fails_the_rest: bool = False
    ) -> None:
        if self._recording.faulted and real_time.monotonic() >= self._end:
            self._recording.skipped.append(injection)
            return
        for run in self._runs.attempt(Plan.of(injection), form, fails_the_rest=fails_the_rest):
            self._recording.faulted.append(run)
            if any(call.is_write and call.endpoint not in self._usual for call in run.calls):
                self._end = self._half


def _follow_ups(run: Run, fault_free: Run) -> Iterator[tuple[Injection, Form | None]]:
    call = run.failed_call
    if call is None or not run.fault:
        return
    if run.meets_handler:
        yield from ((injection, None) for injection in _variants_of(run, call))
    for fault, form in _other_errors(run, call, fault_free):
        yield Injection(call.point, fault, ATTEMPTS), form


def _variants_of(run: Run, call: RecordedRequest) -> Iterator[Injection]:
    """Yield the faults that only a handler of this run's fault can tell from it."""
    variant = _VARIANTS.get(run.fault)
    if variant is not None and (variant != ERROR_PAGE or call.request.target.method):
        yield Injection(call.point, variant, ATTEMPTS)
    if run.fault == LOST and run.returned:
        yield Injection(call.point, "timeout", ATTEMPTS)
    retries = (one.event for one in run.calls if one.event and one.point.attempt > 1)
    if call.is_write and run.fault != REJECTION and any(one.retried_by != "sdk" for one in retries):
        yield Injection(call.point, run.fault)  # the retry succeeds


def _other_errors(run: Run, call: RecordedRequest, fault_free: Run) -> Iterator[tuple[str, Form | None]]:
    """Yield the statuses and the exceptions that the code is written for, and a conflict for a creation."""
    if run.fault != REJECTION:
        return
    constants = _constants_of(run, call, fault_free)
    statuses = set()
    # A client that tells many statuses apart does so for all its calls, so the first read and write will do.
    alike = (
        one for one in run.calls if one.callers[:1] == call.callers[:1] and one.is_write == call.is_write
    )
    if next(alike) is call:
        statuses = {status for status in _STATUSES if status in constants}
    is_creation = any(
        one.point == call.point and kind_of(one) is Kind.CREATION for one in fault_free.calls[:-1]
    )
    if is_creation and run.meets_handler:
        statuses.add(409)
    operation = run.history.operations[call.point.operation]
    for status in map(str, sorted(statuses)):
        # A call that is no HTTP request has no Retry-After header.
        yield (status if can_forward(FAULTS[status], operation) else f"{status}-bare"), None
    codes = sorted(one for one in constants if isinstance(one, str) and meaning_of_error(one) == "conflict")
    is_doubtful = any(response.doubt for response in run.history.of(Responded))
    for kind in run.passed_by[:_FORMS_MAX]:
        doubt = f"the call may never raise {kind.__name__}"
        if is_doubtful:
            is_any_failure = meaning_of_error(kind.__name__) in {"general", "outage", "rejection", "status"}
            yield REJECTION, Form(kind, doubt="" if is_any_failure else doubt)
        if is_creation:
            yield "409", Form(kind, min(codes, key=lambda code: " " in code, default=""), doubt)


def _constants_of(run: Run, call: RecordedRequest, fault_free: Run) -> set[object]:
    """Return the literals of the functions that make a call or handle its failure."""
    functions = {caller.code for caller in call.callers}
    functions.update(run.trace.functions[place] for place in run.trace.lines - fault_free.trace.lines)
    constants: set[object] = set()
    for function in functions:
        for constant in function.co_consts:
            members = constant if isinstance(constant, tuple | frozenset) else [constant]
            constants.update(member for member in members if isinstance(member, int | str))
        constants.update(
            HTTPStatus[name].value for name in function.co_names if name in HTTPStatus.__members__
        )
    return constants


def _confirm(examples: Callable[[Recording], list[Run]], recording: Recording, runs: RecordedRuns) -> None:
    """Repeat the runs that show problems. If one goes another way, the next one is tried in its place."""
    confirmed: set[History] = set()
    is_settled = False
    while not is_settled:
        is_settled = True
        for run in examples(recording):
            if run.history in confirmed:
                continue
            confirmed.add(run.history)
            if [_course(again) for again in runs.attempt(run.history.plan, run.form)] != [_course(run)]:
                recording.faulted[:] = [other for other in recording.faulted if other is not run]
                plan = shortest_plan(run.history)
                text = f"flaky: {plan} did not reproduce. Look for state that outlives a run"
                recording.notices.append(Notice("unchecked", "flaky findings", text))
                is_settled = False


def _course(run: Run) -> object:
    return Counter(call.endpoint for call in run.calls), run.raised


def _faults_for(
    run: Run, declared: Collection[object], select: Callable[[Sequence[Any]], Sequence[Any]]
) -> Iterator[Injection]:
    """Yield the faults of the commits and calls that `select` takes from each place.

    Those that show the most come first, in case the time runs out.
    """
    calls = run.calls
    last_write = max(index for index, call in enumerate(calls) if call.is_write)
    # These are the services that an explored test declares. Any other is only read, after the last write.
    services = {*declared, *(call.address for call in calls[: last_write + 1])}
    services.update(call.address for call in calls if not is_plain_read(call.request.target))
    by_site: dict[object, list[int]] = {}
    for index, call in enumerate(calls):
        if call.address in services and not _is_local(call):
            by_site.setdefault((call.endpoint, call.callers), []).append(index)
    ranks = [
        (not calls[index].is_write, index != same[0], index)
        for same in by_site.values()
        for index in select(same)
    ]
    chosen: list[RecordedRequest] = [calls[index] for *_, index in sorted(ranks)]
    yield from (Injection(call.point, REJECTION, ATTEMPTS) for call in chosen)
    yield from (Injection(commit.point, "commit-fails") for commit in select(run.commits))
    yield from (Injection(call.point, OUTAGE, ATTEMPTS) for call in chosen)
    yield from (Injection(call.point, LOST if call.is_write else "timeout", ATTEMPTS) for call in chosen)
    yield from (Injection(call.point, APPLIED_ERROR, ATTEMPTS) for call in chosen if call.is_write)


def _is_local(call: RecordedRequest) -> bool:
    """Whether a call counts as a read only because other methods of its class make requests."""
    origin = origin_behind(call.request)
    return origin is not None and not call.is_write and is_local_method(origin)


def _ends[T](items: Sequence[T]) -> list[T]:
    """Return the first two calls of a loop and its last."""
    return [*items[:2], *items[2:][-1:]]


def _middle[T](items: Sequence[T]) -> Sequence[T]:
    return items[2:-1]


def _may_compensate(run: Run) -> bool:
    """Whether a call is rejected after a write, and is not the last call."""
    failed = run.failed_index
    if failed is None or run.fault != REJECTION:
        return False
    return any(call.is_write for call in run.calls[:failed]) and failed < len(run.calls) - 1
