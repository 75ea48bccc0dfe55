"""Turn a variant of the reference saga into a planted bug or a control."""

from collections.abc import Sequence
from typing import Any

from sagaproof.planted import Planted
from sagaproof_scenarios.planted.reference import Reference, Step
from sagaproof_scenarios.planted.steps import PAIR, saga


def plant(
    name: str,
    bug: str,
    story: str,
    saga_class: type[Reference],
    steps: Sequence[Step] = PAIR,
    *,
    expect: Sequence[str],
    faults: int = 1,
    families: Sequence[str] = (),
    recovers: bool = False,
    **options: Any,
) -> Planted:
    """Return a planted bug, which one of the checks in `expect` must detect."""
    scenario = saga(name, story, saga_class, steps, recovers=recovers, **options)
    return Planted(name, bug, story, scenario, tuple(expect), faults, tuple(families))


def control(
    name: str,
    story: str,
    saga_class: type[Reference],
    steps: Sequence[Step] = PAIR,
    *,
    faults: int = 2,
    families: Sequence[str] = (),
    recovers: bool = True,
    **options: Any,
) -> Planted:
    """Return a control, which must have no findings with up to `faults` faults."""
    scenario = saga(name, story, saga_class, steps, recovers=recovers, **options)
    return Planted(name, "control", story, scenario, faults=faults, families=tuple(families))
