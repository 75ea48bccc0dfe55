"""Find the dialect of a `rest()` service without importing it. Only a test that has one loads its modules."""

from typing import TYPE_CHECKING, cast

from sagaproof._rest.fake import RestFake
from sagaproof._world.system import System, dialect_of

if TYPE_CHECKING:
    from sagaproof._rest.dialect import RestDialect


def rest_dialect_of(system: System) -> RestDialect | None:
    """Return the dialect of a system, or None if it is no `rest()` service."""
    return cast("RestDialect | None", dialect_of(system)) if isinstance(system, RestFake) else None
