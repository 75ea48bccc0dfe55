"""Combinations that are rare in a sample and easy to misjudge, reduced to the steps that matter."""

import pytest
from tests.generated.kept import saga
from tests.generated.verdicts import verdict_of

KEPT = {
    "a_batch_that_retries_rejections_keeps_its_finished_item_when_it_is_cancelled": saga(
        "post_transfer=500 create_draft=Sorry", mode="async", retry="loop-blanket", items="batch"
    ),
    "a_restore_after_a_failed_model_request_has_the_value_of_the_last_tool_call": saga(
        "assign_ticket=bo assign_ticket=ada assign_ticket=bo", driver="agent-stops"
    ),
    "a_step_that_sets_the_first_value_again_is_no_swallowed_undo": saga(
        "assign_ticket=cy assign_ticket=ada",
        "missing-one",
        target="assign_ticket",
        ending="return-flag",
        driver="function-named",
    ),
    "a_value_that_is_set_again_may_stay_while_the_pivot_is_in_doubt": saga(
        "assign_ticket=cy assign_ticket=ada assign_ticket=cy add_public_reply=Sorry"
    ),
    "an_agent_raises_after_the_rollback_that_its_model_asked_for": saga(
        "post_transfer=500 create_draft=Sorry", ending="raise-new", driver="agent-tells"
    ),
    "a_restore_names_the_id_of_another_object_in_the_response": saga(
        "assign_ticket=bo create_draft=Sorry", "id-other-field", target="assign_ticket", backend="respx"
    ),
    "a_restore_names_a_constant_id": saga(
        "set_ticket_status=solved send=Sorry", "id-constant", target="set_ticket_status", backend="mocks"
    ),
    "a_restore_is_retried_after_its_response_was_lost": saga(
        "assign_ticket=cy post_transfer=500 assign_ticket=ada assign_ticket=cy",
        retry="loop-blanket",
        ending="escalate",
        driver="agent-stops",
        backend="mocks",
    ),
    "a_failed_refund_has_not_skipped_the_authorization": saga(
        "capture_payment=1200 assign_ticket=bo", structure="exit-stack", ending="raise-new"
    ),
    "a_read_that_fails_after_a_fallback_is_no_compensation": saga(
        "set_ticket_status=solved charge=500 set_ticket_status=open send=Sorry",
        "missing-one",
        target="set_ticket_status",
        ending="return-flag",
        rejection="falls-back",
    ),
    "steps_that_end_with_the_first_value_are_undone_after_the_pivot": saga(
        "assign_ticket=bo assign_ticket=ada send=Sorry capture_payment=500 capture_payment=1200",
        "pivot-ignored",
        structure="nested",
        retry="none-keyless",
        ending="return-flag",
    ),
    **{
        f"a_resent_message_takes_the_same_fallback_again_{name}": saga(
            "charge=500 add_note=Thanks",
            bug,
            level="standard",
            structure="exit-stack",
            mode="async",
            retry="tenacity-blanket",
            driver="agent-tells",
            backend="mocks",
            rejection="falls-back",
        )
        for name, bug in [("after_a_rejection", "none"), ("while_in_doubt", "fallback-in-doubt")]
    },
    **{
        f"a_failed_restore_equals_the_next_step_on_{backend}": saga(
            "set_ticket_status=pending set_ticket_status=open create_draft=Thanks",
            retry=retry,
            ending=ending,
            driver="agent-stops",
            backend=backend,
        )
        for backend, retry, ending in [
            ("respx", "none-keyless", "raise-new"),
            ("mocks", "loop", "return-status"),
        ]
    },
    "a_restore_that_equals_the_next_step_is_not_cancelled_below_strict": saga(
        "charge=500 set_ticket_status=pending set_ticket_status=open",
        mode="async",
        retry="none-keyless",
        ending="escalate",
        driver="agent-stops",
        backend="mocks",
    ),
    "a_rollback_that_goes_on_after_a_failed_undo_has_not_stopped": saga(
        "assign_ticket=cy issue_credit=1200 capture_payment=500",
        "missing-one",
        target="assign_ticket",
        structure="nested",
        ending="raise-new",
    ),
    "a_late_restore_that_nothing_has_overtaken_has_not_failed": saga(
        "assign_ticket=bo assign_ticket=cy issue_credit=500",
        "order-oldest-first",
        "standard",
        retry="loop-blanket",
        ending="raise-new",
        driver="agent-stops",
        backend="respx",
    ),
    "a_second_delivery_does_not_need_the_fallback_of_the_first": saga(
        "charge=500 assign_ticket=cy",
        level="standard",
        ending="raise-new",
        driver="agent-tells",
        rejection="falls-back",
    ),
    "the_error_of_a_retried_restore_is_not_that_of_an_equal_step": saga(
        "assign_ticket=bo issue_credit=500 create_draft=Thanks assign_ticket=ada",
        "order-by-name",
        retry="loop",
        ending="raise-new",
        rejection="falls-back",
    ),
    "a_payment_that_stays_comes_before_its_duplicate": saga(
        "set_ticket_status=pending capture_payment=500 set_ticket_status=solved",
        "missing-all",
        "standard",
        structure="exit-stack",
        retry="loop",
        ending="raise-new",
        driver="agent-tells",
    ),
}


LONGEST = {
    "a_failed_restore_equals_the_next_step_on_mocks",
    "a_failed_restore_equals_the_next_step_on_respx",
    "a_late_restore_that_nothing_has_overtaken_has_not_failed",
    "a_resent_message_takes_the_same_fallback_again_after_a_rejection",
    "a_resent_message_takes_the_same_fallback_again_while_in_doubt",
    "a_restore_is_retried_after_its_response_was_lost",
    "a_restore_that_equals_the_next_step_is_not_cancelled_below_strict",
    "a_second_delivery_does_not_need_the_fallback_of_the_first",
}


@pytest.mark.sampled(6)
@pytest.mark.parametrize(
    "name", [pytest.param(name, marks=pytest.mark.soak if name in LONGEST else ()) for name in KEPT]
)
def test_saga_gets_its_verdict(name, tmp_path):
    verdict = verdict_of(KEPT[name], tmp_path / f"test_{name}.py")
    assert verdict.first == KEPT[name].expected, verdict.text
