"""Find the arguments of a function whose parameters name the fixtures of its test."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any

from sagaproof._signatures import signature_of
from sagaproof.errors import UsageError

Fixtures = Callable[[str], Any]
"""Returns the value of a fixture in the current run, or raises `UsageError`."""


def no_fixtures(name: str) -> Any:
    """Look up a fixture where there are none."""
    raise UsageError(f"there is no fixture {name!r}", advice="A machine or a scenario has only the world.")


def fixtures_in(arguments: Mapping[str, Any]) -> Fixtures:
    """Return the fixtures of a test whose runs all share its arguments."""

    def fixture(name: str) -> Any:
        if name not in arguments:
            raise UsageError(f"the test has no argument {name!r}", advice="Make it a parameter of the test.")
        return arguments[name]

    return fixture


def required_names(function: Callable[..., Any]) -> tuple[str, ...]:
    """Return the parameters that have no default."""
    try:
        parameters = signature_of(function).parameters.values()
    except TypeError, ValueError:
        return ()
    return tuple(
        one.name
        for one in parameters
        if one.default is one.empty and one.kind not in {one.VAR_POSITIONAL, one.VAR_KEYWORD}
    )


def named_arguments(
    names: Iterable[str], given: Mapping[str, object], fixtures: Fixtures, *, of: str
) -> dict[str, Any]:
    """Return a value for each name: one that is `given`, or else a fixture. `of` names the function."""
    arguments = {}
    for name in names:
        try:
            arguments[name] = given[name] if name in given else fixtures(name)
        except UsageError as error:
            raise UsageError(
                f"{of} takes {name!r}, which is not a fixture of this test",
                advice=f"Besides fixtures, it can take {' and '.join(given)}. {error.advice}",
            ) from None
    return arguments
