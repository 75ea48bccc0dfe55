"""A time that Stripe derives from its clock does not make a delayed call differ from the fault-free one."""

import time

from tests.dialects.support import CARD, billing

from sagaproof import explore


def compared(table):
    ignored = {"id", *table.info.volatile}
    return [{name: row[name] for name in row.keys() - ignored} for row in table.rows.values()]


@explore(dialects={"billing": "stripe"}, faults=0)
def test_same_calls_a_minute_later_leave_the_same_state(world):
    world.billing.add_customer("cus_7")
    params = {"customer": "cus_7", "collection_method": "send_invoice", "days_until_due": 30}
    for _ in range(2):
        invoice = billing.invoices.create(params)
        assert invoice.due_date == invoice.created + 30 * 86_400
        billing.payment_intents.cancel(
            billing.payment_intents.create({**CARD, "capture_method": "manual"}).id
        )
        time.sleep(60)
    for table in (world.billing.invoices, world.billing.payments):
        first, second = compared(table)
        assert first == second
