"""The identity of a problem, which `accept=`, baselines and comparisons share.

A finding has one diagnosis, under which it is reported, but it may show more. If a refund is sent with a
wrong id, the diagnosis is `ineffective-compensation` at the refund. The finding also shows
`missing-compensation` at the charge, since the charge stays. Each of these statements is a `Symptom`, and an
entry that names one of them matches the finding, whatever problem it is filed under.

So a diagnosis that takes findings over from another one keeps that one in `Cause.shows`. It keeps only
what is true without its own circumstances: a charge that stays after a timeout shows no
`missing-compensation`, because the same code may compensate every charge that it knows of.
"""

from collections.abc import Iterable
from typing import NamedTuple

from sagaproof._model.redacted_names import respelled


class Symptom(NamedTuple):
    """The id of a problem at an operation, which is "" if no call is to blame."""

    problem: str
    operation: str


class Accepted(NamedTuple):
    """A problem that is known at some `operations`, or with None at all of them."""

    problem: str
    operations: tuple[str, ...] | None = None

    def covers(self, symptoms: Iterable[Symptom]) -> bool:
        """Return whether a finding with these symptoms is this problem."""
        return any(one.problem == self.problem and self._lists(one.operation) for one in symptoms)

    def _lists(self, operation: str) -> bool:
        if self.operations is None or not operation:
            return True
        return any(respelled(one, operation) == operation for one in self.operations)
