"""Mistakes in fakes and declarations are reported as such, and wrapped functions get plausible faults."""

# ruff: noqa: ARG002, ARG005  # declarations name these parameters

import os
from types import SimpleNamespace

import pytest
from tests.intercept.support import explored, findings
from tests.messages import assert_message

from sagaproof import System, Table, invariant, operation


def shop_with(ref, envelope):
    class Shop(System):
        name = "shop"
        credits = Table(gone={"state": ("void",)})

        @operation(effect="compensable", ref=ref, undo="void")
        def credit(self, cents: int):
            return envelope(self.credits.put("cr_1", {"id": "cr_1", "state": "active"}))

        @operation(effect="compensable", ref="credit_id")
        def void(self, credit_id: str):
            return self.credits.patch(credit_id, state="void")

    return Shop


def refund_after_doubtful_mail(world):
    world.direct.shop.credit(cents=5)
    try:
        world.direct.mail.send(to="a@example.test", subject="Credited", body="Yes")
    except TimeoutError:
        world.direct.shop.void(credit_id="cr_1")
        return "compensated"
    return "completed"


def test_a_dotted_ref_reads_inside_an_envelope():
    shop = shop_with("data.id", lambda row: {"data": row})
    campaign = explored(refund_after_doubtful_mail, faults=1, families=["silence"], systems=[shop, "mail"])
    assert "ambiguous-pivot-is-pivot mail.send.1=timeout" in findings(campaign)


def test_a_ref_that_reads_nothing_is_a_usage_error_that_lists_the_fields():
    shop = shop_with("id", lambda row: {"data": row})
    (error,) = explored(refund_after_doubtful_mail, faults=1, systems=[shop, "mail"]).errors
    assert_message(error, "ref='id'", "shop.credit")
    assert "data.id" in error


def test_the_no_ref_fault_removes_a_dotted_ref():
    seen = []

    def saga(world):
        seen.append(world.direct.shop.credit(cents=5))

    explored(saga, "shop.credit.1=no-ref", systems=[shop_with("data.id", lambda row: {"data": row})])
    assert seen[-1] == {"data": {"state": "active"}}


@pytest.mark.parametrize(
    ("result", "ref"),
    [({"data": {"id": 7}}, "data.id"), (SimpleNamespace(id=7), "id"), (7, "id"), ("7", "id")],
)
def test_a_tool_is_compensated_by_the_reference_in_any_kind_of_result(result, ref):
    def saga(world):
        release = world.tool(lambda hold_id: None, name="release", effect="reversible")
        world.tool(lambda: result, name="hold", effect="reversible", ref=ref, undo=release)()
        release(7)
        return "compensated"

    campaign = explored(saga, faults=0)
    assert findings(campaign) == set()
    assert [effect.undoes for effect in campaign.baseline.effects] == [None, 0]


@pytest.mark.parametrize("option", ["ref", "amount"])
def test_a_tool_option_that_reads_nothing_is_a_usage_error(option):
    def saga(world):
        world.tool(lambda cents: {"id": "p_1"}, name="charge", effect="compensable", **{option: "nothing"})(5)

    (error,) = explored(saga, faults=0).errors
    assert_message(error, f"{option}='nothing'", "tools.charge", "(cents)")


class BrokenUndo(shop_with("id", dict)):
    @operation(effect="compensable", ref="credit_id")
    def void(self, credit_id: str):
        self.credits.no_such_method(credit_id)


class BrokenInvariant(shop_with("id", dict)):
    @invariant
    def balanced(self):
        return self.credits.no_such_method()


@pytest.mark.parametrize("shop", [BrokenUndo, BrokenInvariant])
def test_an_exception_in_a_fake_is_reported_although_the_saga_catches_it(shop):
    def saga(world):
        try:
            return refund_after_doubtful_mail(world)
        except Exception:  # noqa: BLE001
            return "compensated"

    campaign = explored(saga, faults=1, families=["silence"], systems=[shop, "mail"])
    (error,) = campaign.errors
    assert_message(error, "AttributeError", "'Table'", "'no_such_method'")
    assert f"{__file__}:" in error
    assert "no-silent-residue" not in {finding.check for finding in campaign.findings}


# Late calls ---------------------------------------------------------------------------------------------


def test_a_late_call_that_fails_because_the_body_has_ended_is_a_usage_error():
    def saga(world):
        with pytest.MonkeyPatch.context() as patch:
            patch.setenv("SHOP_ACCOUNT", "shop")
            try:
                world.tool(
                    lambda: {"id": os.environ["SHOP_ACCOUNT"]}, name="charge", effect="compensable", ref="id"
                )()
            except TimeoutError:
                return "compensated"
        return "completed"

    (error,) = explored(saga, "tools.charge.1=late-end").errors
    assert_message(error, "tools.charge", "KeyError", "'SHOP_ACCOUNT'")


class CancelledOrderError(Exception):
    pass


@pytest.mark.parametrize(
    ("error", "gaps"), [(CancelledOrderError, []), (KeyError, ["late calls that raised"])]
)
def test_a_late_call_that_is_fenced_is_a_gap_unless_the_exception_is_the_users_own(error, gaps):
    def saga(world):
        cancelled = set()

        def reserve(order):
            if order in cancelled:
                raise error(order)

        cancel = world.tool(lambda order: cancelled.add(order), name="cancel", effect="reversible")  # noqa: PLW0108
        try:
            world.tool(reserve, effect="reversible", ref="order", undo=cancel)("o1")
        except TimeoutError:
            cancel("o1")
            return "compensated"
        return "completed"

    campaign = explored(saga, faults=1, families=["late effect"])
    assert findings(campaign) == set()
    assert campaign.unchecked == gaps


# Wrapped functions --------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("result", "errors", "is_injected"),
    [(None, None, False), ("p_1", None, False), ({"id": 1}, OSError, False), ({"id": 1}, None, True)],
)
def test_only_a_function_that_returns_responses_gets_an_error_in_the_body(result, errors, is_injected):
    def saga(world):
        world.tool(lambda: result, name="post", effect="irreversible", errors=errors)()

    found = findings(explored(saga, faults=1, families=["soft failure", "asynchronous"]))
    assert any(text.endswith("=soft-error") for text in found) == is_injected
    assert bool(found) == is_injected


@pytest.mark.parametrize("pages", [True, False])
def test_an_outage_of_one_tool_does_not_reach_the_pager(pages):
    def saga(world):
        page = world.tool(lambda text: None, name="page", effect="convergent", alert=True)
        try:
            world.tool(lambda: None, name="charge", effect="compensable")()
        except Exception as error:  # noqa: BLE001
            if pages:
                page(f"charge failed: {error!r}")
            return "escalated"
        return "completed"

    assert bool(findings(explored(saga, faults=1, families=["outage", "auth"]))) != pages


@pytest.mark.parametrize(
    ("arguments", "is_honoured", "is_duplicate"),
    [({"idempotency_key": "o1"}, True, False), ({"key": "o1"}, False, True), ({"memo": "o1"}, True, True)],
)
def test_a_retry_with_a_key_that_returns_the_same_id_is_applied_once(arguments, is_honoured, is_duplicate):
    def saga(world):
        made = []

        def charge(**_):
            made.append(1)
            return {"id": f"pay_{1 if is_honoured else len(made)}"}

        charge = world.tool(charge, effect="compensable", ref="id")
        try:
            charge(**arguments)
        except TimeoutError:
            charge(**arguments)

    assert (
        "applied-once tools.charge.1=lost" in findings(explored(saga, "tools.charge.1=lost"))
    ) == is_duplicate
