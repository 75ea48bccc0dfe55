"""One undo on a mock that has the ids of several steps."""

from contextlib import suppress

import pytest
from tests.campaigns import explored, problems

from sagaproof import explore, observed, write


class Cloud:
    def launch(self, role):
        return f"vm_{role}"

    def terminate(self, ids): ...


def problems_of(chosen=list, *, swallows=False, **declared):
    def provision(cloud):
        started = []
        try:
            for role in ("db", "web", "cache", "queue"):
                started.append(cloud.launch(role))  # noqa: PERF401  # a failure has to leave the earlier ones
        except Exception:
            with suppress(Exception if swallows else ()):
                if started:
                    cloud.terminate(chosen(started))
            raise

    @explore(
        saga=provision, systems=[observed(Cloud, writes=[write("launch", undo="terminate", **declared)])]
    )
    def test():
        provision(Cloud())

    return problems(explored(test))


@pytest.mark.sampled(2)
@pytest.mark.parametrize("declared", [{}, {"by": "ids"}, {"by": "ids.0"}], ids=str)
@pytest.mark.parametrize("chosen", [list, lambda ids: ids[::-1]], ids=["oldest first", "newest first"])
def test_it_compensates_each_step_that_it_names(chosen, declared):
    assert not problems_of(chosen, **declared)


def test_the_responses_show_the_ids_if_no_reference_is_found(monkeypatch):
    monkeypatch.setattr(Cloud, "launch", lambda _, role: {"machines": [{"name": f"vm_{role}"}]})
    assert not problems_of(lambda results: [result["machines"][0]["name"] for result in results])


def test_a_step_that_it_leaves_out_stays():
    assert problems_of(lambda ids: ids[:2]) == {"missing-compensation"}


def test_its_failure_has_to_be_reported():
    assert problems_of(swallows=True) == {"silent-compensation-failure"}
