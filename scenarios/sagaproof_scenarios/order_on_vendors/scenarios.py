"""The world before the run, and the two forms of the saga. They import Stripe's SDK only when they run."""

from importlib import import_module
from pathlib import Path
from typing import Any, Final

from sagaproof import Scenario, World
from sagaproof.settings import Settings

__all__ = ["SCENARIOS"]

_HERE: Final = Path(__file__).parent
_ORDER: Final = "4921"
_WORLD: Final[dict[str, Any]] = {
    "systems": ("crm", "billing", "mail"),
    "dialects": {"crm": "hubspot", "billing": "stripe", "mail": "smtp"},
    "settings": Settings(level="standard"),
    "needs": "stripe",
}


def _set_up(world: World) -> None:
    world.crm.add_contact("301", name="Ada Lovelace", email="ada@example.com")
    world.crm.add_order(_ORDER, total="2500.00", contact="301")


def _naive(world: World) -> Any:
    _set_up(world)
    return import_module(f"{__package__}.naive").confirm(_ORDER)


def _resume(world: World) -> Any:
    return import_module(f"{__package__}.on_runtime").confirm(world, _ORDER)


def _on_runtime(world: World) -> Any:
    _set_up(world)
    return _resume(world)


SCENARIOS = (
    Scenario(
        "order-vendors-naive",
        "HubSpot, Stripe, SMTP: the charge is retried with a new key, and a timeout counts as a rejection.",
        body=_naive,
        expected=_HERE / "order-vendors-naive.expected.json",
        **_WORLD,
    ),
    Scenario(
        "order-vendors-runtime",
        "HubSpot, Stripe, SMTP on the runtime: one key for the charge, the mail last, escalation, recovery.",
        body=_on_runtime,
        recover=_resume,
        expected=_HERE / "order-vendors-runtime.expected.json",
        **_WORLD,
    ),
)
