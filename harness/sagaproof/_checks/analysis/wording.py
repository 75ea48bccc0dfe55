"""Format effects, calls, amounts and outcomes for findings."""

from functools import lru_cache
from pathlib import PurePath
from typing import Final

from sagaproof._model.claim import Claim, Ending
from sagaproof._model.effect import Effect
from sagaproof._model.event import Called, Finished
from sagaproof._model.history import Call, History
from sagaproof._model.mentions import mentions, words_of

_DIGITS: Final = {
    **dict.fromkeys(("CLP", "ISK", "JPY", "KRW", "PYG", "UGX", "VND", "XAF", "XOF"), 0),
    **dict.fromkeys(("BHD", "IQD", "JOD", "KWD", "LYD", "OMR", "TND"), 3),
}
"""Digits after the point by ISO 4217, where they are not two."""


def amount_text(effect: Effect) -> str:
    """`2500.00 usd`; without a known currency the bare number of minor units; empty if there is no amount."""
    if effect.amount is None:
        return ""
    currency = _currency(effect)
    if currency is None or effect.out_of is not None:  # the unit of an observed service is unknown
        return str(effect.amount)
    digits = _DIGITS.get(currency.upper(), 2)
    whole, rest = divmod(abs(effect.amount), 10**digits)
    point = f".{rest:0{digits}d}" if digits else ""
    return f"{'-' if effect.amount < 0 else ''}{whole}{point} {currency}"


def _currency(effect: Effect) -> str | None:
    rows = [effect.args, *(c.after for c in effect.changes), *(c.before for c in effect.changes)]
    named = (row.get("currency") for row in rows if row is not None)
    return next((str(c) for c in named if isinstance(c, str) and c), None)


def effect_text(effect: Effect) -> str:
    """An effect by operation, object and amount: `billing.issue_credit cr_1 (2500.00 usd)`."""
    ref = f" {effect.ref}" if effect.ref else ""
    return f"{effect.full}{ref}{_amount_text(effect)}"


def intent_text(effect: Effect, history: History) -> str:
    """The same for an effect of another run: an object that only that run made is left unnamed."""
    return _amount_text(effect, effect.full) if effect.ref in history.created else effect_text(effect)


def call_text(call: Call) -> str:
    """A logical call by its point: `billing.reverse_credit.1`."""
    first = call.first.point
    return f"{first.operation}.{first.n}"


def call_at(call: Call) -> str:
    """A logical call and where it was first made: `mail.send.1 (called from support.py:88)`."""
    return f"{call_text(call)}{site_text(call.first)}"


def compensation_text(undo: Call, effect: Effect) -> str:
    """Format as `compensated <effect>`, or as `tried to compensate <effect>` if the undo had no effect."""
    return f"{'compensated' if undo.effects else 'tried to compensate'} {effect_text(effect)}"


def accepted_text(history: History, effect: Effect) -> str:
    """Say which text names an effect in an escalation, following `History.is_escalated`."""
    logged = words_of([(record.text, record.args) for record in history.logs])
    if name := next((name for name in (effect.ref, effect.key) if mentions(logged, name)), None):
        return f"the log mentions {name!r}, which is enough only if it could not be compensated"
    key = history.sent_key(effect)
    if (effect.ref or key) and history.known_since(history.calls[effect.call]) >= 0:
        return any_of_text(effect.ref, key)
    return any_of_text(key, effect.ref, effect.operation)


def any_of_text(*names: str | None) -> str:
    """Format as `no escalation mentions 'cr_1' or '9104-credit'`."""
    accepted = " or ".join(repr(name) for name in dict.fromkeys(names) if name)
    return f"no escalation mentions {accepted}"


def times_text(count: int) -> str:
    """A number of attempts: `1 attempt`, `4 attempts`."""
    return f"{count} attempt{'' if count == 1 else 's'}"


def site_text(called: Called) -> str:
    """Format a call site as ` (called from support.py:88)`, or return an empty string if it is unknown."""
    return f" (called from {_short(called.site)})" if called.site else ""


@lru_cache(maxsize=1024)
def _short(site: str) -> str:
    return " < ".join(PurePath(place).name for place in site.split(" < "))


def reported(history: History) -> str:
    """Describe the reported outcome, as the start of a sentence."""
    if history.is_interleaved and history.ending.how == "returned":
        finished = sorted(history.of(Finished), key=lambda event: event.saga)
        return " and ".join(f"saga {event.saga} {_outcome_text(event.ending)}" for event in finished)
    return _outcome_text(history.ending)


def _outcome_text(ending: Ending) -> str:
    if ending.claim is None:
        return "the saga did not finish"
    if ending.is_implied:
        return "logged the failure and returned" if ending.claim is Claim.RAISED else "returned normally"
    if ending.claim is Claim.RAISED:
        return f"raised {ending.errors[0].type}" if ending.errors else "reported a failure"
    return f"reported '{ending.claim}'"


def _amount_text(effect: Effect, before: str = "") -> str:
    amount = amount_text(effect)
    return f"{before} ({amount})" if amount else before
