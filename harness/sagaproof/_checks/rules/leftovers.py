"""The rules about effects that a failure leaves behind, repeats or loses."""

from collections import Counter
from collections.abc import Iterator, Sequence
from typing import Final

from sagaproof._checks.fate.record import State
from sagaproof._checks.rules.trial import Harm, Kind, Outcome, Rerun, Trial, Trials, TrialStep, ordering_place
from sagaproof._words import completes_draft

_NAME_MIN: Final = 5
"""Shorter values, such as `False`, are equal by chance."""

_UNKNOWN_LOG: Final = "the code may log its id, in a thread that cannot be traced"


def orphan(trial: Trial, trials: Trials) -> Iterator[Harm]:
    """Find a new object that nobody knows of after the action has failed."""
    failed = trial.failed
    if not _gives_up(trial, trials) or failed.kind is Kind.COMMIT:
        return
    crash = trial.reaction.crash
    if crash is not None and crash.is_in_handler and not crash.is_certain:
        return  # with the vendor's own error body, the handler may go on
    for step in _left_before(trial):
        if step.kind is not Kind.CREATION or _undone_in(step, trials) is not None:
            continue
        if (
            _is_finished(step, trial, trials)
            or _is_recorded(step, trial)
            or _is_picked_up(step, trial, trials)
        ):
            continue
        says = f"{failed.name} is rejected, and what {step.name} has created stays with no record of it"
        excuse = _why_no_orphan(step, trial) or _why_maybe_known(step, trial, trials)
        yield Harm(step, says, excuse, ordering_place(step, failed))
        return  # the later ones are often its parts


def _gives_up(trial: Trial, trials: Trials) -> bool:
    """Whether a rejection ends the action. One that rolls back has given up, whatever it returns."""
    rolls_back = any(step.state is State.UNDONE for step in trial.before) and bool(trial.error_path)
    has_failed = trial.outcome is Outcome.FAILURE or (rolls_back and not trial.goes_on)
    return trials.succeeds and trial.is_rejected and has_failed


def _left_before(trial: Trial) -> list[TrialStep]:
    return [step for step in trial.before if step.stays and not step.is_optional]


def _is_finished(step: TrialStep, trial: Trial, trials: Trials) -> bool:
    """Whether no work on an object is missing: only reads and clean-ups, or the next items of a loop."""
    missing = [one for one in trials.missing(trial) if one.kind is not Kind.REMOVAL]
    later = [one for one in trials.usual[step.call.index + 1 :] if one.name == step.name]
    if later and not any(one.is_write for one in trials.usual[trial.failed.call.index : later[0].call.index]):
        return True
    return not missing


def _is_recorded(step: TrialStep, trial: Trial) -> bool:
    """Whether the id has reached the caller, the log or another system. Its own service has it anyway."""
    # A row that shares a value with the request, such as a name, leads to an object that has no other id.
    names = {
        value for value in step.sent.splitlines() if len(value) > _NAME_MIN and not value.startswith("<")
    }
    rows = [one.sent for one in trial.steps if one.stays and one.kind is Kind.COMMIT]
    has_id = any(not name.endswith("()") for name in step.ids)  # and not only the name of a Mock
    if not has_id and any(names.intersection(row.splitlines()) for row in rows):
        return True
    later = trial.steps[step.call.index + 1 :]
    records = [one for one in later if one.stays and one.service != step.service] + trial.error_path
    return step.is_named_in(trial.reaction.known) or any(step.is_named_in(one.sent) for one in records)


def _is_picked_up(step: TrialStep, trial: Trial, trials: Trials) -> bool:
    """Whether a second attempt goes on with the object of the first."""
    rerun = trial.rerun
    if rerun is not None and rerun.outcome is not Outcome.FAILURE and not rerun.writes[step.name]:
        return True
    if step.key is not None and (rerun is None or step.key in rerun.keys):
        return True
    # A canned mock cannot say that the object exists, but a run in which the creation conflicts does.
    conflicts = [other for other in trials.failing(step) if other.fault.status == 409]
    return any(other.goes_on or _reads_like(step, other.after) for other in conflicts)


def _reads_like(step: TrialStep, others: Sequence[TrialStep]) -> bool:
    return any(not other.is_write and other.service == step.service for other in others)


def _is_looked_up(step: TrialStep, trial: Trial) -> bool:
    earlier = trial.steps[: step.call.index]
    return _reads_like(step, [read for read in earlier if step.nouns <= read.nouns or not step.nouns])


def _why_no_orphan(step: TrialStep, trial: Trial) -> str:
    if step.is_message or step.is_named_irreversible:
        return "it is named like a message, which is irreversible"
    if trial.error_path:
        return f"{trial.error_path[0].name} may deal with it"
    if step.why_nothing_new:
        return step.why_nothing_new
    if _is_looked_up(step, trial):
        return "the code looks it up first, so a second attempt may find it"
    if trial.failed.service == step.service and completes_draft(trial.failed.name):
        return f"{trial.failed.name} is named like the completion of a draft, which the service expects"
    guessed = [one.name for one in (step, trial.failed) if one.is_guess]
    return f"{guessed[0]} may write to no other system" if guessed else ""


def _why_maybe_known(step: TrialStep, trial: Trial, trials: Trials) -> str:
    """Return what could show that an object is recorded or picked up, and was not observed."""
    if not trial.reaction.is_traced:
        return _UNKNOWN_LOG
    if trials.lacks(step, "409"):
        return "it is unknown what the code does if the object exists already"
    return _why_maybe_resumed(step, trial)


def _why_maybe_resumed(step: TrialStep, trial: Trial) -> str:
    return (
        "it is unknown whether a second attempt goes on with it" if step.name in trial.maybe_resumed else ""
    )


def _undone_in(step: TrialStep, trials: Trials) -> Trial | None:
    """Return a run whose error path undoes this write."""
    point = step.call.first.point
    for other in trials.faulted:
        is_undone = any(one.call.first.point == point and one.state is State.UNDONE for one in other.before)
        if is_undone and other.error_path:
            return other
    return None


def skipped_undo(trial: Trial, trials: Trials) -> Iterator[Harm]:
    """Find a write that the code undoes after one failure, and leaves after a comparable one."""
    failed = trial.failed
    if not _gives_up(trial, trials) or (
        trial.reaction.crash is not None and trial.reaction.crash.is_in_handler
    ):
        return
    for step in _left_before(trial):
        other = _undone_in(step, trials)
        if other is None or step.kind is Kind.COMMIT or _is_completed_by_rerun(step, trial):
            continue
        if _is_held_back(trial, trials):
            return
        if _has_sent_undo(step, trial, other):
            continue
        says = (
            f"{step.name} stays if {_failure_of(trial)}, although the code undoes it if {_failure_of(other)}"
        )
        yield Harm(step, says, _why_no_undo(step, trial, trials), ordering_place(step, failed))
        return


def _failure_of(trial: Trial) -> str:
    """Describe a fault. A loop makes the same call several times, so a later one has its number."""
    failed = trial.failed
    number = 1 + sum(step.name == failed.name for step in trial.before)
    name = f"{failed.name} #{number}" if number > 1 else failed.name
    return f"{name} fails ({trial.fault.name})"


def _is_held_back(trial: Trial, trials: Trials) -> bool:
    """Whether the code treats a refused connection like a 5xx, after which a write may have been applied."""
    if trial.fault.name != "refused" or not trial.failed.is_write:
        return False
    return not any(other.fault.name == "503" and other.error_path for other in trials.failing(trial.failed))


def _has_sent_undo(step: TrialStep, trial: Trial, other: Trial) -> bool:
    """Whether the code has sent a restore that equals the failed request, so that the fault hit it too."""
    failed = trial.failed
    if not failed.has_other_sender or failed.name != step.name:
        return False
    request = (failed.name, failed.call.first.args)
    return any((undo.name, undo.call.first.args) == request for undo in other.error_path)


def _is_completed_by_rerun(step: TrialStep, trial: Trial) -> bool:
    rerun = trial.rerun
    if rerun is None or rerun.outcome is Outcome.FAILURE:
        return False
    return not rerun.writes[step.name] and bool(rerun.writes[trial.failed.name])


def _why_no_undo(step: TrialStep, trial: Trial, trials: Trials) -> str:
    """A write that no failure undoes may be the pivot, after which a rollback would be wrong."""
    for later in trial.before[step.call.index + 1 :]:
        is_part = later.service == step.service and step.is_named_in(later.sent)
        if later.stays and not is_part and _undone_in(later, trials) is None:
            return f"{later.name} has succeeded, and may be the point of no return"
    if step.is_named_in("\n".join(one.sent for one in trial.error_path)):
        return "the error path passes its id on"
    return _why_maybe_resumed(step, trial)


def lost_work(trial: Trial, trials: Trials) -> Iterator[Harm]:
    """Find a write that a second attempt does not make, because of what the first has left."""
    rerun, failed = trial.rerun, trial.failed
    if rerun is None or not trial.is_lost or not trials.succeeds or trial.error_path:
        return
    causes = [step for step in trial.steps if step.stays and step.keeps_state]
    made = Counter(step.name for step in trial.steps if step.state is State.REMAINING) + rerun.writes
    wanted = Counter(step.name for step in trials.usual if step.state is State.REMAINING)
    skipped = [step for step in trials.missing(trial) if made[step.name] < wanted[step.name]]
    work = [step for step in skipped if step.kind is not Kind.COMMIT and not step.is_optional]
    # A message that was not deleted comes again, but only after its visibility timeout.
    if not causes or not work or any(step.kind is Kind.REMOVAL for step in skipped):
        return
    if failed.kind is Kind.COMMIT or failed.is_optional:
        return
    earlier = [step for step in causes if step.call.index < failed.call.index]
    removals = [step for step in earlier if step.kind is Kind.REMOVAL]
    lost, cause = work[0].name, (removals or earlier or causes)[-1]
    place = ordering_place(failed, cause)
    second = f"succeeds without {lost}"
    if rerun.outcome is Outcome.FAILURE:
        if not rerun.refused and all(step.kind is not Kind.COMMIT for step in causes):
            return  # nothing shows that it fails because of what is left
        second = f"is stuck at {rerun.refused or 'its rows'} and never gets to {lost}"
    says = f"{cause.name} stays when {failed.name} fails, and a second attempt {second}"
    yield Harm(failed, says, _why_not_needed(trial, rerun, work, cause), place)


def _why_not_needed(trial: Trial, rerun: Rerun, work: list[TrialStep], cause: TrialStep) -> str:
    if trial.failed.is_guess:
        return f"{trial.failed.name} may reach no other system"
    # Once its input is removed, the work is lost whether or not anybody tries again.
    goes_on = trial.goes_on and cause.kind is not Kind.REMOVAL
    if trial.outcome is not Outcome.FAILURE and (goes_on or rerun.outcome is not Outcome.SAME):
        return "the action goes on without it, and so nobody may try again"
    if not all(step.is_message for step in work):
        return ""
    if rerun.outcome is not Outcome.SAME:
        return "it is named like a message, and the second attempt is told that the rest is done"
    return (
        "" if trial.outcome is Outcome.FAILURE else "it is named like a message that the code can do without"
    )


def duplicate(trial: Trial, _trials: Trials) -> Iterator[Harm]:
    """Find a write that the code repeats after it was applied, without the same key."""
    for step, copies, excuse, _ in trial.retries:
        if copies < 2:
            continue
        key = "with another idempotency key" if step.key else "without an idempotency key"
        says = f"{step.name} was applied although it failed, and the code sent it again {key}"
        if step is not trial.failed:
            says = f"{step.name} has succeeded, but after {trial.failed.name} fails it is sent again {key}"
        yield Harm(step, says, excuse, guess=f"the real service applies {step.name} again if it is repeated")


def lost_data(trial: Trial, trials: Trials) -> Iterator[Harm]:
    """Find a removal whose replacement fails, or that takes away the record of something that stays."""
    failed = trial.failed
    if not trial.is_lost or trial.error_path or not trials.succeeds:
        return
    if failed.kind is Kind.REMOVAL:
        yield from _lost_record(trial)
    elif failed.is_write and failed.kind is not Kind.COMMIT:
        yield from _not_replaced(trial)


def _not_replaced(trial: Trial) -> Iterator[Harm]:
    failed = trial.failed
    alike = [step for step in trial.before if step.service == failed.service and step.nouns == failed.nouns]
    writes = [step for step in alike if step.is_write and not _is_of_other_object(step, failed)]
    if not writes or writes[-1].kind is not Kind.REMOVAL or not writes[-1].stays:
        return
    removal, excuse = writes[-1], ""
    if _reads_like(removal, trial.before):
        excuse = "the code reads the current state first, so a second attempt may restore it"
    elif removal.ids and all(name in failed.sent for name in removal.ids):
        excuse = "both have the same name, so the old one may have to go first"
    elif failed.is_message:
        excuse = f"{failed.name} is named like a message"
    elif removal.ids and len(failed.targets) > len(removal.ids):
        # `delete_dish(menu, "soup")` and `update_dish(menu, "stew", 950)` share only the id of a parent.
        excuse = "their ids differ in part, so they may be about different objects"
    says = f"{removal.name} has removed the old value when {failed.name} fails, so neither is left"
    guess = f"{failed.name} replaces what {removal.name} removes"
    yield Harm(removal, says, excuse, ordering_place(removal, failed), guess)


def _is_of_other_object(removal: TrialStep, update: TrialStep) -> bool:
    """Whether an update keeps its own old value if it fails, as `PUT /dishes/2` after `DELETE /dishes/1`."""
    has_ids = removal.kind is Kind.REMOVAL and bool(removal.ids and update.targets)
    return has_ids and removal.ids.isdisjoint(update.targets)


def _lost_record(trial: Trial) -> Iterator[Harm]:
    failed = trial.failed
    if trial.fault.family == "rejection":
        return  # the code may take it to mean that the object is gone
    if any(step.stays and failed.is_named_in(step.deleted) for step in trial.steps):
        says = f"{failed.name} fails, but the row with the id of its object is deleted"
        is_logged = trial.reaction.is_logged and failed.is_named_in(trial.reaction.known)
        excuse = "" if trial.reaction.is_traced else _UNKNOWN_LOG
        yield Harm(failed, says, "the log has the id" if is_logged else excuse, trial.reaction.handler)


def emptied_retry(trial: Trial, _trials: Trials) -> Iterator[Harm]:
    """Find a retry that sends a stream which the first attempt has used up."""
    failed = trial.failed
    for field in (retries.emptied for retries in trial.retries if retries.emptied):
        # The function that sends the stream is the one to rewind it, whoever calls it again.
        place = failed.frames[-1].place if failed.frames else ""
        yield Harm(failed, f"{failed.name} is repeated, but this time its {field} is empty", place=place)
