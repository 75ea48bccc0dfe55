"""`one-key-per-intent`: all attempts of a call share one idempotency key, and no other call uses it."""

from sagaproof._checks.analysis.responses import response_text
from sagaproof._checks.analysis.wording import call_at, call_text, site_text
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.certainty import may_be_definite
from sagaproof._model.history import Arrival, Call, History
from sagaproof._model.timestamps import volatile_fields, without_volatile


class OneKeyPerIntent(Builtin):
    """Idempotency keys are used consistently.

    A retry of a call that may have been applied carries the same key. Requests with the same key have the
    same parameters. No two calls to one system share a key; an undo that refers to a key does not count as
    using it. After a definite rejection, a new key starts a new request. Reached when a call with a key was
    made more than once. Calls that never have a key are not checked.
    """

    slug = "one-key-per-intent"
    traits = Traits(
        "strict",
        Mistake.REUSED_KEY,
        "conduct",
        scope="saga",
        needs_journal=False,
        rank=17,
        best_effort="step",
        lost_record="never",
        is_risk=True,
    )

    def applies(self, _facts: Facts) -> bool:
        """Applies only to runs that retry a call with an idempotency key."""
        return False

    def judge(self, history: History) -> Verdict:
        """Check the keys of each call, then of all calls together."""
        reached = False
        owners: dict[tuple[str, str], Call] = {}
        for call in history.calls:
            if not call.operation.writes:
                continue
            if len(call.arrivals) > 1 and any(call.keys) and not history.is_usual_twice(call):
                reached = True
                verdict = _judge_attempts(history, call)
                if verdict is not None:
                    return verdict
            for arrival in call.arrivals:
                key = arrival.called.key
                if key is None:
                    continue
                owner = owners.setdefault((call.operation.system, key), call)
                if owner is not call:
                    return _shared(owner, call, key)
        return HELD if reached else NOT_REACHED


def _is_set_anew(history: History, call: Call, before: Arrival, again: Arrival) -> bool:
    """Return whether another tool call sets a value. The old key could replay a response and set nothing."""
    is_requested = any(before.position < asked < again.position for asked in history.asked_at)
    return is_requested and call.operation.is_update


def _judge_attempts(history: History, call: Call) -> Verdict | None:
    seen: dict[str, object] = {}
    volatile = volatile_fields(history.tables.values(), call.operation.system)
    for number, arrival in enumerate(call.arrivals):
        key = arrival.called.key
        if number:
            before = call.arrivals[number - 1]
            was_definite = before.told is not None and may_be_definite(before.told)
            if key == before.called.key or was_definite or _is_set_anew(history, call, before, arrival):
                pass
            elif not _is_shut(history, call.operation.system, before.called.key, arrival.position):
                return _changed(call, before, key)
        args = without_volatile(arrival.called.args, volatile)
        if key is not None and seen.setdefault(key, args) != args:
            return violated(
                f"key {key!r} was reused for {call_text(call)} with different parameters",
                because=f"attempt {number + 1}{site_text(arrival.called)} differs from the first attempt "
                "with that key",
                calls=[call.index],
            )
    return None


def _is_shut(history: History, system: str, key: str | None, at: int) -> bool:
    """Whether the call with this key was undone or fenced, so that it can no longer take effect."""
    return key is not None and any(
        undo.first.args.get("by_key") == key
        and undo.operation.system == system
        and undo.ok
        and 0 <= undo.answered < at
        for undo in history.calls
    )


def _changed(call: Call, before: Arrival, key: str | None) -> Verdict:
    instead = f"{_key_text(key)} instead of {_key_text(before.called.key)}"
    return violated(
        f"{call_text(call)} was retried with {instead}",
        because=f"the previous attempt{site_text(before.called)} got {response_text(before.told)} "
        "and may have been applied",
        calls=[call.index],
    )


def _shared(owner: Call, other: Call, key: str) -> Verdict:
    return violated(
        f"key {key!r} was used for two different calls, {call_text(owner)} and {call_text(other)}",
        because=f"{call_at(other)} reuses the key of {call_at(owner)}",
        calls=[other.index, owner.index],
    )


def _key_text(key: str | None) -> str:
    return "no key" if key is None else f"key {key!r}"
