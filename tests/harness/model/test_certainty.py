"""One rule says which errors are definite, and it is the runtime's."""

import pytest

from sagaproof._model.certainty import SILENT_FAULTS, Certainty, certainty_of, says_not_applied
from sagaproof._model.fault import Application, Observed
from sagaproof._model.fault_table import FAULTS
from sagaproof.saga._tools.classify import Verdict, classify


class StatusError(Exception):
    def __init__(self, status: int) -> None:
        self.status = status


def test_a_status_is_definite_for_the_checks_exactly_where_it_is_for_the_runtime() -> None:
    statuses = range(400, 600)
    for_checks = {s for s in statuses if certainty_of(Observed.STATUS, s) is Certainty.DEFINITE}

    assert for_checks == {s for s in statuses if classify(StatusError(s)) is not Verdict.AMBIGUOUS}


@pytest.mark.parametrize("name", ["500", "502", "504", "timeout", "lost", "accepted", "crash-before"])
def test_an_indefinite_fault_leaves_the_outcome_unknown(name: str) -> None:
    assert name in SILENT_FAULTS
    assert not says_not_applied(FAULTS[name])


@pytest.mark.parametrize("name", ["422", "429", "refused", "soft-error"])
def test_a_definite_fault_says_that_nothing_was_applied(name: str) -> None:
    assert name not in SILENT_FAULTS
    assert says_not_applied(FAULTS[name])


@pytest.mark.parametrize("status", [409, 503])
def test_a_status_that_depends_on_the_api_is_neither(status: int) -> None:
    assert certainty_of(Observed.STATUS, status) is Certainty.API_SPECIFIC


def test_a_fault_that_applies_the_whole_call_never_gives_a_definite_error() -> None:
    applied = [
        fault for fault in FAULTS.values() if fault.applied not in {Application.NO, Application.PARTLY}
    ]

    assert [f.name for f in applied if certainty_of(f.learnt, f.status) is Certainty.DEFINITE] == []


def test_an_answer_of_an_unlisted_kind_is_indefinite_whatever_its_status() -> None:
    assert certainty_of("something new", 404) is Certainty.INDEFINITE
