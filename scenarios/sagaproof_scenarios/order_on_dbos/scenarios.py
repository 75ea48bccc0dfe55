"""A scenario for each variant. DBOS and the workflows are imported only when one runs."""

from collections.abc import Callable
from importlib import import_module
from pathlib import Path
from typing import Any

from sagaproof import Scenario, World
from sagaproof.engines import Dbos
from sagaproof.settings import Settings
from sagaproof_scenarios.order_confirmation.scenarios import ORDER, set_up

_HERE = Path(__file__).parent


def on(dbos: Dbos) -> tuple[Scenario, ...]:
    """Return the scenarios for a DBOS instance, which may use SQLite or PostgreSQL."""
    return (
        _scenario(
            dbos,
            "order-dbos",
            "Status, invoice, mail as a DBOS workflow: keys, retries of each step, mail last, escalation.",
            "correct:confirm_on_dbos",
        ),
        _scenario(
            dbos,
            "order-dbos-keyless",
            "Invoice and status without keys: after a crash, DBOS repeats a call and it is applied twice.",
            "keyless:confirm_without_keys",
            ("outage", "crash"),
        ),
        _scenario(
            dbos,
            "order-dbos-naive",
            "A DBOS workflow whose undos are registered after their steps and never retried.",
            "naive:confirm_naively",
            ("outage", "lost answer", "crash"),
        ),
    )


def _scenario(dbos: Dbos, name: str, story: str, where: str, families: tuple[str, ...] = ()) -> Scenario:
    return Scenario(
        name,
        story,
        ("crm", "billing", "mail", "desk"),
        body=_body(dbos, where),
        recover=dbos.recover,
        settings=Settings(faults=1, families=families),
        needs="dbos",
        expected=_HERE / f"{name}.expected.json",
    )


def _body(dbos: Dbos, where: str) -> Callable[[World], Any]:
    """Return a test body that runs the workflow "module:name"."""
    module, _, name = where.partition(":")

    def body(world: World) -> Any:
        set_up(world)
        found = import_module(f"sagaproof_scenarios.order_on_dbos.{module}")
        return dbos.run(world, getattr(found, name), ORDER)

    return body


SCENARIOS = on(Dbos())
