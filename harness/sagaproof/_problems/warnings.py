"""The meaning of each kind of warning, and what to do about it."""

from typing import Final, NamedTuple

from sagaproof._checks.fate.policy import Kind


class Meaning(NamedTuple):
    """`summary` is a clause for a list of ids."""

    summary: str
    advice: str


WARNINGS: Final[dict[Kind, Meaning]] = {
    "unknown-outcome": Meaning(
        "a call may have taken effect although it failed, and the saga reports that",
        "To settle the outcome without a person, retry the call with its idempotency key or look the object "
        "up. Otherwise make sure that someone acts on the exception or the log record.",
    ),
    "failed-compensation": Meaning(
        "a compensation can fail and leave its effect in place, and the saga reports that",
        "Retry the compensation after a temporary error. It can still be rejected, so send an alert with the "
        "id of the effect, as level strict requires.",
    ),
    "unfinished": Meaning(
        "a call can fail after a step that cannot be compensated, and the saga reports that",
        "Make the irreversible step the last one if you can. Otherwise retry the steps after it, and send an "
        "alert if they keep failing.",
    ),
    "unrecorded": Meaning(
        "a commit can fail after a step, which an earlier committed row identifies",
        "Add a job that finds such rows, and finishes or compensates their work.",
    ),
    "duplicate": Meaning(
        "a call can be applied twice, but your code does not choose to repeat it",
        "If the client library retries by default, send an idempotency key or turn its retries off.",
    ),
    "interrupted": Meaning(
        "a step stays in place if the agent is cut off from its model, and the saga reports that",
        "Store the conversation so that it can be continued, or send an alert with the id of the step.",
    ),
    "lost-result": Meaning(
        "a tool is applied twice if its result is lost and the model calls it again",
        "Let the tool take an idempotency key, and return the stored result for a repetition. From level "
        "standard on, this is the problem repeated-tool-call.",
    ),
    "other-value": Meaning(
        "a failed saga leaves a value that names the failure, or false where there was no value",
        "Make sure that the code which reads this field can handle that value. Otherwise restore the old "
        "one.",
    ),
}
