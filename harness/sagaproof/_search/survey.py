"""Find all the writes of a saga whose test declares only some, including those of its error paths."""

from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import replace
from itertools import product
from typing import Final, NamedTuple

from sagaproof._intercept.unobserved import UnobservedCall
from sagaproof._model.plan import EMPTY, Injection, Plan
from sagaproof._sandbox import real_time
from sagaproof._search.draft import Draft
from sagaproof._search.settings import Settings
from sagaproof._search.subject import Subject, runner_of
from sagaproof._wire.observed import ObservedSystem
from sagaproof._wire.undos_elsewhere import services_for_undos
from sagaproof._world.system import System
from sagaproof.errors import SagaproofError

_ROUNDS: Final = 3
"""The first finds the steps, the second their undos, and the third the calls that follow those."""

_CALLS_MAX: Final = 30
_SECONDS_MAX: Final = 15.0
"""The real time for the faults of one round. The declarations are only advice, so they may be incomplete."""

_FAULTS: Final = ("422", "503")


class Seen(NamedTuple):
    """The operations that some runs have `called`, their other calls, and the test's handwritten `fakes`."""

    called: Collection[str]
    unobserved: list[UnobservedCall]
    fakes: Collection[str] = ()


def completed_declarations(subject: Subject, settings: Settings, seen: Seen, *, has_problems: bool) -> str:
    """Return the `systems=` that declares every write of a saga, or nothing if the test has them all."""
    services = [one.spec for one in subject.systems.values() if isinstance(one, ObservedSystem)]
    others = {name: one for name, one in subject.systems.items() if not isinstance(one, ObservedSystem)}
    draft = Draft(services, others, adds_guesses=not has_problems)
    reached = {operation.partition(".")[0] for operation in seen.called}
    fakes = () if any(spec.is_object and spec.name in reached for spec in services) else seen.fakes
    for name in fakes:
        draft.watch(name)
    is_worth_running = draft.complete(seen.unobserved, seen.called) or bool(fakes)
    for _ in range(_ROUNDS):
        more = _try_draft(subject, settings, draft, others) if is_worth_running else None
        if more is None:
            break
        is_worth_running = draft.complete(more.unobserved, {*seen.called, *more.called})
    if not draft.is_changed:
        return ""
    kept = (
        [f"# and your other systems: {', '.join(used)}"] if (used := sorted(reached & others.keys())) else []
    )
    lines = ["systems=[", *(f"    {line}" for line in (*draft.lines(), *kept)), "],"]
    return "\n".join(f"    {line}" for line in lines)


def _try_draft(
    subject: Subject, settings: Settings, draft: Draft, others: Mapping[str, System]
) -> Seen | None:
    """Let each call of the draft fail, and return what the saga does. Nothing is judged."""
    systems = {**others, **{name: ObservedSystem(spec) for name, spec in draft.services.items()}}
    script = subject.scripts[0]
    called: set[str] = set()
    try:
        systems |= services_for_undos(systems)
        drafted = replace(subject, systems=systems, invariants=(), state=None)
        with runner_of(drafted, replace(settings, coverage=False)) as runner:
            points = []
            with suppress(SagaproofError):  # such as the error for an undeclared write
                points = [call.first.point for call in runner.run(script, EMPTY).calls]
                called.update(point.operation for point in points)
            deadline = real_time.monotonic() + _SECONDS_MAX
            for point, fault in product(points[:_CALLS_MAX], _FAULTS):
                if real_time.monotonic() > deadline:
                    break
                with suppress(SagaproofError):
                    history = runner.run(script, Plan.of(Injection(point, fault)))
                    called.update(call.operation.full for call in history.calls)
            return Seen(called, runner.env.dispatcher.unobserved.found())
    except Exception:  # noqa: BLE001  # the test may depend on the world of its own campaign
        return None
