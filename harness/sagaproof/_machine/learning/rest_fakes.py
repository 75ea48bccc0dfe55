"""The lessons of all REST fakes of a machine: set them, watch the responses, and describe them."""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any, Final, get_args

from sagaproof._rest.dialect import RestDialect
from sagaproof._rest.lessons import Action, Lesson
from sagaproof._rest.shaping import Served, Shaping
from sagaproof._world.system import dialect_of
from sagaproof._world.world import World
from sagaproof.errors import UsageError

type Lessons = Mapping[str, tuple[Lesson, ...]]
"""The lessons of each service, in the order in which they apply."""

_ROUTES_SHOWN: Final = 3


class RestFakes:
    """The REST fakes of a world. It is false if there is none."""

    def __init__(self, world: World) -> None:
        self._shapings: dict[str, Shaping] = {}
        for name, system in world.systems.items():
            dialect = dialect_of(system)
            if isinstance(dialect, RestDialect):
                self._shapings[name] = dialect.shaping

    def __bool__(self) -> bool:
        return bool(self._shapings)

    @property
    def lessons(self) -> Lessons:
        """The lessons that apply now."""
        return {name: shaping.lessons for name, shaping in self._shapings.items() if shaping.lessons}

    @lessons.setter
    def lessons(self, lessons: Lessons) -> None:
        for name, shaping in self._shapings.items():
            shaping.lessons = lessons.get(name, ())

    @contextmanager
    def recording(self) -> Iterator[list[Served]]:
        """Collect the responses that lessons may change."""
        served: list[Served] = []
        for shaping in self._shapings.values():
            shaping.served = served
        try:
            yield served
        finally:
            for shaping in self._shapings.values():
                shaping.served = None


def lessons_about(lessons: Lessons, served: Iterable[Served]) -> Lessons:
    """Return the lessons that apply to some responses."""
    routes = {(one.service, one.route) for one in served}
    kept = {name: tuple(one for one in own if (name, one.route) in routes) for name, own in lessons.items()}
    return {name: own for name, own in kept.items() if own}


def parse_lessons(given: Mapping[str, Iterable[Sequence[Any]]]) -> Lessons:
    """Return the lessons that a kept test spells out. Raises `UsageError` if they have another form."""
    try:
        lessons = {name: tuple(Lesson(*one) for one in own) for name, own in given.items()}
    except AttributeError, TypeError:
        pass
    else:
        every = [lesson for own in lessons.values() for lesson in own]
        if all(one.action in get_args(Action) and isinstance(one.path, tuple) for one in every):
            return lessons
    raise UsageError(
        f"replay was given learned={given!r:.80}",
        advice="Pass what the generated test has, or leave it out to have the responses learned again.",
    )


def note_about(lessons: Lessons) -> str:
    """Return the note that tells the user about these guesses."""
    routes = list(dict.fromkeys(lesson.route for own in lessons.values() for lesson in own))
    shown = ", ".join(routes[:_ROUTES_SHOWN])
    if len(routes) > _ROUTES_SHOWN:
        shown += f" and {len(routes) - _ROUTES_SHOWN} more"
    return (
        f"the responses to {shown} were adapted to the errors of the tools, with made-up values. "
        "Give them the vendor's form with respond= or openapi= of rest()"
    )
