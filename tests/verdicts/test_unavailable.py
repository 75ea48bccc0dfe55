"""A saga may read a 503 as "not applied" or as "unknown". After a 500 only the second reading is correct."""

import pytest
from tests.intercept.support import explored, findings

from sagaproof import ToolError

MAIL = {"to": "a@example.test", "subject": "s", "body": "b"}


def credit_then_mail(world, *, is_cautious):
    world.billing.add_customer("c")
    try:
        credit = world.direct.billing.issue_credit(customer="c", amount=5, key="first")
    except ToolError:
        credit = world.direct.billing.issue_credit(
            customer="c", amount=5, key="first" if is_cautious else "new"
        )
    try:
        world.direct.mail.send(**MAIL)
    except ToolError as error:
        if is_cautious:
            package = {"credit": credit, "unknown": "mail.send", "error": str(error)}
            world.direct.desk.open_case(title="mail.send failed", package=package)
            return "escalated"
        world.direct.billing.reverse_credit(credit_id=credit["id"])
        return "compensated"
    return "completed"


@pytest.mark.parametrize("operation", ["billing.issue_credit", "mail.send"])
@pytest.mark.parametrize("is_cautious", [True, False])
@pytest.mark.parametrize("status", [503, 500])
def test_either_reading_of_a_503_passes(status, is_cautious, operation):
    campaign = explored(
        lambda world: credit_then_mail(world, is_cautious=is_cautious), f"{operation}.1={status}"
    )
    assert bool(findings(campaign)) == (status == 500 and not is_cautious)
