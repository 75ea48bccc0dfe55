"""Say what level basic must report for a saga. Nothing here uses sagaproof.

A *finding* is the set of problem ids that the manual allows for one broken rule in one run.
"""

from dataclasses import dataclass
from functools import cache
from itertools import combinations

from tests.enumerated.sagas import INITIAL_STATUS, PIVOT, STATUSES
from tests.enumerated.simulation import LOST, REFUSED, Simulation

MISSING = "missing-compensation"
INCOMPLETE = "incomplete-compensation"
INEFFECTIVE = "ineffective-compensation"
DOUBLE = "double-compensation"
NEEDLESS = "needless-compensation"
TARGET = "wrong-compensation-target"
ORDER = "wrong-compensation-order"
SILENT = "silent-compensation-failure"
PAST_PIVOT = "compensation-after-pivot"
UNKNOWN = "unknown-outcome"
OVERWRITTEN = "overwritten-update"
PASS = "pass"


@dataclass(frozen=True)
class Verdict:
    """The ids that may come first. With `PASS` beside an id, the manual supports both answers."""

    allowed: frozenset
    differs_for_rows: bool = False  # the manual judges a database otherwise than a service here

    @property
    def is_buggy(self):
        return PASS not in self.allowed

    def __str__(self):
        return "|".join(sorted(self.allowed))


@cache
def verdict_of(steps, style, gives_up, traits):
    def every_call(plan):
        return Simulation(traits, plan).run(steps, style, gives_up).calls

    def changes_only(plan):
        return [call for call in every_call(plan) if call.kind != "set" or call.value != call.before]

    # A commit that changes no row is no call, so a database may be judged with or without it.
    views = (every_call, changes_only) if traits.has_rows else (every_call,)
    answers = [frozenset(first_problems(list(findings_from({}, view)))) for view in views]
    allowed, differs_for_rows = frozenset().union(*answers), answers[0] != answers[-1]
    if traits.has_rows and steps[-1] == PIVOT:
        # Rows that are complete may stay if only the mail about them fails.
        allowed, differs_for_rows = allowed | {PASS}, True
    if sets_back_after_pivot(steps) and not gives_up:
        # On a service, such a status is a lock that a function has to release. A row may be a pending one.
        allowed, differs_for_rows = allowed | {MISSING}, traits.has_rows
    return Verdict(allowed, differs_for_rows)


def sets_back_after_pivot(steps):
    at = steps.index(PIVOT) if PIVOT in steps else len(steps)
    earlier = [INITIAL_STATUS, *(step for step in steps[:at] if step in STATUSES)]
    return any(step in earlier and step != earlier[-1] for step in steps[at:])


def first_problems(findings):
    certain = [finding for finding in findings if PASS not in finding]
    if not certain:
        return {PASS}.union(*findings)
    # A saga has one mistake, so an id that explains every run is the right one.
    return set.intersection(*certain) or set.union(*certain)


def findings_from(plan, simulate):
    """Fail each call in turn, and then each call of the rollback, unless the first fault shows a bug."""
    calls = simulate(plan)
    findings = list(judge(calls))
    yield from findings
    if len(plan) == 2 or (plan and any(PASS not in finding for finding in findings)):
        return
    for call in calls:
        for fault in call.possible_faults if call.place > max(plan, default=-1) else ():
            yield from findings_from({**plan, call.place: fault}, simulate)


def judge(calls):
    if any(call.kind == "finish" for call in calls):
        return
    steps = [call for call in calls if not call.is_rollback and call.kind != "read"]
    rollback = [call for call in calls if call.is_rollback]
    pivot = next((step for step in steps if step.kind == "send" and step.is_applied), None)
    if pivot:
        yield from judge_pivot(pivot, steps, rollback)
        return
    yield from judge_order(steps, rollback)
    targets = {step.target for step in steps if step.kind != "send"} | {"ticket"}
    if any(undo.target not in targets for undo in rollback):
        yield {TARGET, INEFFECTIVE}
        return
    for target in targets:
        yield from judge_object(
            [step for step in steps if step.target == target],
            [undo for undo in rollback if undo.target == target],
        )


def steps_taken_back(undo, steps):
    """The steps that a call of the rollback may be for. A mark, or a write of the same value, has none."""
    own = [step for step in steps if step.target == undo.target and step.kind != "foreign"]
    if undo.kind == "move":
        return [step for step in own if step.value == -undo.value] or own
    if undo.kind == "delete":
        return own
    if undo.kind == "read" or undo.value == undo.before:
        return []
    first = next((index for index, step in enumerate(own) if step.before == undo.value), len(own))
    return own[first:]


def judge_pivot(pivot, steps, rollback):
    ids = {PAST_PIVOT, UNKNOWN} if pivot.fault == LOST else {PAST_PIVOT}
    earlier = steps[: steps.index(pivot)]
    status_at_pivot = next((step.value for step in reversed(earlier) if step.kind == "set"), INITIAL_STATUS)
    for undo in rollback:
        taken_back = steps_taken_back(undo, steps)
        if taken_back and taken_back[0] in earlier and undo.value != status_at_pivot:
            yield ids
        elif taken_back:
            yield {PASS, *ids}  # only a step that followed the pivot


def judge_order(steps, rollback):
    first_attempts = [
        undo
        for index, undo in enumerate(rollback)
        if not any(is_retry(undo, old) for old in rollback[:index])
    ]
    for first, second in combinations(first_attempts, 2):
        older, newer = steps_taken_back(first, steps), steps_taken_back(second, steps)
        if not (older and newer and older[-1].place < newer[0].place):
            continue
        if first.target != second.target:
            yield {ORDER}
        elif first.kind == "move":
            yield {PASS, ORDER}  # two amounts on one account, which commute


def is_retry(undo, earlier):
    return undo.kind == earlier.kind == "set" and undo.value == earlier.value and not earlier.is_applied


def judge_object(steps, undos):
    kind = steps[0].kind if steps else "set"
    judge_state = {"create": judge_creation, "move": judge_account}.get(kind, judge_status)
    finding = judge_state(steps, [undo for undo in undos if undo.kind != "read" and undo.is_applied])
    failed = [undo for undo in undos if undo.fault]
    if not all(undo.is_reported for undo in failed):
        yield {SILENT} if finding else {PASS, SILENT}
    elif finding and not failed:
        yield finding
    elif finding and OVERWRITTEN in finding:
        yield {PASS, OVERWRITTEN}  # the undo that would have repaired it failed


def judge_creation(steps, undos):
    [step] = steps
    return None if undos or step.fault else {MISSING}


def judge_account(steps, undos):
    confirmed = [step.value for step in steps if not step.fault]
    applied = [step.value for step in steps if step.is_applied]
    returned = -sum(undo.value for undo in undos)
    if returned in {sum(confirmed), sum(applied)}:
        return None
    if abs(returned) < abs(sum(confirmed)):
        return {MISSING} if all(-undo.value in confirmed for undo in undos) else {INCOMPLETE}
    excess = returned - sum(applied)
    if any(step.fault == REFUSED and step.value == excess for step in steps):
        return {TARGET, NEEDLESS, DOUBLE} if excess in applied else {TARGET, NEEDLESS}
    return {DOUBLE}


def judge_status(steps, undos):
    applied = [step for step in steps if step.is_applied]
    foreign = [step for step in steps if step.kind == "foreign"]
    goal = foreign[-1].value if foreign else INITIAL_STATUS
    values = [INITIAL_STATUS, *(call.value for call in applied + undos)]
    if values[-1] in {goal, "failed"}:
        return None
    if not undos:
        return None if applied[-1].fault == LOST and applied[-1].before == goal else {MISSING}
    if foreign and steps[0].kind != "foreign":
        return overwritten(applied[: applied.index(foreign[-1])], goal, undos)
    return wrong_status(goal, values[: -len(undos)], [undo.value for undo in undos])


def overwritten(earlier, value, undos):
    """Only level strict demands a read before a restore. But one with nothing to take back just does harm."""
    has_changed_it = any(step.kind == "set" and step.value != step.before for step in earlier)
    is_certain = not has_changed_it and any(undo.before == value for undo in undos)
    return {OVERWRITTEN} if is_certain else {PASS, OVERWRITTEN}


def wrong_status(goal, held, written):
    """Name a rollback that writes statuses, and ends with a wrong one."""
    if goal in written:
        return {ORDER}
    if len(held) == 1:
        return {INEFFECTIVE, TARGET, MISSING}  # no step has changed it
    if written[-1] not in held:
        return {INEFFECTIVE}
    if held[-1] == written[-1] and held.count(held[-1]) == 1:
        return {INEFFECTIVE, INCOMPLETE}  # the step's own value again
    return {INEFFECTIVE, INCOMPLETE, MISSING}  # part of the way back
