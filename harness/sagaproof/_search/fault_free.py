"""Validate the fault-free run: it must be deterministic and should complete."""

from sagaproof._checks.analysis.responses import response_text
from sagaproof._model.claim import Claim
from sagaproof._model.event import Finished, GaveUp, ToolRequested
from sagaproof._model.history import History
from sagaproof._model.script import Script, calls_of
from sagaproof._model.stable_values import alike
from sagaproof.errors import NotDeterministic


def require_deterministic(first: History, second: History) -> None:
    """Raise `NotDeterministic`, naming the first event that differs or the run that was stopped."""
    hung = [one.ending.where for one in (first, second) if one.ending.how == "hung"]
    if len(hung) == 1:
        raise NotDeterministic(
            f"one of two fault-free runs was stopped: {hung[0]}",
            advice="Run it again. If the machine is busy or slow, move slow initialization to import time.",
        )
    for number, (one, other) in enumerate(zip(first.events, second.events, strict=False)):
        if not alike(one, other):
            raise _differ(f"at event {number}: {one} versus {other}")
    if len(first.events) != len(second.events):
        longer = max(first.events, second.events, key=len)
        extra = longer[min(len(first.events), len(second.events))]
        raise _differ(f": one continues with {extra}")


def describe_unsuccessful(history: History) -> str:
    """Explain why the fault-free run did not complete, or return an empty string.

    This is not a finding, since the saga may be meant to refuse. Usually, though, the setup is incomplete and
    the forward path is barely explored.
    """
    if history.claim is Claim.COMPLETED or history.script.give_up_after is not None:
        return ""
    outcome = "did not end" if history.claim is None else f"ended as {history.claim}"
    failed = _first_failure(history)
    why = f": {failed}" if failed else ""
    return f"without any fault the saga {outcome}{why}. Check the set-up of the test"


def describe_unplayed(history: History) -> str:
    """Name the first call of a script that its agent ended without, or return an empty string."""
    if history.claim is not Claim.COMPLETED or GaveUp in history.kinds:
        return ""
    script = history.script
    requested = (request.tool for request in history.of(ToolRequested))
    for turn in script.calls[: script.give_up_after]:
        for call in calls_of(turn):
            if call.tool not in requested:  # this skips any fallback calls before it
                return (
                    f"the agent ended before the call of {call.tool!r} in its script, because no further "
                    "request to the model offered that tool. Check its name, add the handoff that leads to "
                    "it, or shorten the script"
                )
    return ""


def describe_idle(script: Script, *, has_read: bool, has_mocks: bool) -> str:
    """Explain why nothing was tested in a run without calls. `has_read` says that it read a database."""
    caller = "the test" if script.opaque else f"script {script.name!r}"
    if has_read:
        return (
            f"{caller} reads the database but commits no change and calls no service, so it gets no faults. "
            "If it should write, check its arguments and the rows of the set-up; otherwise add a write"
        )
    advice = "Point the saga's clients at the hosts of the world, or wrap its tools with world.tool"
    if has_mocks:
        advice = "A mock or a fake may be responding in place of the client. Declare that with observed(...)"
    return f"{caller} made no call that was intercepted, so nothing was tested. {advice}"


def describe_exception(history: History) -> str:
    """Describe the exception of a fault-free run and its origin, or return an empty string."""
    ending, who = history.ending, "the test"
    first = next(history.of(Finished), None)
    if first is not None and ending.how != "raised":  # a later saga may be meant to fail
        ending, who = first.ending, f"saga {first.saga}"
    if ending.how != "raised" or not ending.errors:
        return ""
    if GaveUp in history.kinds and not history.residue:
        return ""  # the script asked for a rollback, and the exception reports it
    newest = ending.errors[0]
    where = f" ({ending.where})" if ending.where else ""
    text = next(iter(newest.text.splitlines()), "")
    failed = _first_failure(history)
    why = f", after {failed}" if failed else ""
    return f"without any fault {who} raised {newest.type}: {text}{where}{why}. Fix that first"


def _first_failure(history: History) -> str:
    """Describe the first failed call, or return an empty string."""
    failed = next((a.told for c in history.calls for a in c.arrivals if a.told and not a.told.ok), None)
    if failed is None:
        return ""
    return f"{failed.point} received {failed.status or response_text(failed)}{_error_message(failed.body)}"


def _error_message(body: object) -> str:
    error = body.get("error") if isinstance(body, dict) else None
    message = error.get("message") if isinstance(error, dict) else None
    return f", {str(message).removesuffix('.')}" if message else ""


def _differ(how: str) -> NotDeterministic:
    return NotDeterministic(
        f"two runs without a fault differ {how}",
        advice="Inject clock, ids and randomness, or seed them in the test body.",
    )
