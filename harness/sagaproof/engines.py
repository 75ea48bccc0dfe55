"""Drivers for sagas that run on a workflow engine: `Dbos`.

    dbos = Dbos()  # SQLite; for PostgreSQL, use Dbos("postgresql+psycopg://...")

    @explore(recover=dbos.recover)
    def test_order(world):
        world.crm.add_order("4921", total="2500.00")
        return dbos.run(world, confirm, "4921")

The engine is an optional dependency (`pip install "dbos>=3.4"`) and is imported on first use.
"""

from sagaproof._drivers.engines.dbos.workflow import Dbos

__all__ = ["Dbos"]
