"""Make up names, addresses and texts for the arguments of tools, with Faker.

They are only variations. The most plausible value of an argument, which probes use and towards which
examples shrink, does not depend on the version of Faker.
"""

from functools import cache
from typing import Final

lazy from faker import Faker

from sagaproof._words import is_free_text, is_recipient, words_of

_PEOPLE: Final = ("full", "customer", "contact", "guest", "passenger", "patient", "recipient")
_METHODS: Final = {
    **dict.fromkeys(("name", *(f"{who}_name" for who in _PEOPLE)), "name"),
    **dict.fromkeys(("first_name", "firstname", "given_name"), "first_name"),
    **dict.fromkeys(("last_name", "lastname", "family_name", "surname"), "last_name"),
    **dict.fromkeys(("address", "billing_address", "shipping_address", "delivery_address"), "address"),
    **dict.fromkeys(("street", "street_address"), "street_address"),
    "city": "city",
    "email_address": "safe_email",
}
"""Faker's method for each whole name. The last word does not decide: `file_name`, `ip_address`."""

_LOCALES: Final = ("en_US", "ja_JP")
"""Japanese fits neither ASCII nor Latin-1, the encodings of headers and of careless code."""

_PROVIDERS: Final = ("address", "internet", "lorem", "person")


def realistic_values(argument: str, json_format: str) -> tuple[str, ...]:
    """Return values for a string argument, or none if its name and format do not say what it holds."""
    words = words_of(argument) or [""]
    if json_format == "email" or words[-1] == "email" or is_recipient(argument):
        return _generated("safe_email")
    method = "sentence" if is_free_text(words[-1]) else _METHODS.get("_".join(words))
    return () if method is None or json_format else _generated(method)


@cache
def _generated(method: str) -> tuple[str, ...]:
    values = []
    for locale in _LOCALES[:1] if method == "safe_email" else _LOCALES:  # an email is ASCII in every locale
        faker = _faker(locale)
        faker.seed_instance(method)  # so that earlier requests make no difference
        values.append(getattr(faker, method)().replace("\n", ", "))
    return tuple(values)


@cache
def _faker(locale: str) -> Faker:
    return Faker(locale, providers=[f"faker.providers.{name}" for name in _PROVIDERS])
