"""Occurrences that are symptoms of others join their problem."""

import pytest

from sagaproof._problems.identity import Accepted
from sagaproof._report.problems import group, reason_to_accept
from sagaproof._report.schema import FindingPart, OccurrencePart, SymptomPart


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


@pytest.mark.parametrize("accepted", ["repeated-tool-call", "duplicate-write"])
def test_nothing_is_filed_under_an_accepted_occurrence(accepted):
    shows = (SymptomPart(problem="duplicate-write", operation=""),)
    repeated = occurrence("repeated-tool-call").model_copy(update={"shows": shows})
    found = [repeated, occurrence("unknown-outcome", "duplicate-write", "repeated-tool-call")]
    assert [problem.id for problem in group(found)] == ["repeated-tool-call"]
    entries = [(Accepted(accepted), "known")]
    reasons = {one.id: reason_to_accept(one, entries) for one in group(found, [(accepted, "known")])}
    assert reasons == {"repeated-tool-call": "known", "unknown-outcome": None}
