"""Decide which records a test accepts, and which of those deserve a warning."""

from collections.abc import Iterable
from typing import Final, Literal, NamedTuple

from sagaproof._checks.fate.record import Fate, Fates, Marker, Reason, Repeat, State, Visibility
from sagaproof._model.redacted_names import is_named_by

Kind = Literal[
    "unknown-outcome",
    "failed-compensation",
    "unfinished",
    "unrecorded",
    "duplicate",
    "interrupted",
    "lost-result",
    "other-value",
]

_LEAST: Final[dict[Reason | None, Visibility]] = {
    Reason.NEVER_TRIED: Visibility.ESCALATED,
    Reason.UNDO_INCOMPLETE: Visibility.ESCALATED,
    Reason.UNDO_INEFFECTIVE: Visibility.ESCALATED,
    Reason.UNDO_EXCESSIVE: Visibility.ESCALATED,
    Reason.UNDO_MISDIRECTED: Visibility.ESCALATED,
    Reason.RESTORED_TOO_EARLY: Visibility.ESCALATED,
    Reason.OVERWROTE: Visibility.ESCALATED,
    Reason.NOTHING_FAILED: Visibility.ESCALATED,
    Reason.AFTER_THE_END: Visibility.ESCALATED,
    Reason.ROLLBACK_STOPPED: Visibility.NAMED,
}
"""The reasons that are the saga's own doing need more than a level asks for: reporting is no fix for them."""

_KINDS: Final[dict[Reason | None, Kind]] = {
    Reason.UNDO_FAILED: "failed-compensation",
    Reason.ROLLBACK_STOPPED: "failed-compensation",
    Reason.ARRIVED_LATE: "unknown-outcome",
    Reason.OUTCOME_UNKNOWN: "unknown-outcome",
    Reason.LOST_IN_CRASH: "unknown-outcome",
    Reason.NO_WAY_BACK: "unfinished",
    Reason.UNRECORDED: "unrecorded",
    Reason.INTERRUPTED: "interrupted",
}
_FOLLOW_UP: Final = "; this is reported, but someone must follow up"
_TEXTS: Final[dict[Kind, str]] = {
    "unknown-outcome": "{} may have taken effect although it failed" + _FOLLOW_UP,
    "failed-compensation": "the compensation {} can fail and leave its effect in place" + _FOLLOW_UP,
    "unfinished": "{} can fail and leave a step that cannot be compensated" + _FOLLOW_UP,
    "unrecorded": "{} can fail after a step; a committed row identifies it, but someone must follow up",
    "duplicate": "{} can be applied twice, because the client library retries it by default",
    "interrupted": "{} stays in place if the agent is interrupted after it" + _FOLLOW_UP,
    "lost-result": "{} is applied twice if the result of its tool is lost; give the tool an idempotency key",
    "other-value": "after a failure, {} leaves a field marked as failed or false, and not as it was",
}


def needs_only_a_report(fate: Fate) -> bool:
    """Return whether an effect remains for a reason that the saga could not help."""
    return fate.reason not in {*_LEAST, Reason.FELL_BACK}


class Caveat(NamedTuple):
    """The warning of one run: an accepted failure of `operation` that leaves work for a person."""

    kind: Kind
    operation: str

    @property
    def text(self) -> str:
        """The warning as a sentence."""
        return _TEXTS[self.kind].format(self.operation)


class Escalated(Caveat):
    """A warning about effects that an escalation names. It equals the same warning without one."""

    __slots__ = ()


class Suspicion(Caveat):
    """A violation that rests on a guess about how a mock fails, and so is only a warning."""

    __slots__ = ()

    @property
    def text(self) -> str:
        """The warning as a sentence."""
        return (
            f"a failure of {self.operation} is mishandled with some of the errors that its mock may stand for"
        )

    def __eq__(self, other: object) -> bool:
        """It does not replace another warning about its operation."""
        return isinstance(other, Suspicion) and super().__eq__(other)

    def __hash__(self) -> int:
        return hash(self.operation)


class Policy(NamedTuple):
    """The terms of a test: the `least` visibility of its level, and the guarantees of `delivery=`."""

    least: Visibility = Visibility.ESCALATED
    delivery: tuple[tuple[str, str], ...] = ()

    @property
    def is_strict(self) -> bool:
        """Whether only an escalation counts as a report."""
        return self.least is Visibility.ESCALATED

    def accepts(self, fate: Fate) -> bool:
        """Return whether an effect may stay as it is."""
        if fate.reason is Reason.FELL_BACK:
            return self.tolerates(fate)  # no report makes up for doing the work twice
        needed = max(self.least, _LEAST.get(fate.reason, Visibility.SILENT))
        return fate.visibility >= needed or self.tolerates(fate)

    def refused(self, fates: Iterable[Fate]) -> list[Fate]:
        """Return the records that are not accepted."""
        return [fate for fate in fates if not self.accepts(fate)]

    def tolerates(self, fate: Fate) -> bool:
        """Return whether a duplicate, a loss or a value is accepted although it was not reported."""
        if fate.reason is Reason.HARMLESS_VALUE:
            return True
        return self._repeat_warning(fate) is not None or self._is_declared_risk(fate)

    def _repeat_warning(self, fate: Fate) -> Kind | None:
        """Return the warning for a duplicate that is not the doing of the user's code."""
        if fate.repeat is Repeat.SDK:
            return "duplicate"
        # Like a duplicate by the network, this takes a key to prevent, which basic does not ask for.
        is_unrecognizable = fate.repeat is Repeat.LOST_RESULT and fate.is_forced
        if is_unrecognizable and self.least is Visibility.RAISED and not self._is_declared_risk(fate):
            return "lost-result"
        return None

    def _is_declared_risk(self, fate: Fate) -> bool:
        if not fate.is_forced:
            return False  # `delivery=` chooses between two risks, and does not excuse an avoidable one
        guarantee = self._guarantee(fate.effect.full)
        if fate.state is State.MISSING:
            return guarantee == "at-most-once"
        return guarantee == "at-least-once"

    def may_release(self, fate: Fate, pivot: str) -> bool:
        """Return whether an effect may be compensated while the outcome of the operation `pivot` is unknown.

        Releasing a marker leaves what a saga without one leaves: a call that may have been applied, and that
        the next request repeats. That call has its own record, which has to be accepted too.
        """
        if fate.marker is None:
            return False
        guarantee = self._guarantee(pivot)
        if guarantee is not None:
            return guarantee == "at-least-once"
        return fate.marker is Marker.EXPIRING and not self.is_strict

    def _guarantee(self, operation: str) -> str | None:
        for pattern, guarantee in self.delivery:
            if is_named_by(operation, pattern):
                return guarantee
        return None

    def may_deny(self, fate: Fate) -> bool:
        """Return whether a saga may report that nothing is left, because it cannot know of this effect."""
        # If the doubt is about another call, such as the pivot, the saga does know of this effect.
        is_own_call = fate.cause is not None and fate.cause.index == fate.effect.call
        is_unknown = is_own_call and _KINDS.get(fate.reason) == "unknown-outcome"
        return self.tolerates(fate) or (is_unknown and not self.is_strict and self.accepts(fate))

    def caveats(self, fates: Fates) -> tuple[Caveat, ...]:
        """Return the warnings for a run that violates no check."""
        caveats = []
        for fate in fates.applied:
            kind = self._repeat_warning(fate)
            if kind is not None:
                caveats.append(Caveat(kind, fate.effect.full))
            if fate.reason is Reason.HARMLESS_VALUE and fate.cause is not None:
                caveats.append(Caveat("other-value", fate.cause.operation.full))
        # At strict, whatever is accepted has been escalated, and needs no warning.
        if not self.is_strict:
            for fate in (*fates.left, *fates.traces, *fates.rows):
                is_reported = self.accepts(fate) and not self.tolerates(fate)
                if is_reported and fate.reason in _KINDS and fate.cause is not None:
                    warning = Escalated if fate.visibility is Visibility.ESCALATED else Caveat
                    caveats.append(warning(_KINDS[fate.reason], fate.cause.operation.full))
        # A failure can leave several effects, and is escalated only if all of them are.
        unescalated = {caveat: caveat for caveat in caveats if not isinstance(caveat, Escalated)}
        return tuple(unescalated.get(caveat, caveat) for caveat in dict.fromkeys(caveats))


STRICT: Final = Policy()
