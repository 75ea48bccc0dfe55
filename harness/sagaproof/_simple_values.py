"""Have Hypothesis find the simplest value of a JSON schema, outside the user's test."""

import sys
import warnings
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext
from typing import Any, Final

lazy from hypothesis import HealthCheck, Phase, find, settings
lazy from hypothesis.strategies import SearchStrategy
lazy from hypothesis_jsonschema import from_schema

_TRIES: Final = 200


def simplest(strategy: SearchStrategy[Any], condition: Callable[[Any], bool]) -> Any:
    """Return the simplest value that meets a condition, always the same. Raises as `hypothesis.find` does."""
    how = settings(
        max_examples=_TRIES,
        database=None,
        derandomize=True,
        phases=(Phase.generate, Phase.shrink),
        suppress_health_check=list(HealthCheck),
    )
    with _outside_of_the_test():
        return find(strategy, condition, settings=how)


def simplest_text(limits: Mapping[str, Any]) -> str | None:
    """Return the simplest text with a pattern and a length, or None if none is found."""
    schema = {name: limits[name] for name in ("pattern", "minLength", "maxLength") if name in limits}
    try:
        # Hypothesis refuses to start inside a test with `@given`, unless that is in another thread.
        with warnings.catch_warnings(), ThreadPoolExecutor(1) as pool:
            warnings.simplefilter("ignore")  # about patterns that Python reads otherwise than JavaScript
            strategy = from_schema({"type": "string", **schema})
            return str(pool.submit(simplest, strategy, lambda _: True).result())
    except Exception:  # noqa: BLE001  # the generator has no common class for a schema that it cannot use
        return None


@contextmanager
def _outside_of_the_test() -> Iterator[None]:
    """Keep Hypothesis from taking a `find` for the user's test.

    It would have pytest format a traceback for each value that it finds, which takes longer than the search,
    and warn that the seed does not apply. A release without that private variable only costs this time.
    """
    item: Any = getattr(sys.modules.get("hypothesis.internal.escalation"), "current_pytest_item", None)
    with item.with_value(None) if hasattr(item, "with_value") else nullcontext(), warnings.catch_warnings():
        warnings.filterwarnings("ignore", "The --hypothesis-seed")
        yield
