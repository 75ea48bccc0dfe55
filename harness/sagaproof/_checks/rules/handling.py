"""The rules about what an action does with a failure, and what it tells its caller."""

from collections.abc import Iterator

from sagaproof._checks.fate.record import State
from sagaproof._checks.rules.trial import Crash, Harm, Kind, Outcome, Trial, Trials, TrialStep


def crashing_handler(trial: Trial, _trials: Trials) -> Iterator[Harm]:
    """Find a programming error in an error path."""
    crash = trial.reaction.crash
    if crash is None or not crash.is_in_handler:
        return
    says = f"after {trial.failed.name} fails, the error path raises {crash.error}: {crash.text}"
    if crash.is_certain or not trial.is_invented:
        yield Harm(trial.failed, says, crash.doubt, crash.place)
    elif trial.fault.status is None:  # after a status, a handler may rightly expect the vendor's error fields
        yield Harm(trial.failed, says, "the real client may raise another exception", crash.place)


def failure_as_data(trial: Trial, _trials: Trials) -> Iterator[Harm]:
    """Find an error response that the code takes for the result of its call."""
    failed, reaction = trial.failed, trial.reaction
    if not trial.is_lost or trial.stored_success or _may_be_expected(trial):
        return
    if reaction.crash is not None and not reaction.crash.is_in_handler:
        crash = reaction.crash
        says = f"the failure of {failed.name} is used as its result, which raises {crash.error}: {crash.text}"
        yield Harm(failed, says, _why_no_crash(trial, crash), crash.place)
    elif reaction.returns_body and not (reaction.is_noticed or reaction.keeps_status or reaction.parser):
        says = f"nothing reads the status of {failed.name}, and its error body is returned"
        yield Harm(failed, says, rests_on_silence=True)


def _why_no_crash(trial: Trial, crash: Crash) -> str:
    return "the error body is made up, and the caller does get an error" if trial.is_invented else crash.doubt


def _may_be_expected(trial: Trial) -> bool:
    """Whether the status may be an answer that the code accepts, such as "it exists already"."""
    return trial.fault.status in {401, 403, 404, 409}


def _seems_to_succeed(trial: Trial, trials: Trials) -> bool:
    """Whether a call fails for good, and neither the caller nor another system learns of that."""
    if not trial.is_lost or trial.failed.is_optional or trial.error_path or _may_be_expected(trial):
        return False
    if trial.outcome is not Outcome.SAME or not trials.succeeds or not trials.missing(trial):
        return False
    if trial.fault.family != "rejection" or trial.form:
        return True
    # Code that fails after an outage has chosen to accept this rejection.
    if trials.lacks(trial.failed, "503"):
        return False
    outages = (other for other in trials.failing(trial.failed) if other.fault.name == "503")
    return all(other.outcome is Outcome.SAME for other in outages)


def unchecked_failure(trial: Trial, trials: Trials) -> Iterator[Harm]:
    """Find a write whose failure the code does not even notice."""
    failed, reaction = trial.failed, trial.reaction
    if not failed.is_write:
        return
    if trial.is_lost and trial.stored_success and not reaction.is_logged:
        says = f"{failed.name} fails, but {trial.stored_success} afterwards"
        guess = f"{trial.stored_success} records a success, even if the saga raises afterwards"
        yield Harm(failed, says, guess=guess, rests_on_silence=True)
    elif _seems_to_succeed(trial, trials) and not reaction.is_noticed:
        says = f"nothing reads the failure of {failed.name}, and the action {trial.result}"
        yield Harm(failed, says, _why_checked(trial) or _why_optional(trial), rests_on_silence=True)


def _why_checked(trial: Trial) -> str:
    """Return how the failure may come to light outside the test."""
    if trial.reaction.parser:
        return f"{trial.reaction.parser} gets the response, and the real one may check it"
    for step in trial.after:
        # Queries that share a route with the write, as in GraphQL, may be about anything.
        is_read_back = step.service == trial.failed.service and step.name != trial.failed.name
        if is_read_back and not step.is_write and not step.keeps_state:
            return f"{step.name} follows with a canned response, and the real one may show it"
    return "the response is logged" if trial.reaction.is_logged else ""


def _why_optional(trial: Trial) -> str:
    """Return why the action may do without the failed write."""
    failed = trial.failed
    if failed.is_guess:
        return f"{failed.name} may write to no other system"
    if failed.is_message and any(step.stays and not step.is_message for step in trial.steps):
        return "it is named like a notification about other work"
    later = (step for step in trial.after if step.stays and step.service == failed.service)
    if failed.kind is Kind.REMOVAL and any(step.nouns <= failed.nouns for step in later):
        return "it removes what is then created again"
    return ""


def false_success(trial: Trial, trials: Trials) -> Iterator[Harm]:
    """Find a failed write that the code notices, and still reports as a success."""
    failed, reaction = trial.failed, trial.reaction
    if not failed.is_write or not reaction.is_noticed or not _seems_to_succeed(trial, trials):
        return
    if not reaction.is_logged and not reaction.told:
        says = f"the failure of {failed.name} is discarded, and the action {trial.result}"
        excuse = _why_optional(trial) or _why_clean_up(trial, trials)
        yield Harm(failed, says, excuse, reaction.handler, rests_on_silence=True)
    elif failed.kind is not Kind.COMMIT and all(step.name == failed.name for step in _other_work(trial)):
        says = f"its only external write, {failed.name}, fails, and the action {trial.result}"
        excuse = _why_optional(trial) or _why_reported(trial, trials)
        yield Harm(failed, says, excuse, reaction.handler, rests_on_silence=True)


def _other_work(trial: Trial) -> list[TrialStep]:
    """Return the writes that have succeeded. A commit after the failure may only record the failed one."""
    later = [step for step in trial.after if step.kind is not Kind.COMMIT]
    return [step for step in (*trial.before, *later) if step.stays]


def _why_clean_up(trial: Trial, trials: Trials) -> str:
    ends_a_step = any(step.state is State.UNDONE for step in trials.usual)
    if trial.failed.kind is Kind.REMOVAL and not ends_a_step and any(step.stays for step in trial.steps):
        return "it is a removal beside other work, and may only tidy up"
    return ""


def _why_reported(trial: Trial, trials: Trials) -> str:
    if trial.reaction.told:
        return f"{trial.reaction.told} may report it"
    if not trials.says_success:
        return "it is logged, and the result is no status"
    if trial.failed.is_message:
        return "it is logged, and named like a notification"
    if trial.reaction.is_caught and any(step.stays for step in trial.steps):
        return "it is caught and logged, and other work succeeds"
    return "it is logged, and other items succeed" if _other_work(trial) else ""


def uneven_tolerance(trial: Trial, trials: Trials) -> Iterator[Harm]:
    """Find a call whose error statuses the code gets over, while a refused connection ends the action."""
    failed = trial.failed
    is_unhandled = trial.fault.name == "refused" and _escapes(trial) and not trial.error_path
    if not is_unhandled or trial.reaction.crash is not None or not trials.succeeds:
        return
    for other in trials.failing(failed):
        is_handled = other.fault.name == "503" and other.is_lost and other.reaction.is_noticed
        if not is_handled or other.doubt or _escapes(other):
            continue
        if failed.is_write and not trials.missing(other):
            continue  # a retry with another body has succeeded
        says = f"the code handles a 503 from {failed.name}, but a refused connection escapes"
        left = [step.name for step in trial.before if step.stays]
        excuse = ""
        if other.error_path:
            says += f" and skips {other.error_path[0].name}"
        elif left and other.outcome is not Outcome.FAILURE:
            says += f" and fails the action, although {left[0]} has succeeded"
        else:
            excuse = _why_no_difference(other)
        if not any(step.state is State.UNDONE for step in other.before):  # that is a skipped undo
            yield Harm(failed, says, excuse, other.reaction.handler)


def _why_no_difference(handled: Trial) -> str:
    if handled.outcome is Outcome.FAILURE:
        return "the caller learns of the failure either way"
    if not handled.reaction.is_caught:
        return "the code catches no exception there, and may leave those to its caller"
    return "" if handled.goes_on else "nothing stays, and no other work is skipped"


def _escapes(trial: Trial) -> bool:
    return trial.result in {"raises", "ends with status 500"}


def failed_read(trial: Trial, trials: Trials) -> Iterator[Harm]:
    """Find a read whose failure decides what is written, as if it were an answer."""
    failed, reaction = trial.failed, trial.reaction
    if failed.is_write or not trial.is_lost or trial.outcome is Outcome.FAILURE or not trials.succeeds:
        return
    if (trial.fault.family == "rejection" and not trial.form) or _may_be_expected(trial) or reaction.parser:
        return
    if any(step.state is State.UNDONE for step in trial.before):
        return
    for step in trial.after:
        is_about_it = step.service == failed.service and bool(step.nouns & failed.nouns)
        if step.kind is Kind.REMOVAL and not step.is_usual:
            says = f"{failed.name} fails, and the code then calls {step.name}, which it otherwise does not"
            yield Harm(failed, says, place=reaction.handler)
            return
        if step.kind is Kind.CREATION and is_about_it and not step.is_message:
            says = f"{failed.name} fails, and the code calls {step.name} as if it had found nothing"
            excuse = "it also does so after the response in this test" if step.is_usual else ""
            yield Harm(failed, says, excuse, reaction.handler)
            return
    if _seems_to_succeed(trial, trials) and not reaction.is_logged and not reaction.told:
        skipped = trials.missing(trial)[0]
        says = f"{failed.name} fails, so {skipped.name} is left out, and the action {trial.result}"
        excuse = f"{skipped.name} may write to no other system" if skipped.is_guess else ""
        yield Harm(failed, says, excuse, reaction.handler, rests_on_silence=True)


def silent_clean_up(trial: Trial, _trials: Trials) -> Iterator[Harm]:
    """Find a removal in an error path whose own failure changes nothing that anyone can see."""
    failed, reaction = trial.failed, trial.reaction
    is_raised = any(error.call == failed.call.index for error in trial.history.ending.errors)
    if trial.outcome is Outcome.SAME and not (
        is_raised or reaction.is_logged or reaction.told or reaction.parser
    ):
        says = f"the clean-up {failed.name} fails, and the action ends as if it had succeeded"
        yield Harm(failed, says, rests_on_silence=True)
