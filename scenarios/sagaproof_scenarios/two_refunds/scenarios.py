"""The paid order, the two requests and the two variants."""

from collections.abc import Callable
from pathlib import Path

from sagaproof import Scenario, World, database
from sagaproof.settings import Settings
from sagaproof_scenarios import shop_db
from sagaproof_scenarios.two_refunds.sagas import check_and_refund, claim_and_refund

__all__ = ["DATABASE", "SCENARIOS"]

DATABASE = database(shop_db.path)


def _set_up(world: World) -> None:
    world.billing.add_customer("cus_7")
    world.billing.add_payment("pay_7", customer="cus_7", amount="100.00")
    world.db.execute("CREATE TABLE orders (id TEXT PRIMARY KEY, payment TEXT, shipping INTEGER, status TEXT)")
    world.db.execute("INSERT INTO orders VALUES ('4921', 'pay_7', 900, 'paid')")


def _scenario(name: str, story: str, handler: Callable[[World, str, str], str]) -> Scenario:
    def body(world: World) -> None:
        _set_up(world)
        world.together(lambda: handler(world, "4921", "req-a"), lambda: handler(world, "4921", "req-b"))

    return Scenario(
        name,
        story,
        ("billing", f"{__name__}:DATABASE"),
        body=body,
        settings=Settings(level="standard"),
        expected=Path(__file__).with_name(f"{name}.expected.json"),
    )


SCENARIOS = (
    _scenario(
        "two-refunds-naive",
        "Two requests refund one order at once: both pass the check, and both refund.",
        check_and_refund,
    ),
    _scenario(
        "two-refunds-claimed",
        "Two requests refund one order at once: a conditional UPDATE lets only one through.",
        claim_and_refund,
    ),
)
