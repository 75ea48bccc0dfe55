"""Made-up people for set-up that names nobody: the n-th is the same in every run."""

from functools import lru_cache
from typing import Final, NamedTuple

lazy from faker import Faker, config

from sagaproof.errors import UsageError, suggest

# Users' tests and stored scripts contain these names, and Faker's output changes between its versions.
_NAMES: Final = (
    *("Leah Le", "Sherry Fitzgerald", "Jordan Scott", "Angelica Armstrong", "Danny Larson"),
    *("Colton Cameron", "Sarah Garcia", "Jason Smith", "Cynthia Dominguez", "Whitney Murphy"),
    *("Tracy Perkins", "Mark Miller", "Julie Kelly", "Warren Washington", "Dan Acevedo"),
    *("Kaitlin Ortiz", "Joseph Kent", "Katherine Coleman", "Courtney Jackson", "Elizabeth Hebert"),
    *("Michael Waters", "Seth Sullivan", "Anthony Robinson", "Jessica Hansen", "Joshua Gray"),
)


class Person(NamedTuple):
    """A name with an address in a domain that is reserved for examples (RFC 2606)."""

    name: str
    email: str


@lru_cache(maxsize=4096)  # every run repeats the set-up
def person(number: int, locale: str | None = None) -> Person:
    """The person with this number. With a locale, Faker makes up the name."""
    if locale is not None:
        faker = _faker(locale)
        faker.seed_instance(f"person {number}")
        return Person(faker.name(), f"person.{number}@example.com")
    # Each pass through the list pairs the first and last names differently.
    passes, index = divmod(number, len(_NAMES))
    first = _NAMES[index].split()[0]
    last = _NAMES[(index + passes) % len(_NAMES)].split()[1]
    return Person(f"{first} {last}", f"{first}.{last}.{number}@example.com".lower())


@lru_cache
def _faker(locale: str) -> Faker:
    if locale not in config.AVAILABLE_LOCALES:
        raise UsageError(f"Faker has no locale {locale!r}", advice=suggest(locale, config.AVAILABLE_LOCALES))
    return Faker(locale, providers=["faker.providers.person"])
