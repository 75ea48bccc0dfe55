"""Turn a recording into the evidence that the rules read."""

from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import dropwhile, takewhile

from sagaproof._checks.fate.record import State
from sagaproof._checks.rules.trial import (
    Crash,
    Frame,
    Kind,
    Outcome,
    Reaction,
    Rerun,
    Retries,
    Trial,
    Trials,
    TrialStep,
)
from sagaproof._inference.outcomes import describe_result, guess_claim, has_failed, is_status
from sagaproof._inference.reactions import Place, Trace, shows_failure
from sagaproof._inference.recorded_rows import RecordedConsequences
from sagaproof._inference.recording import ERROR_PAGE, RecordedRequest, Recording, Run
from sagaproof._inference.request_kinds import (
    created_ids,
    is_mere_guess,
    key_of,
    kind_of,
    why_nothing_new,
    why_repeatable,
)
from sagaproof._inference.snapshots import changes, text_of
from sagaproof._inference.undos import targets_of
from sagaproof._model import history as model
from sagaproof._model.event import Responded
from sagaproof._model.fault import Application, Fault
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.field_paths import read_path
from sagaproof._model.plan import Plan
from sagaproof._model.redacted_names import is_named_by
from sagaproof._search.settings import Settings
from sagaproof._wire.declarations import ObservedService, Write
from sagaproof._wire.endpoints import endpoints_of
from sagaproof._wire.messages import header
from sagaproof._wire.normalize import leaves
from sagaproof._words import is_message, nouns_of


class TrialBuilder:
    """Reads the runs of a recording. The `services` and `settings` of a test correct what is guessed."""

    def __init__(self, recording: Recording, services: Sequence[ObservedService], settings: Settings) -> None:
        self._recording, self._usual = recording, recording.fault_free
        self._services = {service.target: service for service in services}
        self._settings = settings
        self._claim = guess_claim(recording)
        self.runs: dict[Trial, Run] = {}
        """The run of each trial."""

    def trials(self) -> Trials:
        """Return the evidence of all runs with one fault."""
        for run in self._recording.faulted:
            if run.fault and not run.history.is_aborted and not self._is_excluded(run):
                self.runs[self._trial(run)] = run
        usual, faulted = self._usual, list(self.runs)
        for run in self._recording.faulted:
            if not run.fault and not run.history.is_aborted:
                self.runs |= dict.fromkeys(self._clean_ups(run, faulted), run)
        stopped = [
            run.history.plan[0] for run in self._recording.faulted if run.fault and run.history.is_aborted
        ]
        return Trials(
            self._steps(usual, RecordedConsequences(usual, usual)),
            faulted,
            succeeds=not has_failed(usual.returned, None),
            says_success=any(map(is_status, usual.returned)),
            clean_ups=list(self.runs)[len(faulted) :],
            untried={(one.point, one.fault) for one in (*self._recording.skipped, *stopped)},
        )

    def unlinked_removals(self, trial: Trial) -> list[TrialStep]:
        """Return the removals of an error path that are no declared undo, and that the checks thus miss."""
        undos = {
            one.operation.full
            for service in self._services.values()
            for one in endpoints_of(service)
            if one.undoes
        }
        removals = [step for step in trial.error_path if step.kind is Kind.REMOVAL and step.name not in undos]
        return removals if any(step.state is not None for step in trial.before) else []

    def _clean_ups(self, run: Run, faulted: list[Trial]) -> Iterator[Trial]:
        """Compare a run in which the whole error path fails with the one in which it succeeds."""
        consequences = RecordedConsequences(run, self._usual)
        first = Plan(one for one in run.history.plan if one.point == consequences.failed[0].first.point)
        trial = next((one for one in faulted if one.history.plan == first and not one.form), None)
        if trial is None:
            return
        control, steps = self.runs[trial], self._steps(run, consequences)
        removals = {step.name for step in self.unlinked_removals(trial)}
        is_same = (
            len(steps) == len(trial.steps)
            and [one.type for one in run.history.ending.errors]
            == [one.type for one in control.history.ending.errors]
            and not changes(run.ending, [control.ending])
        )
        for step in [step for step in steps if step.name in removals and not step.call.ok][-1:]:
            yield replace(
                trial,
                history=run.history,
                steps=steps,
                failed=step,
                outcome=Outcome.SAME if is_same else Outcome.OTHER,
                reaction=self._reaction(run, step, trial.fault, control),
            )

    def _is_excluded(self, run: Run) -> bool:
        operation = run.history.plan[0].point.operation
        return any(exclusion.covers(operation, run.fault) for exclusion in self._settings.exclude)

    def _trial(self, run: Run) -> Trial:
        consequences = RecordedConsequences(run, self._usual)
        steps, fault = self._steps(run, consequences), FAULTS[run.fault]
        failed = steps[consequences.failed[0].index]
        doubts = (response.doubt for response in run.history.of(Responded))
        claim, stored = self._claim, run.states - run.earlier_states
        if self._recording.failures_of_test():
            stored = frozenset()  # the state in which a test of a failure ends is no success
        result = describe_result(run.returned[0], self._usual.returned) if run.returned else "raises"
        rerun = self._rerun(run, consequences)
        sent_again = {call.point.operation for call in consequences.sent_before_misled()}
        return Trial(
            history=run.history,
            fault=fault,
            steps=steps,
            failed=failed,
            outcome=self._outcome(run),
            result=result if result.startswith(("returns", "raises")) else f"ends with {result}",
            stored_success=claim.expression if claim is not None and claim.expression in stored else "",
            reaction=self._reaction(run, failed, fault, self._usual),
            retries=[*self._retries(run, failed), *self._restarts(run, steps, failed)],
            rerun=rerun,
            maybe_resumed=frozenset(() if rerun else {step.name for step in steps} - sent_again),
            doubt=run.form.doubt if run.form else next(filter(None, doubts), ""),
            form=run.form.kind.__name__ if run.form else "",
            is_invented=self._is_invented(run),
        )

    def _is_invented(self, run: Run) -> bool:
        if run.mocked_as == ("returns a value",):
            return False  # the source of the real function has that value
        has_json = FAULTS[run.fault].status is not None and run.fault != ERROR_PAGE
        return has_json or bool(run.mocked_as or run.form)

    # Calls ----------------------------------------------------------------------------------------------

    def _steps(self, run: Run, consequences: RecordedConsequences) -> list[TrialStep]:
        attempts = _attempts_of(run)
        steps = []
        for call in consequences.first.calls:
            state = None
            if any(effect in consequences.stays for effect in call.effects):
                state = State.REMAINING
            elif any(map(consequences.is_undone, call.effects)):
                state = State.UNDONE
            if call.index in attempts:
                steps.append(self._request_step(call, attempts[call.index], state, consequences))
            else:
                steps.append(self._commit_step(call, state))
        return steps

    def _request_step(
        self,
        call: model.Call,
        attempts: list[RecordedRequest],
        state: State | None,
        consequences: RecordedConsequences,
    ) -> TrialStep:
        request = attempts[-1]
        # A call that has failed has no response to show what it does.
        alike = (one for one in self._usual.calls if one.endpoint == request.endpoint)
        answered = request if request.response else next(alike, request)
        kind = kind_of(answered)
        declared = self._declared(request)
        if self._is_declared_read(request):
            kind, state = Kind.READ, None
        elif kind is Kind.CREATION and declared is not None and declared.upsert:
            kind = Kind.UPDATE
        name = call.operation.full
        callers = (caller for caller in reversed(request.callers) if not caller.is_wrapper)
        return TrialStep(
            call=call,
            name=name if call.operation.writes else f"{call.operation.system} {request.route}",
            kind=kind,
            state=state,
            is_usual=consequences.is_usual_request(request),
            frames=tuple(Frame(f"{one.code.co_filename}:{one.line}", one.code) for one in callers),
            has_other_sender=attempts[0].callers != request.callers,
            nouns=frozenset(nouns_of(request.route)),
            ids=frozenset(targets_of(request) if kind is Kind.REMOVAL else created_ids(request)),
            targets=frozenset(targets_of(request) if _changes_object(answered) else ()),
            sent=text_of({**request.fields, "": request.path}),
            is_message=request.is_notification or is_message(request.path),
            is_named_irreversible=request.is_named_irreversible,
            is_guess=is_mere_guess(request),
            is_deferred=request.is_deferred,
            why_nothing_new=why_nothing_new(request) if kind is Kind.CREATION else "",
            is_optional=any(is_named_by(name, glob) for glob in self._settings.best_effort),
            key=self._key(request),
            keeps_state=consequences.keeps_state(request),
        )

    def _commit_step(self, call: model.Call, state: State | None) -> TrialStep:
        rows = [change for effect in call.effects for change in effect.changes]
        # One `commit()` may store either a success or a failure, so only its rows can tell.
        usual = (commit for commit in self._usual.commits if commit.site == call.first.site)
        return TrialStep(
            call=call,
            name=call.operation.full,
            kind=Kind.COMMIT,
            state=state,
            is_usual=any(commit.args == call.first.args for commit in usual),
            sent=text_of({"rows": [row.after for row in rows]}),
            deleted=text_of({"rows": [row.before for row in rows if row.after is None]}),
            keeps_state=True,
        )

    def _declared(self, call: RecordedRequest) -> Write | None:
        service = self._services.get(call.address)
        writes = sorted(service.writes if service else (), key=lambda write: len(write.route.parameters))
        method = call.request.target.method
        return next((write for write in writes if write.route.match(method, call.path) is not None), None)

    def _is_declared_read(self, call: RecordedRequest) -> bool:
        service, method = self._services.get(call.address), call.request.target.method
        return service is not None and any(one.match(method, call.path) is not None for one in service.reads)

    def _key(self, call: RecordedRequest) -> object:
        declared = self._declared(call)
        name = None if declared is None else declared.key or self._services[call.address].key
        if declared is not None and declared.key is False:
            return None
        if not isinstance(name, str):
            return key_of(call)
        return header(call.request.headers, name) or read_path(call.fields, name)

    # The response to the failure ------------------------------------------------------------------------

    def _outcome(self, run: Run) -> Outcome:
        if run.denies_success or has_failed(run.returned, self._claim):
            return Outcome.FAILURE
        return Outcome.OTHER if changes(run.ending, self._recording.endings) else Outcome.SAME

    def _reaction(self, run: Run, failed: TrialStep, fault: Fault, control: Run) -> Reaction:
        trace, usual = run.trace, control.trace
        new_lines = trace.lines - usual.lines
        # A line such as `if failed: print(...)` runs in any case, but has output only after a failure.
        new_lines |= _output_of(trace) - _output_of(usual)
        said = [
            statement
            for statement in trace.statements[trace.since :]
            if statement.place in new_lines
            or (shows_failure(statement.text, fault) and statement not in usual.statements)
        ]
        changed = changes(run.ending, self._recording.endings)
        returned = "\n".join(text for path, text in changed.items() if path.startswith("result"))
        # The error of an HTTP client has the URL of its call, which nobody reads as a record of an object.
        raised = [error.text for error in run.history.ending.errors if error.call is None]
        handlers = {trace.functions.get(place) for place in new_lines}
        # The test may have a failure of its own at this call, which runs the same handler.
        raising = {f"{file}:{line}" for file, line in trace.exceptions}
        is_caught = bool(trace.exceptions - usual.exceptions) or any(
            one.place in raising for one in failed.frames[-1:]
        )
        also_failing = {call.point for call in _own_failures(run)}
        return Reaction(
            is_noticed=is_caught or bool(new_lines),
            is_caught=is_caught,
            handler=next((frame.place for frame in failed.frames if frame.function in handlers), ""),
            is_logged=any(not one.receiver for one in said)
            or len(run.history.logs) > len(control.history.logs),
            told=next((one.receiver for one in said if one.receiver), ""),
            parser=trace.parser,
            keeps_status=str(fault.status) in changed.values(),
            returns_body=shows_failure(returned, fault),
            known="\n".join([*(one.text for one in trace.statements), *raised, *run.stored]),
            crash=self._crash(run, new_lines),
            is_traced=not trace.has_gap,
            has_control=all(call.point in also_failing for call in _own_failures(control)),
        )

    def _crash(self, run: Run, new_lines: Counter[Place]) -> Crash | None:
        history = run.history
        errors = [*history.ending.errors, *(error for record in history.logs for error in record.errors)]
        seen = {error.type for error in errors}
        # A web framework may turn the exception into a response, and log nothing.
        is_hidden = run.ending.get("result.status") == "500" and not errors
        for bug in reversed(run.trace.bugs):
            if (bug.error not in seen and not is_hidden) or bug.place in self._usual.trace.exceptions:
                continue
            doubt = ""
            if not bug.is_certain and not all(call.is_mocked for call in run.calls):
                doubt = "it follows a call that the test does not mock"
            elif bug.error in {"IndexError", "KeyError"} and bug.place in new_lines:
                doubt = "the data of the test may be incomplete"
            is_in_handler = bug.is_chained or bug.is_certain or bug.place in new_lines
            place = f"{bug.place[0]}:{bug.place[1]}"
            return Crash(bug.error, bug.text, place, is_in_handler, bug.is_certain, doubt)
        return None

    def _retries(self, run: Run, failed: TrialStep) -> Iterator[Retries]:
        """Yield the repetitions of the failed request."""
        first = run.failed_call
        if first is None or not failed.is_write:
            return
        usual = sum(call.endpoint == first.endpoint for call in self._usual.calls)
        attempts = [call for call in run.calls[run.failed_index :] if call.endpoint == first.endpoint]
        earlier = sum(call.endpoint == first.endpoint for call in run.calls[: run.failed_index])
        is_repeated = len(failed.call.arrivals) > 1 or earlier + len(attempts) > usual
        if not is_repeated or len(attempts) < 2:
            return
        if FAULTS[run.fault].applied is Application.NO:
            yield Retries(failed, emptied=_emptied_field(first, attempts[1]))
        elif (retries := self._copies(run, failed, first)) is not None:
            yield retries

    def _restarts(self, run: Run, steps: Sequence[TrialStep], failed: TrialStep) -> Iterator[Retries]:
        """Yield the earlier writes that the code makes again, as a retry of several steps does."""
        usual = Counter(call.point.operation for call in self._usual.calls)
        surplus = Counter(step.name for step in steps if step.stays) - usual
        attempts = _attempts_of(run)
        for step in steps[: failed.call.index]:
            if not step.stays or step.kind is Kind.COMMIT or not surplus[step.name]:
                continue
            retries = self._copies(run, step, attempts[step.call.index][-1])
            if retries is not None:
                del surplus[step.name]  # one example of an operation is enough
                yield retries

    def _copies(self, run: Run, step: TrialStep, first: RecordedRequest) -> Retries | None:
        later = list(dropwhile(lambda call: call is not first, run.calls))[1:]
        copies = [call for call in later if call.endpoint == first.endpoint and self._is_copy(call, first)]
        if self._key(first) is None:
            copies = self._without_other_items(run, first, copies)
        elif (items := self._count_keys(self._usual, first)) > 1:
            # Each item of a loop has a key of its own. Only further keys are those of retries.
            copies = copies[: max(self._count_keys(run, first) - items, 0)]
        if not copies or first.failure or first.request.target.method in {"PUT", "PATCH", "DELETE"}:
            return None
        # The call before the first copy may ask whether it is needed.
        previous = [first, *takewhile(lambda call: call is not copies[0], later)][-1]
        is_look_up = previous.address == first.address and not previous.is_write and not previous.keeps_state
        excuse = "the code looks it up first, and the test's response to that is canned" if is_look_up else ""
        return Retries(step, 1 + len(copies), self.why_harmless(first) or excuse)

    def _is_copy(self, call: RecordedRequest, first: RecordedRequest) -> bool:
        """Whether the application's own retry makes a service apply a request again."""
        assert call.event is not None
        assert first.event is not None
        if call.event.retried_by == "sdk" or (call.keeps_state and call.failure):
            return False
        if self._key(first) is not None:
            return self._key(call) != self._key(first) and call.callers == first.callers
        return call.event.args == first.event.args

    def _count_keys(self, run: Run, request: RecordedRequest) -> int:
        """Count the idempotency keys that a run sends to the endpoint of a request, from the same lines."""
        place = (request.endpoint, request.callers)
        return len({self._key(call) for call in run.calls if (call.endpoint, call.callers) == place})

    def _without_other_items(
        self, run: Run, first: RecordedRequest, copies: list[RecordedRequest]
    ) -> list[RecordedRequest]:
        """Leave out the next items of a loop, if they differ only in values that the history masks."""
        usual = _count_applied(self._usual, first)
        if usual < 2:
            return copies
        exact = [call for call in copies if call.data == first.data]
        # A retry may have a new timestamp. Then only the number of requests shows it.
        surplus = max(_count_applied(run, first) - usual, 0)
        return exact or copies[:surplus]

    def why_harmless(self, call: RecordedRequest) -> str:
        """Return why a second copy of a write may do no harm, by its declaration or else by a guess."""
        declared, name = self._declared(call), call.point.operation
        guarantees = (kind for glob, kind in self._settings.delivery if is_named_by(name, glob))
        if next(guarantees, "") == "at-least-once":
            return "delivery= accepts that"
        if declared is not None and declared.upsert:
            return why_repeatable(call) or "it is taken to be idempotent"
        return why_repeatable(call)

    def _rerun(self, run: Run, consequences: RecordedConsequences) -> Rerun | None:
        again = run.again
        if again is None or not consequences.can_judge_second_attempt():
            return None
        writes = [call for call in again.calls if call.is_write]
        made = Counter(call.point.operation for call in writes if not call.failure)
        refused = (call.point.operation for call in writes if call.failure and call.keeps_state)
        outcome = Outcome.FAILURE if has_failed(again.returned, self._claim) else Outcome.SAME
        if outcome is Outcome.SAME and self._usual.returned:
            usual = self._usual.returned
            if describe_result(again.returned[0], usual) != describe_result(usual[0], usual):
                outcome = Outcome.OTHER
        return Rerun(outcome, made, list(map(self._key, writes)), next(refused, ""))


def _attempts_of(run: Run) -> dict[int, list[RecordedRequest]]:
    """Return the requests of each logical call, by its index in the history."""
    attempts: dict[int, list[RecordedRequest]] = {}
    for call in run.calls:
        if call.event is not None:
            attempts.setdefault(call.event.call, []).append(call)
    return attempts


def _own_failures(run: Run) -> list[RecordedRequest]:
    """Return the last attempt of each call that the test's own mocks make fail for good."""
    return [attempts[-1] for attempts in _attempts_of(run).values() if attempts[-1].failure]


def _changes_object(call: RecordedRequest) -> bool:
    """Whether a write gives new data to an object that exists. A `PUT` without data can only create one."""
    is_created = call.response is not None and call.response.status == 201
    return (
        kind_of(call) is Kind.UPDATE
        and not is_created
        and bool(call.fields or call.request.body.strip(b"{}"))
    )


def _count_applied(run: Run, request: RecordedRequest) -> int:
    """Count the requests that reach their service, and that the history cannot tell from this one."""
    assert request.event is not None
    applied = [call for call in run.calls if call.endpoint == request.endpoint and call.response is not None]
    return sum(call.event is not None and call.event.args == request.event.args for call in applied)


def _output_of(trace: Trace) -> Counter[Place]:
    return Counter(one.place for one in trace.statements if not one.receiver and not one.is_mocked)


def _emptied_field(first: RecordedRequest, retry: RecordedRequest) -> str:
    """Return the field that is empty in a retry, if that is all that it differs in."""
    if first.callers[:1] != retry.callers[:1]:
        return ""
    before, after = (dict(leaves(call.data)) for call in (first, retry))
    differing = [name for name in before if before[name] != after.get(name)]
    if differing and not after:
        return "body"
    return differing[0] if differing and all(after.get(name) == "" for name in differing) else ""
