"""List the rules, and apply them to the runs of an action."""

from collections.abc import Callable, Iterator
from typing import Final, NamedTuple

from sagaproof._checks.mistakes import Mistake
from sagaproof._checks.rules import handling, leftovers
from sagaproof._checks.rules.trial import Harm, Trial, Trials


class Rule(NamedTuple):
    """A rule. Reports list it like a check. Its `title` and its `fix` replace those of its mistake.

    It `needs_caller` if its evidence includes what the action's caller gets or does next.
    """

    slug: str
    find: Callable[[Trial, Trials], Iterator[Harm]]
    mistake: Mistake
    title: str
    fix: str
    needs_caller: bool = False


_RULES: Final = (
    Rule(
        "crashing-handler",
        handling.crashing_handler,
        Mistake.ORIGINAL_ERROR_LOST,
        "the code that handles a failure of {} crashes",
        "Fix the line that raises. Its error hides the original one, and the rest of the handler is skipped.",
    ),
    Rule(
        "skipped-undo",
        leftovers.skipped_undo,
        Mistake.MISSING_COMPENSATION,
        "{} is compensated after some failures only",
        "Let the handler that compensates {operations} cover this call and this kind of error too.",
        needs_caller=True,
    ),
    Rule(
        "orphan",
        leftovers.orphan,
        Mistake.MISSING_COMPENSATION,
        "{} is not compensated when the saga fails",
        "If a later call fails, delete what {operations} has created, or store or log its id. Or let a "
        "second attempt find it and go on.",
        needs_caller=True,
    ),
    Rule(
        "lost-work",
        leftovers.lost_work,
        Mistake.REDELIVERY,
        "after a failure of {}, no second attempt finishes the work",
        "Mark the work as done only after {operations} has succeeded, or let each attempt check each step "
        "and make those that are missing.",
        needs_caller=True,
    ),
    Rule(
        "early-removal",
        leftovers.lost_data,
        Mistake.LOST_DATA,
        "a failure around {} loses data",
        "Remove the old value or the record last, after the call that it depends on has succeeded. If it has "
        "to go first, restore it when that call fails.",
    ),
    Rule(
        "emptied-retry",
        leftovers.emptied_retry,
        Mistake.LOST_DATA,
        "a retry of {} sends a stream that is used up",
        "Rewind or reopen the stream before each attempt of {operations}.",
    ),
    Rule(
        "repeated-creation",
        leftovers.duplicate,
        Mistake.DUPLICATE_WRITE,
        "{} can be applied twice",
        "Send the same idempotency key with every attempt of {operations}. If the service has none, repeat "
        "the call only if it certainly had no effect (429, 503, connection refused).",
    ),
    Rule(
        "unchecked-failure",
        handling.unchecked_failure,
        Mistake.IGNORED_FAILURE,
        "the saga reports success although {} failed",
        "Check the status or the result of {operations}, and report a failure to the caller.",
    ),
    Rule(
        "failure-as-data",
        handling.failure_as_data,
        Mistake.UNCHECKED_RESPONSE,
        "an error from {} is used as its result",
        "Check the status or the result of {operations} before you use its data.",
    ),
    Rule(
        "false-success",
        handling.false_success,
        Mistake.IGNORED_FAILURE,
        "the saga reports success although {} failed",
        "Let a failure of {operations} change the result or the exit code. If it is an optional step beside "
        "other work, log it.",
        needs_caller=True,
    ),
    Rule(
        "failed-read",
        handling.failed_read,
        Mistake.IGNORED_FAILURE,
        "a failure of {} is taken for an answer",
        "Treat only the service's own 'not found' as absence, and let any other error stop the action.",
    ),
    Rule(
        "uneven-tolerance",
        handling.uneven_tolerance,
        Mistake.FALSE_FAILURE,
        "an error status of {} is handled, but a connection error is not",
        "Handle a timeout and a refused connection of {operations} like its error statuses.",
        needs_caller=True,
    ),
)

_CLEAN_UP: Final = Rule(
    "silent-clean-up",
    handling.silent_clean_up,
    Mistake.SILENT_COMPENSATION_FAILURE,
    "the clean-up {} can fail unnoticed",
    "Do not discard the error of {operations}: let it reach the caller, or log it.",
)

RULES: Final = {rule.slug: rule for rule in (*_RULES, _CLEAN_UP)}


class Ruling(NamedTuple):
    """The finding of a rule in a run."""

    rule: Rule
    trial: Trial
    harm: Harm

    @property
    def is_problem(self) -> bool:
        """Whether it fails the test. Otherwise it is a warning."""
        return not self.harm.excuse

    @property
    def warning(self) -> str:
        """The finding of the rule, and the reason why it is only a warning."""
        return f"{self.harm.says}; only a warning, because {self.harm.excuse} [{self.rule.mistake}]"


def rulings_of(trials: Trials) -> list[Ruling]:
    """Apply every rule to every run."""
    found = [
        Ruling(rule, trial, harm)
        for trial in trials.faulted
        for rule in _RULES
        for harm in rule.find(trial, trials)
    ]
    # A class such as `NotFound` is an answer, so it only serves to see whether its handler works.
    found = [
        one
        for one in found
        if not (one.trial.form and one.trial.doubt) or one.rule.find is handling.crashing_handler
    ]
    for trial in trials.clean_ups:
        found += [Ruling(_CLEAN_UP, trial, harm) for harm in _CLEAN_UP.find(trial, trials)]
    found = list(map(_unless_unknown, found))
    return [_across_queue(_weighed(ruling, found, trials)) for ruling in found]


def _unless_unknown(ruling: Ruling) -> Ruling:
    """Do not say that the code does nothing about a failure, if a reaction could not have been seen."""
    _, trial, harm = ruling
    if not harm.rests_on_silence or not trial.reaction.why_unknown:
        return ruling
    says = f"it is unknown how the code handles a failure of {trial.failed.name}"
    return ruling._replace(harm=Harm(harm.step, says, trial.reaction.why_unknown))


def _across_queue(ruling: Ruling) -> Ruling:
    """Make a warning of what depends on the test running a queued task at once."""
    rule, trial, harm = ruling
    is_within_task = harm.step is not trial.failed and harm.step.is_deferred
    if not (rule.needs_caller and trial.failed.is_deferred and ruling.is_problem) or is_within_task:
        return ruling
    excuse = f"in production, a worker makes {trial.failed.name} after the action has ended"
    return ruling._replace(harm=harm._replace(excuse=excuse))


def _weighed(ruling: Ruling, found: list[Ruling], trials: Trials) -> Ruling:
    """Make a warning of what depends on the class of an assumed exception."""
    rule, trial, harm = ruling
    if not trial.doubt or not ruling.is_problem:
        return ruling
    crash = trial.reaction.crash
    if rule.mistake is Mistake.ORIGINAL_ERROR_LOST and crash is not None and crash.is_certain:
        return ruling  # the handler is broken, whatever leads to it
    # The class does not matter if the rule also holds for each fitting one that the handlers name.
    alike = [other for other in trials.failing(trial.failed) if other.fault == trial.fault]
    agreeing = {other.trial for other in found if other.rule is rule and other.is_problem}
    plausible = [other for other in alike if not (other.form and other.doubt)]
    if any(other.form for other in alike) and agreeing.issuperset(plausible):
        return ruling
    return ruling._replace(harm=harm._replace(excuse=trial.doubt))
