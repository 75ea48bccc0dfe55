"""The currencies that Stripe supports, and its limits and rounding of amounts."""

from decimal import ROUND_HALF_UP, Decimal
from typing import Final

from sagaproof import Refusal
from sagaproof_fakes.billing import _state
from sagaproof_fakes.billing.dialects.stripe._schema import invalid

_CODES: Final = (
    "aed afn all amd ang aoa ars aud awg azn bam bbd bdt bgn bhd bif bmd bnd bob brl bsd btn bwp byn bzd "
    "cad cdf chf clp cny cop crc cve czk djf dkk dop dzd eek egp etb eur fjd fkp gbp gel ghs gip gmd gnf "
    "gtq gyd hkd hnl hrk htg huf idr ils inr isk jmd jod jpy kes kgs khr kmf krw kwd kyd kzt lak lbp lkr "
    "lrd lsl ltl lvl mad mdl mga mkd mmk mnt mop mro mur mvr mwk mxn myr mzn nad ngn nio nok npr nzd omr "
    "pab pen pgk php pkr pln pyg qar ron rsd rub rwf sar sbd scr sek sgd shp sle sll sos srd std svc szl "
    "thb tjs tnd top try ttd twd tzs uah ugx usd uyu uzs vef vnd vuv wst xaf xcd xcg xof xpf yer zar zmw "
)
_CURRENCIES: Final = frozenset(_CODES.split())
_MINIMUMS: Final = {
    **dict.fromkeys(("aed", "myr", "pln", "ron"), 200),
    **dict.fromkeys(("nok", "sek"), 300),
    **dict.fromkeys(("mxn", "thb"), 1000),
    "bgn": 100,
    "czk": 1500,
    "dkk": 250,
    "gbp": 30,
    "hkd": 400,
    "huf": 17_500,
}
_USUAL_MINIMUM: Final = 50
_MAXIMUM: Final = 99_999_999


def supported(currency: str) -> str:
    """Return a currency in lower case, or reject it."""
    if currency.lower() not in _CURRENCIES:
        raise invalid(f"Invalid value: currency is {currency!r}, which Stripe does not support.")
    return currency.lower()


def minimum(currency: str) -> int:
    """Return the smallest charge of an account that is paid out in this currency."""
    return _MINIMUMS.get(currency, _USUAL_MINIMUM)


def chargeable(amount: int, currency: str) -> int:
    """Return an amount that a card can be charged, or reject it."""
    if _state.positive(amount, "amount") < minimum(currency):
        raise Refusal(400, "amount_too_small", f"Amount must be at least {minimum(currency)} in {currency}.")
    if amount > _MAXIMUM:
        raise Refusal(400, "amount_too_large", f"Amount must be no more than {_MAXIMUM}.")
    return amount


def times(amount: float | str, factor: float) -> int:
    """Multiply an amount, and round the result to the nearest minor unit."""
    return int((Decimal(str(amount)) * Decimal(str(factor))).to_integral_value(ROUND_HALF_UP))
