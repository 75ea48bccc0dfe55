"""The harness agrees with the oracle, and gives a saga the same first problem on every kind of service."""

import pytest
from tests.enumerated.compare import FORMS, Case, disagreements, result_of
from tests.enumerated.enumeration import every_program, sample, shuffled, soak
from tests.enumerated.rest_forms import REST_FORMS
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


@pytest.mark.sampled(3)
@pytest.mark.parametrize("program", sample(), ids=str)
def test_a_saga_of_each_style_gets_the_verdict_of_the_oracle(program):
    assert_agreement([program])


@pytest.mark.soak
@pytest.mark.enumeration
@pytest.mark.parametrize("chunk", range(CHUNKS))
def test_short_sagas_get_the_verdict_of_the_oracle(chunk):
    assert_agreement(soak()[chunk::CHUNKS])


def assert_like_plain_rest(sagas, form, monkeypatch):
    monkeypatch.setitem(SERVICES, form, REST_FORMS[form])
    results = [result_of(Case(*saga, service)) for saga in sagas for service in ("rest", form)]
    assert [text for _, text in disagreements(results)] == []


@pytest.mark.sampled(20)
@pytest.mark.parametrize(
    ("steps", "style"),
    [
        ("note draft", "after"),
        ("note draft", "forgets-first"),
        ("note draft", "swallows"),
        ("note note draft", "oldest-first"),
        ("note mail draft", "past-pivot"),
    ],
)
@pytest.mark.parametrize("form", REST_FORMS)
def test_the_form_of_an_undo_on_rest_changes_no_verdict(form, steps, style, monkeypatch):
    assert_like_plain_rest([(tuple(steps.split()), style, "function")], form, monkeypatch)


@pytest.mark.soak
@pytest.mark.enumeration
@pytest.mark.parametrize("form", REST_FORMS)
def test_the_form_of_an_undo_on_rest_changes_no_verdict_of_short_sagas(form, monkeypatch):
    words = {"note", "draft", "mail", "pending"}
    programs = [one for one in every_program() if "note" in one.steps and words.issuperset(one.steps)]
    sagas = [(one.steps, one.style, one.form) for one in shuffled(programs)[:40]]
    assert_like_plain_rest(sagas, form, monkeypatch)


def test_the_sample_has_every_style_and_each_form_on_each_service():
    cases = [case for program in sample() for case in program.cases()]
    assert {case.style for case in cases} == set(STYLES)
    assert len({(case.form, case.service) for case in cases}) == len(FORMS) * len(SERVICES)
