"""Occurrences that are symptoms of others join their problem."""

import pytest

from sagaproof._report.problems import group
from sagaproof._report.schema import FindingPart, OccurrencePart


def occurrence(mistake, *unless):
    example = FindingPart.model_construct(check="applied-once", plan="", script=mistake, origin=None)
    return OccurrencePart.model_construct(
        mistake=mistake,
        step="mail.send",
        unless=unless,
        severity="high",
        findings=(mistake,),
        example=example,
    )


@pytest.mark.parametrize("size", [2, 3])
def test_occurrences_that_explain_each_other_are_one_problem(size):
    names = ["duplicate-write", "unknown-outcome", "ignored-failure"][:size]
    cycle = [occurrence(name, names[(n + 1) % size]) for n, name in enumerate(names)]
    (problem,) = group(cycle)
    assert set(problem.findings) == set(names)
    assert group(reversed(cycle))[0].id == problem.id
