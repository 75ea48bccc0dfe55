"""The database, the request and the two variants."""

from collections.abc import Callable
from pathlib import Path

from sagaproof import Scenario, World, database
from sagaproof.settings import Settings
from sagaproof_scenarios import shop_db
from sagaproof_scenarios.dual_write.sagas import place_and_send, place_with_outbox

__all__ = ["DATABASE", "SCENARIOS"]

DATABASE = database(shop_db.path, outbox=["outbox"])


def _scenario(name: str, story: str, handler: Callable[[World, str, str], None]) -> Scenario:
    def deliver(world: World) -> None:
        handler(world, "4921", "ada@example.com")

    def body(world: World) -> None:
        world.db.execute("CREATE TABLE orders (id TEXT PRIMARY KEY, email TEXT)")
        world.db.execute("CREATE TABLE outbox (order_id TEXT PRIMARY KEY, email TEXT, sent INT DEFAULT 0)")
        deliver(world)

    return Scenario(
        name,
        story,
        ("mail", f"{__name__}:DATABASE"),
        body=body,
        redeliver=deliver,
        settings=Settings(level="standard"),
        expected=Path(__file__).with_name(f"{name}.expected.json"),
    )


SCENARIOS = (
    _scenario(
        "dual-write-naive",
        "Commit an order, then mail: a failure or a crash in between loses the mail.",
        place_and_send,
    ),
    _scenario(
        "dual-write-outbox",
        "Commit an order and its mail together; a relay sends the mail from the outbox.",
        place_with_outbox,
    ),
)
