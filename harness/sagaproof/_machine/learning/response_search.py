"""Search for the lessons with which a call gets further, and adopt them if no other call suffers."""

from collections.abc import Hashable, Iterator
from typing import Final, NamedTuple

from sagaproof._machine.learning.attempts import Attempt, Attempts, Call, Progress
from sagaproof._machine.learning.response_repairs import guesses, repairs
from sagaproof._machine.learning.rest_fakes import Lessons
from sagaproof._machine.learning.validation_errors import complaints_of
from sagaproof._rest.lessons import MISSING

_RUNS_PER_SEARCH: Final = 40
_REPAIRS_PER_STEP: Final = 8
_GUESSES_PER_SEARCH: Final = 12
_WITNESSES_MAX: Final = 4


class _Step(NamedTuple):
    """An attempt. After a guess, it counts only with more progress than there was `before_guess`."""

    attempt: Attempt
    before_guess: Progress | None


class ResponseSearch:
    """Changes the lessons of the fakes."""

    def __init__(self, attempts: Attempts) -> None:
        self._attempts = attempts
        self._witnesses: dict[tuple[str, str], dict[str, Call]] = {}
        """For each service and route, a call of each tool that works with its present responses."""

    def note_working(self, call: Call, routes: list[tuple[str, str]]) -> None:
        """Note a call that later lessons about these routes must not break."""
        for route in routes:
            self._witnesses.setdefault(route, {}).setdefault(call.tool, call)

    def improve(self, first: Attempt, *, may_guess: bool) -> Attempt:
        """Return the attempt under the lessons that get furthest, which apply from now on."""
        best = self._search(first, may_guess=may_guess)
        if first.call.is_undone and not best.progress.works:
            return first  # the rollback may have good reasons to escalate
        if best is first or self._breaks_others(first, best):
            return first
        self._attempts.fakes.lessons = best.lessons
        if best.progress.works:
            self.note_working(best.call, [(one.service, one.route) for one in best.served])
        return best

    def _search(self, first: Attempt, *, may_guess: bool) -> Attempt:
        """Go on from each attempt that fails in a new way, and back to an earlier one at a dead end."""
        best, seen, tried = first, {_course_of(first)}, [first.lessons]
        guesses_left = _GUESSES_PER_SEARCH
        stack = [(_Step(first, None), _proposals(first, may_guess=may_guess))]
        while stack and not best.progress.works and len(tried) <= _RUNS_PER_SEARCH:
            step, proposals = stack[-1]
            lessons, is_guess = next(proposals, (None, False))
            if lessons is None or (is_guess and not guesses_left):
                stack.pop()
                continue
            if lessons in tried:
                continue
            tried.append(lessons)
            guesses_left -= is_guess
            attempt = self._attempts.make(first.call, lessons)
            if _course_of(attempt) in seen or _is_setback(attempt, step.attempt, is_guess=is_guess):
                continue
            seen.add(_course_of(attempt))
            before_guess = step.attempt.progress if is_guess else step.before_guess
            if _rank(attempt) > _rank(best) and (before_guess is None or attempt.progress > before_guess):
                best = attempt
            if not is_guess and _rank(attempt) > _rank(step.attempt):
                stack.pop()  # that exception is dealt with, so its other repairs are of no use
            stack.append((_Step(attempt, before_guess), _proposals(attempt, may_guess=may_guess)))
        return best

    def _breaks_others(self, before: Attempt, after: Attempt) -> bool:
        calls: dict[str, Call] = {}
        for service, lessons in after.lessons.items():
            for lesson in lessons:
                if lesson not in before.lessons.get(service, ()):
                    calls |= self._witnesses.get((service, lesson.route), {})
        witnesses = sorted(calls.values(), key=lambda call: not call.must_write)[:_WITNESSES_MAX]
        return not all(self._attempts.make(call, after.lessons).progress.works for call in witnesses)


def _proposals(attempt: Attempt, *, may_guess: bool) -> Iterator[tuple[Lessons, bool]]:
    """Yield lessons to try, and whether each is a guess. A failure after a write is always worth one."""
    proposed = [attempt.lessons]
    for edits in repairs(attempt):
        if len(proposed) > _REPAIRS_PER_STEP:
            break
        if edits.lessons not in proposed:
            proposed.append(edits.lessons)
            yield edits.lessons, False
    if may_guess or attempt.progress.has_effect:
        for edits in guesses(attempt):
            yield edits.lessons, True


def _course_of(attempt: Attempt) -> Hashable:
    """Return what tells two attempts apart. An error may quote a response, which each lesson changes."""
    error = attempt.error
    return attempt.progress, frozenset(attempt.lines), None if error is None else _gist_of(attempt)


def _gist_of(attempt: Attempt) -> Hashable:
    assert attempt.error is not None
    error = attempt.error.error
    if complaints := complaints_of(error):
        return tuple((one.location, one.kind) for one in complaints)
    reads = attempt.reads[: attempt.error.reads_before]
    # One line may fail in the same words on several fields, as `f(a.get("x")) + f(a.get("y"))` does.
    return attempt.error.text, len({read.place.key for read in reads if read.place.value is MISSING})


def _is_setback(attempt: Attempt, earlier: Attempt, *, is_guess: bool) -> bool:
    if attempt.is_blocked and not earlier.is_blocked:
        return attempt.is_looping  # or else it has got as far as a host that the test has to declare
    if attempt.is_looping or attempt.progress < earlier.progress:
        return True
    if attempt.progress > earlier.progress or attempt.error is None:
        return False
    if is_guess:
        # A new field may need a repair of its own. A value that is taken back only undoes an earlier repair.
        only_adds = all(one in attempt.lessons[name] for name, own in earlier.lessons.items() for one in own)
        return not only_adds and attempt.lines.keys() <= earlier.lines.keys()
    return earlier.error is not None and attempt.error.lines_before < earlier.error.lines_before


def _rank(attempt: Attempt) -> tuple[Progress, bool, int]:
    error = attempt.error
    return attempt.progress, error is None, 0 if error is None else error.lines_before
