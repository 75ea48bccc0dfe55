"""A PostgreSQL of the tests' own: started when it is first asked for, gone with the session."""

from collections.abc import Iterator

import pytest
from tests.postgres import Missing, kept


@pytest.fixture(scope="session")
def postgres() -> Iterator[str]:
    """The URL of a PostgreSQL database for tests alone."""
    try:
        # Not below pytest's own folders: only their owner may enter those.
        with kept() as url:
            yield url
    except Missing as missing:
        pytest.skip(str(missing))
