"""Example budgets for each Hypothesis profile, and the switch that runs saved examples only."""

from collections.abc import Mapping
from contextlib import AbstractContextManager
from contextvars import ContextVar
from typing import Any, Final

from hypothesis import HealthCheck, settings
from hypothesis.errors import InvalidArgument

_ALL: Final = tuple(HealthCheck)

PROFILES: Final[Mapping[str, Mapping[str, Any]]] = {
    "default": {"max_examples": 200, "stateful_step_count": 12},
    "ci": {"max_examples": 400, "stateful_step_count": 12, "derandomize": True},
    "nightly": {"max_examples": 5000, "stateful_step_count": 20},
}
"""How much a machine tries, by the profile of Hypothesis that is loaded."""

_UNSET: Final = {"max_examples": 100, "stateful_step_count": 50, "derandomize": False}
"""The defaults of Hypothesis. It does not record which values a profile has set, so these count as unset."""

_PROMOTED: Final = {"nightly": 40}
"""How many scripts that reached something new are explored with all single faults; elsewhere none."""

_SAVED: Final = ContextVar("saved_only", default=False)


def register() -> None:
    """Make the names of all profiles known to Hypothesis. One that is known already stays as it is.

    Their settings apply only to machines. For other tests, they equal the default profile.
    """
    for name in PROFILES:
        try:
            settings.get_profile(name)
        except InvalidArgument:
            settings.register_profile(name, settings.get_profile("default"))


def usual() -> settings:
    """The settings of the profile that is loaded, with a machine's values where the project has set none."""
    name = settings.get_current_profile_name()
    profile, ours = settings.get_profile(name), PROFILES.get(name, PROFILES["default"])
    if name != "nightly" or profile is not settings.get_profile("default"):  # or else `register` made it
        ours = {key: value for key, value in ours.items() if getattr(profile, key) == _UNSET[key]}
    if name not in PROFILES:  # the project's own profile has as many examples as it gives other tests
        ours = {key: value for key, value in ours.items() if key != "max_examples"}
    return settings(profile, **ours)


def at_leisure(how: settings) -> settings:
    """The same without a deadline and health checks: an example is some runs of a saga, not one call."""
    return settings(how, deadline=None, suppress_health_check=_ALL)


def promoted_at_most() -> int:
    """How many scripts are promoted under the profile that is loaded."""
    return _PROMOTED.get(settings.get_current_profile_name(), 0)


def is_saved_only() -> bool:
    """Whether nothing new is to be drawn."""
    return _SAVED.get()


def saved_only() -> AbstractContextManager[object]:
    """Draw nothing new inside."""
    return _SAVED.set(True)
