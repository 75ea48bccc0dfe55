"""Find the earlier calls of a run with which a call is concurrent."""

from sagaproof._model.point import Point
from sagaproof._sandbox.strands import Moment, now


class Siblings:
    """The moment at which each call of a run began."""

    def __init__(self) -> None:
        self._calls: dict[tuple[int, int], list[tuple[Point, Moment]]] = {}
        """By saga and by process."""
        self._has_several_strands = False

    def beside(self, point: Point, saga: int) -> tuple[Point, ...]:
        """Note that the caller makes an attempt, and return its `Called.beside`."""
        moment = now() if point.attempt == 1 else None
        if moment is None:
            return ()
        calls = self._calls.setdefault((saga, point.restart), [])
        calls.append((point, moment))
        self._has_several_strands |= moment.strand is not calls[0][1].strand
        if not self._has_several_strands:
            return ()
        return tuple(earlier for earlier, began in calls[:-1] if not began.precedes(moment))

    def cancelled(self, beside: tuple[Point, ...], saga: int) -> tuple[Point, ...]:
        """Return the `Called.cancelled` of an attempt."""
        if not beside:
            return ()
        moments = dict(self._calls[saga, beside[0].restart])
        return tuple(point for point in beside if moments[point].strand.is_cancelled())
