"""The settings of a scenario, as in `Scenario(settings=Settings(faults=1))`. `@explore` takes keywords."""

from sagaproof._search.settings import Exclusion, Settings

__all__ = ["Exclusion", "Settings"]
