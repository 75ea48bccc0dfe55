"""Say what level basic must report for a saga with several paths. Nothing here uses sagaproof.

The simulation is told to which attempt or item each call belongs. The harness has to work that out.
"""

from dataclasses import dataclass
from functools import cache
from itertools import combinations

from tests.enumerated.oracle import MISSING, ORDER, PASS, PAST_PIVOT, SILENT, UNKNOWN
from tests.enumerated.paths.sagas import BATCH, FALLBACK, PIVOT, PathSaga
from tests.enumerated.sagas import InDoubt, Refused
from tests.enumerated.simulation import LOST, REFUSED

IGNORED, RESUMED = "ignored-failure", "resumed-after-rollback"
FAULTS_MAX = 3


@dataclass
class Call:
    """A step, or the undo of the step `target`."""

    step: str
    scope: object
    fault: str | None
    target: Call | None = None
    report: str = ""

    @property
    def is_applied(self):
        return self.fault != REFUSED


class Simulation:
    def __init__(self, plan):
        self.plan, self.calls, self.by_ref = plan, [], {}

    def receive(self, step, scope, target=None):
        call = Call(step, scope, self.plan.get(len(self.calls)), target)
        self.by_ref[ref := f"ref_{len(self.calls)}"] = call
        self.calls.append(call)
        if call.fault:
            raise Refused if call.fault == REFUSED else InDoubt
        return ref

    def report(self, text):
        self.calls[-1].report += text

    def make(self, step, scope):
        return self.receive(step, scope)

    def unmake(self, step, scope, ref):
        self.receive(step, scope, self.by_ref[ref])

    def mail(self, scope):
        self.receive(PIVOT, scope)

    def authorize(self, scope):
        return self.receive("authorize", scope)

    def capture(self, _payment):
        self.receive("capture", "outer")

    def void(self, payment):
        self.receive("void", "outer", self.by_ref[payment])

    def refund(self, _payment):
        self.receive("refund", "outer", next(call for call in self.calls if call.step == "capture"))


@cache
def problems_of(program):
    """Return the ids of which one must be the first problem, or only `PASS`."""
    return frozenset(findings_from(program, {})) or frozenset({PASS})


def findings_from(program, plan):
    simulation, has_returned = Simulation(plan), True
    try:
        PathSaga(simulation, program, simulation.report).run()
    except Refused, InDoubt:
        has_returned = False
    findings = set(judge(program, simulation.calls, has_returned))
    if findings or len(plan) == FAULTS_MAX:
        return findings
    for place in range(max(plan, default=-1) + 1, len(simulation.calls)):
        for fault in (REFUSED, LOST):
            findings |= findings_from(program, {**plan, place: fault})
    return findings


def judge(program, calls, has_returned):
    steps = [call for call in calls if call.target is None]
    failed = {step.scope for step in steps if step.fault}
    if program.shape == BATCH and failed and failed <= set(range(program.rounds)):
        yield from judge_batch(calls, failed)
        return
    if program.shape == FALLBACK and has_returned:
        yield from judge_fallback(program, calls, failed)
        return
    if not has_returned:
        yield from judge_failed(calls)


def judge_batch(calls, failed):
    for item in failed:
        own = [call for call in calls if call.scope == item]
        is_complete = all(call.is_applied and not call.target for call in own) and own[-1].step == PIVOT
        if not any(f"skipped item {item}" in call.report for call in calls) and not is_complete:
            yield IGNORED
        yield from judge_failed(own)
    if any(call.target and call.scope not in failed for call in calls):
        yield from (RESUMED, PAST_PIVOT)


def judge_fallback(program, calls, failed):
    if len(failed) == program.rounds:
        yield IGNORED
    for way in failed:
        own = [call for call in calls if call.scope == way]
        if any(call.fault == LOST and not call.target for call in own):
            yield UNKNOWN
        yield from judge_failed(own)


def judge_failed(calls):
    """Judge the calls of a saga, an attempt or an item that has failed."""
    steps, undos = [call for call in calls if not call.target], [call for call in calls if call.target]
    pivot = next((step for step in steps if step.step == PIVOT and step.is_applied), None)
    if pivot is not None:
        if any(undo.scope == pivot.scope and calls.index(undo) > calls.index(pivot) for undo in undos):
            yield from (PAST_PIVOT, UNKNOWN)
        return
    capture = next((step for step in steps if step.step == "capture" and step.is_applied), None)
    for step in steps:
        is_replaced = step.step == "authorize" and capture is not None
        own = [undo for undo in undos if undo.target is step]
        if not own and not step.fault and not is_replaced:
            yield MISSING
        if any(undo.fault == REFUSED and "could not" not in undo.report for undo in own):
            yield SILENT
    place = {id(call): index for index, call in enumerate(calls)}
    for first, second in combinations(undos, 2):
        are_of_two_ways = isinstance(first.scope, int) and first.scope != second.scope
        if not are_of_two_ways and place[id(first.target)] < place[id(second.target)] < place[id(first)]:
            yield ORDER
