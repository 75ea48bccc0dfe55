"""A case that the saga closed itself has told nobody, unless its subject was resolved."""

from collections.abc import Callable
from typing import Any

import pytest
from tests.intercept.support import explored, findings

UNTOLD = {"no-silent-residue", "truthful-claim"}


def violated(then: Callable[[Any, str, str], object], claim: str = "escalated") -> set[str]:
    def saga(world: Any) -> str:
        world.billing.add_customer("cus_7")
        credit = world.direct.billing.issue_credit(customer="cus_7", amount=900)["id"]
        case = world.direct.desk.open_case(title="A credit stands", package={"credit": credit})["id"]
        then(world, case, credit)
        return claim

    return {finding.split()[0] for finding in findings(explored(saga, "", systems=["billing", "desk"]))}


def test_a_case_that_was_closed_with_the_credit_standing_is_found() -> None:
    assert violated(lambda world, case, _: world.direct.desk.resolve(case_id=case)) == UNTOLD


def test_a_case_that_was_only_acknowledged_is_open() -> None:
    assert violated(lambda world, case, _: world.direct.desk.acknowledge(case_id=case)) == set()


@pytest.mark.parametrize("claim", ["escalated", "compensated"])
def test_a_case_may_be_closed_once_the_credit_is_reversed(claim: str) -> None:
    def reverse_and_close(world: Any, case: str, credit: str) -> None:
        world.direct.billing.reverse_credit(credit_id=credit)
        world.direct.desk.resolve(case_id=case)

    assert violated(reverse_and_close, claim) == set()


def test_a_case_may_be_closed_by_a_person_or_after_one_has_taken_it() -> None:
    def close_when_taken(world: Any, case: str, _credit: str) -> None:
        world.desk.acknowledge(case, by="Ada")
        world.direct.desk.resolve(case_id=case)

    assert violated(lambda world, case, _: world.desk.resolve(case)) == set()
    assert violated(close_when_taken) == set()


@pytest.mark.parametrize("names_it", [True, False])
def test_another_open_case_counts_only_for_what_it_names(*, names_it: bool) -> None:
    def replace(world: Any, case: str, credit: str) -> None:
        world.direct.desk.open_case(title="Another", package={"credit": credit} if names_it else {})
        world.direct.desk.resolve(case_id=case)

    assert ("no-silent-residue" in violated(replace)) is not names_it


@pytest.mark.parametrize("refunds", [True, False])
def test_a_page_that_is_taken_back_by_its_undo_tool(*, refunds: bool) -> None:
    def saga(world: Any) -> str:
        charge = world.tool(lambda: "ch_1", name="charge", effect="compensable", ref="id", undo="refund")
        refund = world.tool(lambda charge: charge, name="refund", effect="compensable", ref="charge")
        page = world.tool(
            lambda text: text and "p_1", name="page", effect="convergent", ref="id", alert=True, undo="end"
        )
        end = world.tool(lambda page: page, name="end", effect="convergent", ref="page")
        paged = page(f"{charge()} stands")
        if refunds:
            refund("ch_1")
        end(paged)
        return "compensated" if refunds else "escalated"

    assert {finding.split()[0] for finding in findings(explored(saga, ""))} == (set() if refunds else UNTOLD)
