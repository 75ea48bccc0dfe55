"""The harness agrees with the oracle on fallbacks, batches and replaced steps, on each kind of service."""

import pytest
from tests.enumerated.oracle import PASS
from tests.enumerated.paths.enumeration import disagreements, drawn, every_program
from tests.enumerated.paths.oracle import problems_of
from tests.enumerated.paths.sagas import BUGGY_STYLES, CORRECT_STYLES

CHUNKS = 8
SHARE = 4


def has_many_runs(program):
    """A fallback before an irreversible mail takes several times as long as any other style."""
    return str(program).startswith("fallback") and "+mail-" in str(program)


@pytest.mark.sampled(4)
@pytest.mark.parametrize(
    "program",
    [pytest.param(one, marks=pytest.mark.soak if has_many_runs(one) else ()) for one in drawn(1)],
    ids=str,
)
def test_a_saga_of_each_style_gets_the_verdict_of_the_oracle(program):
    assert list(disagreements(program)) == []


@pytest.mark.soak
@pytest.mark.enumeration
@pytest.mark.parametrize("chunk", range(CHUNKS))
def test_sagas_with_several_paths_get_the_verdict_of_the_oracle(chunk):
    assert [line for program in drawn(SHARE)[chunk::CHUNKS] for line in disagreements(program)] == []


def test_the_oracle_finds_the_bug_of_each_buggy_style():
    styles = {(shape, style) for shape in BUGGY_STYLES for style in BUGGY_STYLES[shape]}
    assert {(one.shape, one.style) for one in drawn(1) if PASS not in problems_of(one)} == styles


def test_the_oracle_passes_every_program_of_a_correct_style():
    correct = [one for one in every_program() if one.style in CORRECT_STYLES[one.shape]]
    assert [str(one) for one in correct if problems_of(one) != {PASS}] == []
