"""Made-up people for set-up that names nobody: the n-th is the same in every run and on every machine."""

from __future__ import annotations

from typing import Final, NamedTuple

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


def person(number: int) -> Person:
    """The person with this number. Each pass through the list pairs the first and last names differently."""
    passes, index = divmod(number, len(_NAMES))
    first = _NAMES[index].split()[0]
    last = _NAMES[(index + passes) % len(_NAMES)].split()[1]
    return Person(f"{first} {last}", f"{first}.{last}.{number}@example.com".lower())
