"""However a saga is written, it passes if it is correct, and a planted bug is its first problem."""

from functools import cache

import pytest
from tests.generated import kept
from tests.generated.operations import PIVOTS, UNDOABLE
from tests.generated.sagas import CORRECT, PROBLEM_OF_BUG, STYLES, Saga, Step, sample
from tests.generated.source import source_of
from tests.generated.verdicts import verdict_of
from tests.seeds import seed_or

SEED, QUICK, LARGE = 1, 24, 500
LONGEST = {0, 1, 2, 3, 5, 8, 12, 15, 19, 23}
"""With `SEED`, these take five times as long as the rest of the quick sample."""

cached_sample = cache(sample)


def assert_verdict(count, index, folder):
    saga = cached_sample(count, seed_or(SEED))[index]
    path = folder / f"test_saga_{count}_{index}.py"
    verdict = verdict_of(saga, path)
    if verdict.first != saga.expected:
        pytest.fail(
            f"expected {saga.expected or 'a pass'}, got {verdict.first or 'a pass'}: pytest {path}\n\n"
            f"{source_of(saga)}\n{verdict.text}\n\n"
            f"To keep it, add this to KEPT in test_kept_sagas.py:\n{kept.call_of(saga)}",
            pytrace=False,
        )


@pytest.mark.sampled(6)
@pytest.mark.seeded
@pytest.mark.parametrize(
    "index", [pytest.param(n, marks=pytest.mark.soak if n in LONGEST else ()) for n in range(QUICK)]
)
def test_saga_gets_its_verdict(index, tmp_path):
    assert_verdict(QUICK, index, tmp_path)


# A sample starts with its most varied sagas. `./dev soak` takes the first half, and `--all` the rest.
@pytest.mark.soak
@pytest.mark.parametrize(
    "index", [pytest.param(n, marks=pytest.mark.seeded if n < LARGE / 2 else ()) for n in range(LARGE)]
)
def test_saga_of_the_large_sample_gets_its_verdict(index, tmp_path):
    assert_verdict(LARGE, index, tmp_path)


@pytest.mark.sampled(1)
@pytest.mark.parametrize("backend", STYLES["backend"])
def test_a_wrong_id_is_the_only_problem_of_an_agent_also_if_its_model_fails(backend, tmp_path):
    [transfer] = (operation for operation in UNDOABLE if operation.name == "post_transfer")
    saga = Saga(
        (Step(transfer, 500), Step(transfer, 1200)),
        structure="stack",
        mode="sync",
        retry="none",
        ending="return-status",
        driver="agent-stops",
        backend=backend,
        level="standard",
        bug="id-other-field",
        target=transfer,
    )
    verdict = verdict_of(saga, tmp_path / f"test_wrong_id_{backend}.py")
    assert verdict.first == saga.expected
    assert "[missing-compensation]" not in verdict.text


@pytest.mark.sampled(1)
@pytest.mark.parametrize("assignees", ["cy", "cy bo"])
def test_an_update_that_a_new_conversation_repeats_is_no_compensation(assignees, tmp_path):
    named = {operation.name: operation for operation in UNDOABLE}
    updates = [Step(named["assign_ticket"], assignee) for assignee in assignees.split()]
    saga = Saga(
        (*updates, Step(named["charge"], 500)),
        structure="stack",
        mode="async",
        retry="loop",
        ending="raise-new",
        driver="agent-stops",
        backend="mocks",
        level="standard",
        bug="missing-one",
        target=named["assign_ticket"],
    )
    verdict = verdict_of(saga, tmp_path / f"test_repeated_update_{len(updates)}.py")
    assert verdict.first == saga.expected, verdict.text
    assert "[resumed-after-rollback]" not in verdict.text


@pytest.mark.parametrize("is_correct", [True, False])
def test_quick_sample_has_every_choice_and_bug(is_correct):
    possible = {
        **STYLES,
        "bug": [CORRECT] if is_correct else PROBLEM_OF_BUG,
        "level": ["basic", "standard"],
        "steps": range(2, 7),
        "operation": [operation.name for operation in UNDOABLE + PIVOTS],
        "repeats": ["operation", "field"],
        "pivot": ["absent", "last", "followed"],
    }
    drawn = [saga.choices for saga in cached_sample(QUICK, SEED) if (saga.bug == CORRECT) == is_correct]
    assert set().union(*drawn) == {(name, value) for name, values in possible.items() for value in values}


@pytest.mark.seeded
@pytest.mark.parametrize("count", [QUICK, pytest.param(LARGE, marks=pytest.mark.soak)])
def test_sagas_are_distinct(count):
    assert len({source_of(saga) for saga in cached_sample(count, seed_or(SEED))}) == count


def test_the_call_that_a_failure_prints_builds_the_same_saga():
    sagas = cached_sample(QUICK, SEED)
    assert [eval(kept.call_of(saga), {"saga": kept.saga}) for saga in sagas] == sagas
