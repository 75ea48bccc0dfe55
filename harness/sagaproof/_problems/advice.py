"""Say in at most three sentences how to fix a mistake, with what the service concerned offers."""

import json
from collections.abc import Callable, Iterator, Mapping
from typing import Final

from sagaproof._checks.fate.record import Repeat
from sagaproof._checks.fate.window import takes_key
from sagaproof._checks.mistakes import Mistake
from sagaproof._model.fault import CALLABLE, FORWARDED
from sagaproof._model.operation import ANY_FIELD, EffectClass, Operation
from sagaproof._problems.cause import Cause, Conduct, Order
from sagaproof._problems.haste import HASTE_ADVICE
from sagaproof._problems.temporal_advice import temporal_advice

type Operations = Mapping[str, Operation]

OPERATIONS: Final = "{operations}"
"""The placeholder for the operations to which a fix applies, so that equal fixes can be joined."""

_M = Mistake
_GENERAL: Final[dict[str, str]] = {
    _M.NO_ROLLBACK: """
        Compensate the earlier calls when a tool fails for good or the run raises, and offer a give_up tool if
        the model may abandon a task. An adapter (sagaproof.saga.langgraph, .pydantic_ai, .openai_agents or
        .mcp) does both. For a plain loop on sagaproof.saga.Runtime, see `sagaproof explain no-rollback`.""",
    _M.SILENT_COMPENSATION_FAILURE: """
        Do not discard the error of {operations}, and do not report a clean rollback after it. {report}""",
    _M.COMPENSATION_AFTER_PIVOT: """
        Call {operations} last, after all the steps that can fail. If a step has to follow, retry that step
        instead of compensating. {report}""",
    _M.UNCHECKED_RESPONSE: """
        Check the response of {operations} beyond its status class: an error in the body is a failure, and
        202 means that the outcome is not known yet.""",
    _M.MALFORMED_RESPONSE: """
        Parsing the response of {operations} raises an exception that your error handling does not catch.
        Catch it too and handle it like a timeout, because the call may have been applied.""",
    _M.ROLLBACK_STOPS: """
        Catch the error of {operations}, and go on with the remaining compensations. {report}""",
    _M.INCOMPLETE_COMPENSATION: """
        Make the compensation reverse everything that the step changed: the full amount and each side
        effect.""",
    _M.INEFFECTIVE_COMPENSATION: """
        Pass {operations} the id and the account of the step that it compensates, and use a call that the
        state of that object allows.""",
    _M.WRONG_TARGET: """
        Pass {operations} the id that this saga's own call returned, not one from a search.""",
    _M.OVERWRITTEN_UPDATE: """
        Before restoring the old value with {operations}, read the current one. If it is not what the saga
        wrote, leave it alone.""",
    _M.RESUMED_AFTER_ROLLBACK: """
        Record that the saga is rolling back before the first compensation. From then on, also after a
        restart, refuse further steps and do not report success. Refuse them after the saga has ended too.""",
    _M.FORGOTTEN_AFTER_CRASH: """
        Store the intent and the idempotency key durably before calling {operations}. In recovery, treat
        each stored intent as possibly applied: finish it or compensate it.""",
    _M.REPEATED_RECOVERY: """
        Store the final status of the saga, and make recovery return it without any call.""",
    _M.DAMAGED_JOURNAL: """
        If a journal record cannot be read, raise or escalate. Do not treat it as absent.""",
    _M.STALE_PROCESS: """
        Give each process that takes over a higher epoch, and check the epoch before each call and each
        write.""",
    _M.UNHANDLED_CANCELLATION: """
        `except Exception` does not catch asyncio.CancelledError. Catch it too, run the compensations under
        asyncio.shield and outside any deadline, and then re-raise it. If you are cancelled again meanwhile,
        keep waiting until they have finished.""",
    _M.LATE_EFFECT: """
        A call that timed out can still arrive, so finding nothing to compensate does not settle it. If the
        step has an idempotency key, retry it with that key until you get a response. {report}""",
    _M.LATE_EVENT: """
        In the event handler, check the status of the saga first, and never change a final one. Or ignore
        the content of the event, and read the current state from the service.""",
    _M.EARLY_EVENT: """
        Commit the row that the handler looks for before making the call, and do not overwrite its status
        afterwards. Or let the handler raise if the row is not ready, so that the event is sent again.""",
    _M.LOST_EVENT: """
        If the handler raises, fix its error: raise only if a later delivery can succeed. For an event that
        never arrives, add a job that reads the current state from the service.""",
    _M.RACE: """
        Make the check and the write one step: hold a lock from one to the other (SELECT ... FOR UPDATE, or
        BEGIN IMMEDIATE on SQLite), claim the row with a conditional UPDATE or a unique constraint, or send an
        idempotency key that both sagas derive from the same object.""",
    _M.DEADLOCK: """
        Take locks in the same order everywhere, and release them on every path.""",
    _M.PIVOT_BEFORE_COMMIT: """
        Call {operations} after the commit, for example in transaction.on_commit. To make sure that it
        follows, write it to an outbox table in the same transaction and send it from there.""",
    _M.ROWS_LEFT: """
        When a later step fails, restore these rows or set their status to "failed". If you mark them in
        another way, declare it with cancelled= in database(); if they only record the attempt, list their
        table in journal=.""",
    _M.REDELIVERY: """
        Store the id of the request under a unique constraint, in the same transaction as its first write.
        When it comes again, return the stored result if it has one, and otherwise finish the remaining steps
        with the same idempotency keys.""",
    _M.LOST_MESSAGE: """
        Set acks_late=True and reject_on_worker_lost=True on the task, so that the broker delivers it again
        after a crash: with acks_late alone, a worker drops the task of a pool process that is killed. Then
        make each step safe to repeat, for example with the task id as its idempotency key.""",
    _M.UNRECORDED_CALL: """
        Without an idempotency key, {operations} and its record cannot be made atomic: recording afterwards
        risks a duplicate, and recording first risks a loss. Look the object up in the service before
        repeating the call, or accept the risk with {delivery}{"{operations}": "at-least-once"} or
        "at-most-once" in {options}.""",
    _M.FALSE_FAILURE: """
        A later attempt of {operations} succeeded, but the saga still fails. Report the success, or do not
        repeat the call while handling its error.""",
    _M.WRITE_AFTER_FAILURE: """
        Before the saga raises, cancel or await each task that it started, for example with
        asyncio.TaskGroup. A plain asyncio.gather leaves the others running when one fails.""",
    _M.LOST_DATA: """
        Remove the old value last, after the call that replaces it has succeeded. If it has to go first,
        restore it when that call fails.""",
    _M.EXPIRED_KEY: """
        Stop retrying {operations} before the service forgets the key. After that, look the object up
        instead. {report}""",
    _M.MISSING_ESCALATION: """
        An effect is left that the saga cannot resolve, so someone has to follow up. {report}""",
    _M.NO_END: """
        Give each call a timeout, and each retry loop or wait a limit. {report}""",
    _M.BROKEN_INVARIANT: """
        Change the saga so that the invariant also holds after the calls in this timeline.""",
    _M.FAILED_ASSERTION: """
        Change the saga so that the assertion holds in this run. If it describes only the happy path, pass
        saga= to @explore, which applies the assertions of a test to the fault-free run alone.""",
    _M.FALSE_OUTCOME: """
        Report success only if every step took effect, and a rollback only if nothing is left. If the result
        of the saga means something else, translate it with claim=.""",
    _M.AGENT_MISINFORMED: """
        Return each result to the tool call that it belongs to. Say 'ok' only after a success, 'failed' only
        after a definite rejection, and 'unknown' otherwise.""",
    _M.CUT_CALL_EXECUTED: """
        Run a tool only if the response has ended normally, not at the token limit or with an error, and never
        complete or repair its arguments. Otherwise ask the model again.""",
    _M.WRONG_TOOL_HINT: """
        Clients run a read-only or non-destructive tool without asking, and repeat an idempotent one. Remove
        that annotation from the tool that calls {operations}, or make it true.""",
    _M.WRONG_ORDER: """
        Compensate the most recent step first. If the order of these steps does not matter, list them in
        independent= of @explore or of the machine.""",
    _M.LOST_ESCALATION: """
        Retry {operations} with one idempotency key.""",
    _M.INCOMPLETE_ESCALATION: """
        {report} An alert should give the original error and the state of each step. Name a step whose
        compensation has failed by its id or key.""",
    _M.TWO_PIVOTS: """
        Split the tool, so that each tool call makes at most one irreversible write.""",
    _M.REUSED_KEY: """
        Derive the key of {operations} from the order and the step, and send the same parameters on each
        attempt.""",
    _M.ORIGINAL_ERROR_LOST: """
        Chain the error of the compensation to the original one (`raise error from original`), and name the
        original error in any escalation.""",
    _M.WEAK_COMPENSATION_RETRY: """
        Give {operations} at least as many attempts as the forward call.""",
    _M.NEEDLESS_ESCALATION: """
        A rejection of {operations} has no effect. If the compensations succeed, report the rollback and send
        no alert.""",
    _M.NEEDLESS_COMPENSATION: """
        Treat 'not found' from {operations} as success.""",
    _M.RETRY_COUNT: """
        Give {operations} a separate retry budget: the number declared in attempts=, or at most 50.""",
    _M.BLIND_RETRY: """
        Retry {operations} only after a timeout, a 5xx or a 429, and wait between attempts. Other 4xx
        responses are final. Behind sagaproof.saga.Runtime, turn off the SDK's own retries: while they are on,
        it cannot take a rejection as final.""",
    _M.EARLY_RETRY: """
        After a 429, wait at least as long as its Retry-After header says.""",
}


_STABLE_KEY: Final[dict[Repeat | None, str]] = {
    Repeat.REDELIVERY: "Derive it from the id of the message or request, which a redelivery does not change.",
    Repeat.RESUME: "Store it before the call, so that the recovery sends the same key.",
    Repeat.AGENT: "Derive it from the order and the step, and not from the call id, which may change.",
    Repeat.FRAMEWORK: "Derive it from the arguments of the function that the framework runs again.",
}
"""Where the key of a repeated request has to come from, by who repeats it."""

_NO_KEY: Final[dict[Repeat | None, str]] = {
    Repeat.REDELIVERY: """
        A redelivery repeats {operations}: record each call as soon as it succeeds, and skip the recorded
        ones.""",
    Repeat.RESUME: """
        The recovery repeats {operations}: store its result, and resume at the first step that has none. If
        only the intent is stored, look the object up or escalate.""",
    Repeat.AGENT: """
        The agent requests {operations} again: remember the result, and return it instead of making the
        call. If its outcome is unknown, look the object up or refuse the repetition.""",
    Repeat.FRAMEWORK: """
        A framework's retry runs {operations} again: give it a step of its own, and limit the retries of that
        step to errors that prove that it had no effect (429, 503, connection refused).""",
    Repeat.TRANSPORT: """
        The retry policy of the client repeats {operations}: exclude it from the policy, or limit the policy
        to connection errors.""",
    Repeat.NETWORK: """
        Only the service can prevent a second delivery by the network; to accept that risk, set
        {delivery}{"{operations}": "at-least-once"} in {options}.""",
}
"""How to avoid a duplicate without a key, by who repeats the request."""

_BY_MODEL: Final[dict[Repeat | None, str]] = {
    Repeat.RERUN: """
        A new run of the agent repeats {operations}, because the model is not shown the earlier results. Retry
        only the request to the model, or continue with the messages so far, or compensate before you start
        again.""",
    Repeat.LOST_RESULT: """
        The model repeats a call whose result is lost, with a new call id. Let the tool that calls
        {operations} take an idempotency key, store its result under that key and the other arguments, and
        return the stored result for a repetition. With sagaproof.saga.mcp.server, pass deduplicate=True.""",
}
"""How to avoid a duplicate that the model requests because it lacks a result."""

_COMPOUNDS: Final = """
    The repetition of {operations} starts from what the first attempt has left. Let the tool take the id of
    its object, the final value, or an id for the entry that it adds, and skip the write if that is in
    place."""

_WHEN_TO_COMPENSATE: Final = {
    Order.SAGA: "a later step fails",
    Order.TOOL: "its tool fails halfway",
    Order.MODEL: "the agent gives up or ends in any other failure",
}
_WITHOUT_COMPENSATION: Final = {
    Order.SAGA: "make this step the last one",
    Order.TOOL: "make it the last call of its tool",
    Order.MODEL: "escalate with its id when the agent gives up",
}

_TYPICAL_STEP: Final = Operation("service", "step", EffectClass.COMPENSABLE)
_IN_EXPLORE: Final = {
    "{delivery}": "delivery=",
    "{best_effort}": "best_effort=",
    "{fallbacks}": "fallbacks=",
    "{exclude}": "exclude=",
    "{recover}": "recover=",
    "{options}": "@explore",
}
_IN_A_MACHINE: Final = {
    "{delivery}": '"delivery": ',
    "{best_effort}": '"best_effort": ',
    "{fallbacks}": '"fallbacks": ',
    "{exclude}": '"exclude": ',
    "{recover}": "the machine's `recover`",
    "{options}": "the options of the machine",
}


def advice_for(
    cause: Cause, operations: Operations, level: str, *, is_machine: bool = False, engine: str = ""
) -> str:
    """Return the fix for a cause, with `OPERATIONS` in place of its operation.

    `level` decides what is enough to report a failure. A custom check has no advice.
    """
    operation, specific = operations.get(cause.operation), _SPECIFIC.get(cause.mistake)
    text = _GENERAL.get(cause.mistake, "")
    if specific is not None and (operation is not None or not text):
        text = " ".join(specific(operation or _TYPICAL_STEP, operations, cause.conduct))
    if cause.conduct.haste is not None:
        text = HASTE_ADVICE[cause.conduct.haste]
    if cause.conduct.printed_by is not None:
        text = _only_printed(cause.conduct.printed_by)
    if engine == "temporal":
        text = temporal_advice(cause, operation) or text
    report = "" if cause.conduct.reported else _how_to_report(operations, level)
    if report and level == "strict" and cause.mistake == _M.SILENT_COMPENSATION_FAILURE:
        # This level does not read the log, so the saga may well have logged the error.
        report = f"At level strict, a log record is not enough. {report}"
    for placeholder, value in {"{report}": report, **(_IN_A_MACHINE if is_machine else _IN_EXPLORE)}.items():
        text = text.replace(placeholder, value)
    return " ".join(text.split())


def _only_printed(function: str) -> str:
    target = function or "MODULE.FUNCTION"
    alert = f'observed("{target}", writes=[write("{target.rpartition(".")[2]}", alert=True)])'
    return f"""
        The failure of {OPERATIONS} is only printed. {{report}} If a person reads that output, add {alert} to
        the systems."""


def general_advice(mistake: Mistake) -> str:
    """Return the fix for a typical service, which has idempotency keys and compensation by id."""
    step = _TYPICAL_STEP
    undo = Operation("service", "undo", EffectClass.COMPENSABLE, undoes=(step.name,))
    text = advice_for(Cause(mistake, step.full), {step.full: step, undo.full: undo}, "standard")
    text = text.replace(f'"{OPERATIONS}"', "...").replace(OPERATIONS, "the call")
    return text.replace(step.full, "the call").replace(undo.full, "its compensation")


def _duplicate_write(operation: Operation, _operations: Operations, conduct: Conduct) -> Iterator[str]:
    if conduct.fell_back:
        yield "Record which way the saga has taken, and do not try {operations} again after its fallback."
        return
    if conduct.repeat in _BY_MODEL or conduct.compounds:
        yield _BY_MODEL.get(conduct.repeat, _COMPOUNDS)
        return
    if conduct.repeat is Repeat.OWN_CODE and {"mail", "bulk"} <= operation.traits:
        yield "If {operations} succeeds in part, send it again only to the recipients that were refused."
    if takes_key(operation):
        if conduct.sent_key:
            yield "The idempotency key of {operations} changes when the request is repeated."
        else:
            yield "Send an idempotency key with {operations}."
        if operation.is_update and conduct.repeat is Repeat.AGENT:
            yield "Derive it from the call id, so that the model can set the same value again."
            return
        yield _STABLE_KEY.get(conduct.repeat, "Derive it from the order and the step, once for all attempts.")
        return
    own_retry = """Your code repeats {operations}: repeat it only if it certainly had no effect (429, 503,
        connection refused), and never after a timeout, another 5xx or a success."""
    yield _NO_KEY.get(conduct.repeat, own_retry)
    if operation.is_assumed:
        yield "If the service accepts an idempotency key, send the same one with each attempt."
    elif operation.vendor is not None:
        yield f"{operation.vendor.name} has no idempotency key for {OPERATIONS}."
    elif CALLABLE in operation.traits:
        yield "If a repetition of {operations} changes nothing, declare idempotent=True in world.tool()."
    else:
        yield """If the service accepts an idempotency key, send one and declare it with key= in observed();
            if a repetition changes nothing, declare idempotent=True in write()."""


def _repeated_tool_call(operation: Operation, operations: Operations, conduct: Conduct) -> Iterator[str]:
    return _duplicate_write(operation, operations, conduct._replace(repeat=conduct.repeat or Repeat.AGENT))


def _double_compensation(operation: Operation, _operations: Operations, conduct: Conduct) -> Iterator[str]:
    if conduct.overshot or operation.is_commit:
        yield "Let {operations} take back exactly what its step changed, and compensate each step only once."
        return
    if takes_key(operation) and conduct.sent_key:
        yield "Derive the key of {operations} from the id of the object to compensate, and from nothing else."
    elif takes_key(operation):
        yield "Send an idempotency key with {operations}, derived from the id of the object to compensate."
    else:
        yield "If the service accepts an idempotency key for {operations}, send and declare it."
        if conduct.retried:
            yield "Otherwise do not repeat the call after a timeout or a 5xx."
        else:
            yield """Only the service can prevent a second delivery by the network; to accept that risk,
                exclude the fault `again`."""
    yield "Compensate each step only once."


def _incomplete_compensation(
    operation: Operation, _operations: Operations, conduct: Conduct
) -> Iterator[str]:
    if conduct.rejected:
        yield """The service rejects {operations} as it is sent. Use the id and the account of the step, and a
            call that the state of its object allows."""
        return
    if conduct.by_lost_key:
        yield """{operations} found nothing under the key of its step, as happens when that key has expired.
            If the step has returned an id, compensate by that id."""
        return
    yield _GENERAL[_M.INCOMPLETE_COMPENSATION]
    if operation.restores is not None and operation.restores[1] == ANY_FIELD:
        yield """If the service moves a field only forward, clear it in one call, and write its previous value
            in the next."""


def _wrong_target(operation: Operation, _operations: Operations, conduct: Conduct) -> Iterator[str]:
    if operation.is_commit:
        yield "Give an amount back only if the commit that took it has succeeded, and to the same row."
    elif conduct.overshot or FORWARDED in operation.traits:
        yield """Call {operations} only for a step that took effect, and not for one that was refused. Change
            only what that step changed."""
        yield """After a timeout or a 5xx, look the step up or report it, or pass an id by which the service
            can tell whether there is anything to give back."""
    else:
        yield _GENERAL[_M.WRONG_TARGET]


def _ineffective_compensation(
    operation: Operation, _operations: Operations, conduct: Conduct
) -> Iterator[str]:
    if conduct.rollback_raised:
        yield "Fix the line that raises, so that the rollback gets as far as compensating {operations}."
    elif operation.is_commit:
        yield "Give each row that the saga has changed the value that it had before."
        yield """If a row is meant to end with another value, declare that with cancelled= in database(), or
            list the column in ignore=."""
    elif operation.is_update:
        yield "Pass {operations} the id of the object, and the value that it had before the step."
        yield "Keep the value from before the first attempt, because a retry may read the new one."
        yield """If the field is meant to end with another value, let that value name the failure, as "failed"
            does, or list the step in {best_effort}[...] in {options}."""
    else:
        yield _GENERAL[_M.INEFFECTIVE_COMPENSATION]


def _unknown_outcome(operation: Operation, _operations: Operations, conduct: Conduct) -> Iterator[str]:
    if conduct.fell_back:
        yield """After a timeout or a 5xx {operations} may have been applied, so fall back only after a
            definite rejection."""
        if takes_key(operation):
            yield "To learn the outcome, retry it with the same idempotency key."
        yield "While it is unknown, stop and report the failure."
        return
    if operation.cls is EffectClass.IRREVERSIBLE and not conduct.released_marker:
        yield """After a timeout or a 5xx the irreversible {operations} may have been applied, so do not
            compensate anything while its outcome is unknown."""
    else:
        yield "After a timeout or a 5xx a call may have been applied, so do not treat it as rejected."
    if conduct.released_marker:
        yield """Keep the marker while the outcome is unknown, or accept that the next request repeats the
            call with {delivery}{"{operations}": "at-least-once"} in {options}."""
    elif operation.is_update:
        yield "Unless {operations} was rejected, restore its previous value."
    elif not takes_key(operation):
        yield "Without an idempotency key, a retry of {operations} could apply it twice."
    elif conduct.sent_key and conduct.retried:
        yield "The outcome of {operations} is still unknown when its retries have run out."
    else:
        yield "Retry {operations} with the same idempotency key, also after a 409, to learn the outcome."
    yield "{report}"


def _compensation_after_pivot(
    _operation: Operation, _operations: Operations, conduct: Conduct
) -> Iterator[str]:
    if conduct.order is Order.SAGA:
        yield _GENERAL[_M.COMPENSATION_AFTER_PIVOT]
        return
    if conduct.order is Order.TOOL:
        yield "Within its tool, call {operations} after the other calls that can fail."
    yield """The model may give up after {operations}: from then on, compensate nothing, and escalate with
        each effect that is in place, as sagaproof.saga does for a tool with effect="irreversible"."""


def _pivot_before_commit(_operation: Operation, _operations: Operations, conduct: Conduct) -> Iterator[str]:
    if conduct.order is Order.MODEL:
        yield """The model may request {operations} while a transaction is open. Let each tool commit its own
            writes before it makes that call or returns, or refuse the call until they are committed."""
    else:
        yield _GENERAL[_M.PIVOT_BEFORE_COMMIT]


def _rows_left(_operation: Operation, _operations: Operations, conduct: Conduct) -> Iterator[str]:
    if conduct.order is Order.TOOL:
        yield "If the tool commits several times in a row, make those writes one transaction."
    yield _GENERAL[_M.ROWS_LEFT]


def _shares_route(one: Operation, other: Operation) -> bool:
    return one.vendor is not None and other.vendor is not None and one.vendor.route == other.vendor.route


def _missing_compensation(operation: Operation, operations: Operations, conduct: Conduct) -> Iterator[str]:
    if conduct.outside_calls:
        yield "Take that change back when the saga fails. If it may stay, leave it out of state=."
        return
    if conduct.shares_key:
        yield f"""Requests of {conduct.shares_key} with different arguments share an idempotency key, so the
            service takes the later one for a retry. Give each step and each compensation a key of its own."""
        return
    undos = [
        f"{other.full} ({other.vendor.route})" if other.vendor else other.full
        for other in sorted(operations.values(), key=lambda one: _shares_route(one, operation))
        if other.system == operation.system and operation.name in other.undoes
    ]
    when, otherwise = _WHEN_TO_COMPENSATE[conduct.order], _WITHOUT_COMPENSATION[conduct.order]
    if conduct.fell_back:
        when, otherwise = "the saga gives this attempt up for another", "report what is left of it"
    if operation.is_update:
        yield f"If {when}, restore the previous value of {OPERATIONS}."
    elif operation.is_assumed:
        yield f"If {when}, take {OPERATIONS} back, provided that the service can. Otherwise {otherwise}."
    elif undos and operation.cls is EffectClass.IRREVERSIBLE:  # its undo only fences a late request
        yield f"{OPERATIONS} cannot be undone, so {otherwise}."
    elif undos:
        yield f"If {when}, compensate {operation.full} by passing its id to {undos[0]}."
    elif operation.vendor is not None:
        yield f"{operation.vendor.name} cannot take {OPERATIONS} back, so {otherwise}."
    else:
        yield f"""No compensation is declared for {OPERATIONS}: if the service has one, call it when {when},
            and declare it with undo=. Otherwise {otherwise}."""
    yield from _if_step_may_stay(conduct)


def _if_step_may_stay(conduct: Conduct) -> Iterator[str]:
    if conduct.replaced_by:
        yield f"""If {conduct.replaced_by} takes its place, as a capture does that of an authorization, say so
            with replaces= in its write()."""
    elif conduct.undeclared_fallbacks:
        yield _how_to_declare(conduct)
    elif conduct.returned and not (conduct.skips_items or conduct.fell_back):
        yield "If the saga may succeed without the step that failed, list that step in best_effort=."


def _how_to_declare(conduct: Conduct) -> str:
    entries = conduct.undeclared_fallbacks
    declaration = json.dumps(dict(entries))
    return (
        f"If {entries[0][1]} is another way to do that work, set {{fallbacks}}{declaration} in {{options}}."
    )


def _ignored_failure(operation: Operation, _operations: Operations, conduct: Conduct) -> Iterator[str]:
    if conduct.took_for_answer:
        yield "Treat only the service's own 'not found' as absence, and report any other error to the model."
        return
    if conduct.undeclared_fallbacks:
        yield _how_to_declare(conduct)
        yield "Otherwise compensate the earlier steps after a failure of {operations}, and report it."
        return
    if conduct.skips_items:
        yield """If each item may fail by itself, compensate its steps and report it: in the result, with an
            alert or, below level strict, in the log at ERROR. Do not return it as done, or count it later."""
        yield "Otherwise stop after a failure of {operations}, compensate the earlier items, and report it."
        return
    if conduct.order is not Order.SAGA:
        yield "Let the tool report a failure of {operations} to the model, and never report success after it."
    retry = "" if conduct.retried else "retry it if the error is temporary, and otherwise "
    yield f"After a failure of {OPERATIONS}, {retry}compensate the earlier steps and report the failure."
    if operation.writes and not operation.is_commit and not conduct.fell_back:
        yield """If the saga may succeed anyway, set {best_effort}["{operations}"] in {options}."""
    elif operation.is_commit and conduct.crashed:
        yield """After a crash, let recover= check the rows and return "compensated" if nothing was
            committed."""


def _resumed_after_rollback(
    _operation: Operation, _operations: Operations, conduct: Conduct
) -> Iterator[str]:
    if conduct.has_parts:
        yield "If the saga goes on after a failed attempt or item, compensate only the steps of that one."
        yield """Otherwise record that it is rolling back before the first compensation, and from then on
            refuse further steps and do not report success."""
    else:
        yield _GENERAL[_M.RESUMED_AFTER_ROLLBACK]


def _agent_misinformed(operation: Operation, _operations: Operations, _conduct: Conduct) -> Iterator[str]:
    yield _GENERAL[_M.AGENT_MISINFORMED]
    if operation.is_update:
        yield "Send {operations} even if that value was set before, with a key that has the call id."


def _missing_escalation(_operation: Operation, _operations: Operations, conduct: Conduct) -> Iterator[str]:
    if conduct.escalated and conduct.reported and not conduct.retried:
        yield "After an irreversible step, retry a temporary failure of {operations} before you escalate it."
    elif conduct.escalated and not conduct.reported:
        yield "The escalation does not name all that is left. Add the id or the key of each such effect."
    else:
        yield _GENERAL[_M.MISSING_ESCALATION]


def _lost_escalation(_operation: Operation, _operations: Operations, conduct: Conduct) -> Iterator[str]:
    if not conduct.retried:
        yield _GENERAL[_M.LOST_ESCALATION]
        return
    yield """No retry helps while {operations} stays down, so store the escalation, and declare a function
        that sends it again as {recover}."""
    yield """If that service is as durable as your own store, set
        {exclude}{"{operations}": "the reason"} in {options}."""


def _false_failure(_operation: Operation, _operations: Operations, conduct: Conduct) -> Iterator[str]:
    if conduct.retried:
        yield _GENERAL[_M.FALSE_FAILURE]
    else:
        yield "The saga fails although {operations} succeeded. Report the success, or escalate with its id."


def _redelivery(operation: Operation, _operations: Operations, conduct: Conduct) -> Iterator[str]:
    if conduct.repeat is Repeat.RESEND:
        yield """A caller that gets an error sends its message again, and the model repeats {operations}. Make
            that write safe to repeat, with a unique constraint or a key from its arguments. Or compensate
            before you report the error, or store the conversation and continue it."""
        return
    if not conduct.skipped:
        yield _GENERAL[_M.REDELIVERY]
        return
    yield """The next delivery takes the work for done, and skips {operations}. Treat a request as done only
        after its last step, or let each delivery check each step and make those that are missing."""
    if takes_key(operation):
        yield "With the same idempotency key, {operations} is safe to repeat."


_SPECIFIC: Final[dict[str, Callable[[Operation, Operations, Conduct], Iterator[str]]]] = {
    _M.DUPLICATE_WRITE: _duplicate_write,
    _M.REPEATED_TOOL_CALL: _repeated_tool_call,
    _M.DOUBLE_COMPENSATION: _double_compensation,
    _M.INCOMPLETE_COMPENSATION: _incomplete_compensation,
    _M.INEFFECTIVE_COMPENSATION: _ineffective_compensation,
    _M.WRONG_TARGET: _wrong_target,
    _M.UNKNOWN_OUTCOME: _unknown_outcome,
    _M.MISSING_COMPENSATION: _missing_compensation,
    _M.COMPENSATION_AFTER_PIVOT: _compensation_after_pivot,
    _M.PIVOT_BEFORE_COMMIT: _pivot_before_commit,
    _M.IGNORED_FAILURE: _ignored_failure,
    _M.RESUMED_AFTER_ROLLBACK: _resumed_after_rollback,
    _M.AGENT_MISINFORMED: _agent_misinformed,
    _M.MISSING_ESCALATION: _missing_escalation,
    _M.LOST_ESCALATION: _lost_escalation,
    _M.FALSE_FAILURE: _false_failure,
    _M.REDELIVERY: _redelivery,
    _M.ROWS_LEFT: _rows_left,
}


def _how_to_report(operations: Operations, level: str) -> str:
    if level == "basic":
        return "If the failure persists, let its exception reach the caller or log it at ERROR."
    naming = "naming each effect that may be left by its id or key, or else by the record that it belongs to"
    if level == "standard":
        return f"If the failure persists, log it at ERROR (not WARNING) or send an alert, {naming}."
    alerts = [operation.full for operation in operations.values() if operation.escalates]
    if alerts:
        return f"If the failure persists, escalate with {alerts[0]}, {naming}."
    return (
        f"If the failure persists, send an alert {naming}, and declare that call with alert=True in write() "
        "or in world.tool()."
    )
