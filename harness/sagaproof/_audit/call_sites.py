"""Choose the tests to explore, so that each call site is explored once."""

import hashlib
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property
from itertools import pairwise
from pathlib import Path
from types import FunctionType
from typing import Final, NamedTuple

import pytest

from sagaproof._inference.reactions import Place
from sagaproof._inference.write_watcher import SeenWrite, is_guessed_write
from sagaproof._words import is_test_of_failure

_TESTS_PER_SITE: Final = 3
"""The first test may be one of a failure, or may not be repeatable."""


@dataclass(frozen=True, order=True)
class Site:
    """A write, told apart by the lines that decide what happens if it fails.

    Those `places` are the line in the function that the test has called, and the last two lines on the way to
    the write, since the last is often in a helper. `after` is the key of the write before it, which a failure
    would leave behind. `operation` is the HTTP method or the name of the call.
    """

    places: tuple[Place, ...]
    operation: str
    after: str
    description: str = field(compare=False, repr=False)
    is_guessed: bool = field(compare=False, repr=False)
    all_places: tuple[Place, ...] = field(default=(), compare=False, repr=False)

    @cached_property
    def key(self) -> str:
        """Identifies the call site in every process, whatever was written before."""
        return _digest((self.places, self.operation))


def site_of(write: SeenWrite) -> Site:
    """Return the call site of a write, whatever was written before."""
    places, target = write.places, write.target
    # A view of a framework may write without any line of the project.
    operation = (target.method or target.path) if places else write.description
    deciding = (*places[:-2][:1], *places[-2:])
    return Site(deciding, operation, "", write.description, is_guessed_write(target), tuple(places))


def sites_of(writes: Sequence[SeenWrite]) -> frozenset[Site]:
    """Return the call sites of the writes that a test has made."""
    sites: set[Site] = set()
    previous, previous_line = "", 0
    for write in writes:
        site = site_of(write)
        # A write follows another if one statement of the test makes both. A loop or a retry adds nothing.
        if write.test_line == previous_line and site.key != previous:
            site = replace(site, after=previous)
        sites.add(site)
        previous, previous_line = site.key, write.test_line
    return frozenset(sites)


class Candidate(NamedTuple):
    """A test that has passed, the call sites that it has reached, and the functions of its actions."""

    item: pytest.Function
    sites: frozenset[Site]
    number: int
    functions: frozenset[FunctionType]

    @property
    def order(self) -> tuple[bool, int, int, int]:
        """The happy path with the most writes comes first."""
        is_of_failure = is_test_of_failure(self.item.name)
        certain = sum(not site.is_guessed for site in self.sites)
        return is_of_failure, -certain, -len(self.sites), self.number


class CallSites:
    """The best tests of each call site. It grows with the number of sites, not with that of tests.

    The processes of a session divide the sites among themselves by creating files in the folder `shared`.
    """

    def __init__(self, shared: Path | None) -> None:
        self._shared = shared
        self._candidates: dict[Site, list[Candidate]] = {}
        self._taken: set[Site] = set()
        self._count = 0

    @property
    def all(self) -> list[Site]:
        """The sites that any test has reached."""
        return list(self._candidates)

    def add(
        self,
        item: pytest.Function,
        sites: frozenset[Site],
        functions: frozenset[FunctionType],
        *,
        has_passed: bool,
    ) -> None:
        """Note the sites of a test."""
        self._count += 1
        for site in sites:
            known = self._candidates.setdefault(site, [])
            if has_passed:
                known.append(Candidate(item, sites, self._count, functions))
                known.sort(key=lambda candidate: candidate.order)
                del known[_TESTS_PER_SITE:]

    def helper_lines(self) -> frozenset[Place]:
        """Return the lines that write on behalf of several others, or pass different writes on to those."""
        callers: dict[Place, set[Place]] = {}
        writes: dict[Place, set[str]] = {}
        for site in self._candidates:
            for caller, place in pairwise(site.all_places):
                callers.setdefault(place, set()).add(caller)
                writes.setdefault(place, set()).add(site.description)
        innermost = {site.places[-1] for site in self._candidates if site.places}
        shared = (place for place, lines in callers.items() if len(lines) > 1)
        return frozenset(place for place in shared if place in innermost or len(writes[place]) > 1)

    def has_candidate(self, site: Site) -> bool:
        """Whether a test that passes reaches a site."""
        return bool(self._candidates[site])

    def candidates(self) -> list[Candidate]:
        """Return the tests that may be needed, the most promising first.

        Tests that only reach known sites again, or after other writes, come last.
        """
        unique = {candidate.number: candidate for best in self._candidates.values() for candidate in best}
        reached: set[str] = set()
        new: list[Candidate] = []
        known: list[Candidate] = []
        for candidate in sorted(unique.values(), key=lambda candidate: candidate.order):
            keys = {site.key for site in candidate.sites}
            (known if keys <= reached else new).append(candidate)
            reached |= keys
        return [*new, *known]

    def take(self, candidate: Candidate) -> list[Site]:
        """Reserve and return the sites of a test that no process has taken, if it is among their best."""
        wanted = (site for site in sorted(candidate.sites) if candidate in self._candidates[site])
        if all(site in self._taken for site in wanted):
            return []
        return list(self.reserve(candidate.sites))

    def reserve(self, sites: Iterable[Site]) -> Iterator[Site]:
        """Reserve and yield those of some sites that no process has taken."""
        for site in sorted(set(sites) - self._taken):
            try:
                if self._shared is not None:
                    (self._shared / _digest(site)).touch(exist_ok=False)
            except FileExistsError:
                continue
            self._taken.add(site)
            yield site

    def give_back(self, sites: Iterable[Site]) -> None:
        """Leave sites that were not explored to other tests."""
        for site in sites:
            self._taken.discard(site)
            if self._shared is not None:
                (self._shared / _digest(site)).unlink(missing_ok=True)


def _digest(value: object) -> str:
    return hashlib.sha256(repr(value).encode(errors="replace")).hexdigest()[:20]
