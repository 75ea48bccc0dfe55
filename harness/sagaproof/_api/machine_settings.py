"""Combine the options of an `AgentMachine` with those of the project and of the pytest session."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import AbstractContextManager, contextmanager, nullcontext
from dataclasses import replace
from typing import Final, NamedTuple

from sagaproof._api.explored_test import Exploration
from sagaproof._api.options import Options, ProjectOptions, merge_settings, validate
from sagaproof._checks.mistakes import title_of
from sagaproof._model.operation import Operation
from sagaproof._model.redacted_names import shown_names, with_shown_names
from sagaproof._problems.cause import Cause
from sagaproof._problems.identity import Accepted
from sagaproof._search.explorer import Progress
from sagaproof._search.settings import Settings


class Invocation(NamedTuple):
    """The command-line options and the baseline of a pytest session, for the machines of one test.

    `has_baseline` says that a baseline is written, or that one has entries for this test. `show` prints a
    line while the test runs, and `on_progress` updates one. `around_search` encloses each machine.
    """

    options: Options
    accepted: tuple[Accepted, ...] = ()
    has_baseline: bool = False
    show: Callable[[str], None] = lambda _text: None
    on_progress: Callable[[Progress], None] = lambda _progress: None
    around_search: Callable[[], AbstractContextManager[None]] = nullcontext


_ACTIVE: Final = [Invocation(Options())]


@contextmanager
def invoked(invocation: Invocation) -> Iterator[None]:
    """Apply an invocation to the machines that run in this context."""
    _ACTIVE.append(invocation)
    try:
        yield
    finally:
        _ACTIVE.pop()


def around_search() -> AbstractContextManager[None]:
    """Return the context in which the pytest session shows a machine's progress and handles interrupts."""
    return _ACTIVE[-1].around_search()


def announce(cause: Cause, operations: Mapping[str, Operation]) -> None:
    """Tell the user of a problem that a machine has just found."""
    title = with_shown_names(title_of(cause.mistake, cause.step, cause.operation), shown_names(operations))
    announce_text(f"found so far: {title}; still searching")


def announce_text(text: str) -> None:
    """Print a line while a machine searches. In its first seconds, a later line or progress prints it."""
    _ACTIVE[-1].show(text)


def show_progress(progress: Progress) -> None:
    """Tell the user how far the search of a machine is."""
    _ACTIVE[-1].on_progress(progress)


def machine_settings(project: ProjectOptions, exploration: Exploration) -> Settings:
    """Return the settings of a machine. The command line overrides its own options, and those the project.

    A machine runs whole in every shard.
    """
    invocation = _ACTIVE[-1]
    settings = merge_settings([project, exploration.options, invocation.options], base=exploration.base)
    settings = exploration.with_conditions(settings)
    return replace(settings, shard=None, accepted=invocation.accepted, has_baseline=invocation.has_baseline)


def replay_settings(settings: Settings, level: str | None) -> Settings:
    """Return the settings of a regression test, which has its own level and ignores the baseline."""
    options = validate({"level": level}, "the arguments of replay")
    return replace(merge_settings([options], base=settings), accepted=(), coverage=False)
