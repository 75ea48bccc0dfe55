"""The harness agrees with the oracle, and gives a saga the same first problem on every kind of service."""

import pytest
from tests.enumerated.compare import FORMS, disagreements, result_of
from tests.enumerated.enumeration import sample, soak
from tests.enumerated.sagas import STYLES
from tests.enumerated.services import SERVICES

CHUNKS = 24


def assert_agreement(programs):
    lines = [
        f"{kind}: {text}"
        for program in programs
        for kind, text in disagreements([result_of(case) for case in program.cases()])
    ]
    if lines:
        advice = "To see a case, pass its options and --text to python -m tests.enumerated."
        pytest.fail("\n".join([*lines, advice]), pytrace=False)


@pytest.mark.parametrize("program", sample(), ids=str)
def test_a_saga_of_each_style_gets_the_verdict_of_the_oracle(program):
    assert_agreement([program])


@pytest.mark.soak
@pytest.mark.enumeration
@pytest.mark.parametrize("chunk", range(CHUNKS))
def test_short_sagas_get_the_verdict_of_the_oracle(chunk):
    assert_agreement(soak()[chunk::CHUNKS])


def test_the_sample_has_every_style_and_each_form_on_each_service():
    cases = [case for program in sample() for case in program.cases()]
    assert {case.style for case in cases} == set(STYLES)
    assert len({(case.form, case.service) for case in cases}) == len(FORMS) * len(SERVICES)
