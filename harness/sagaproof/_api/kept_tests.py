"""Keep a regression test meaningful after the code has changed: it never skips, and never tests nothing."""

from collections.abc import Collection, Iterator, Mapping
from contextlib import contextmanager
from typing import Final

from sagaproof._checks.analysis.agent_steps import step_of, steps_of
from sagaproof._model.history import History
from sagaproof._model.plan import Plan
from sagaproof._model.script import calls_of
from sagaproof._rest.fake import RestFake
from sagaproof._search.subject import Subject
from sagaproof._wire.observed import ObservedSystem
from sagaproof._world.system import System

_WHAT_TO_DO: Final = "Correct the script of this test, or delete the test and keep a new finding."


def require_tools(subject: Subject, listed: Collection[str], fault_free: History, *, fits: bool) -> None:
    """Raise `AssertionError` if a script calls a tool that the agent no longer has.

    An agent need not declare its tools, and its test need not have `listed` them all. Any other tool exists
    if it calls a service. That it succeeds says less, since a dispatcher may ignore a name that it lacks.
    """
    __tracebackhide__ = True
    declared = [tool.name for tool in getattr(subject.driver, "tools", ())]
    known = sorted({*(declared or listed)})
    steps, script = steps_of(fault_free), fault_free.script
    active = {step.tool for call in fault_free.calls if (step := step_of(steps, call))}
    succeeded = {step.tool for step in steps if step.requests[-1].outcome == "ok"}
    is_trusted = fits and not declared and (active or not listed)
    existing = {*known, *active, *(succeeded if is_trusted else succeeded.intersection(listed))}
    tools = [step.tool for step in steps]
    if succeeded.issuperset(tools):  # then a further call was left out only because no request offered it
        planned = (call.tool for turn in script.calls[: script.give_up_after] for call in calls_of(turn))
        tools += [tool for tool in planned if declared and tool not in tools][:1]
    if gone := [tool for tool in tools if tool not in existing]:
        has = f" It has {', '.join(known)}." if known else ""
        raise AssertionError(f"the agent no longer has the tool {gone[0]!r}.{has} {_WHAT_TO_DO}")


def names_own_calls(plan: Plan, systems: Mapping[str, System], operations: Collection[str]) -> bool:
    """Return whether the code may have dropped each unknown operation of a plan. One of a fake is a typo."""
    owners = {one.point.operation.partition(".")[0] for one in plan if one.point.operation not in operations}
    return all(name == "tools" or isinstance(systems.get(name), ObservedSystem | RestFake) for name in owners)


@contextmanager
def in_place_of(plan: str) -> Iterator[None]:
    """Say that the single faults inside stand in for a plan."""
    text = f"The plan {plan} no longer fits the code, so this test tries each single fault instead."
    try:
        yield
    except AssertionError as failure:
        failure.add_note(text)
        raise
    print(text)  # noqa: T201  # pytest shows it with -rP


def require_faults(runs: int) -> None:
    """Raise `AssertionError` if no run had a fault."""
    if not runs:
        raise AssertionError(f"no call can get a fault, so nothing was tested. {_WHAT_TO_DO}")
