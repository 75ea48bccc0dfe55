"""Follow up the probe calls that went wrong, and keep what helps.

An exception about a response is repaired at once. Guesses and other arguments come only after the ordinary
search has failed, since the tool may just need another one to be called first.
"""

import re
from collections.abc import Hashable, Mapping, Sequence
from typing import Any, Final

from sagaproof._machine.learning.argument_repairs import ArgumentRepairs, complaint_of
from sagaproof._machine.learning.attempts import Attempt, Attempts, Call, Progress
from sagaproof._machine.learning.response_search import ResponseSearch
from sagaproof._machine.routes import Routes
from sagaproof._machine.run_script import ScriptRuns
from sagaproof._rest.lessons import MISSING
from sagaproof._rest.shaping import Served
from sagaproof._wire.normalize import leaves

_RUNS_PER_TOOL: Final = 120
_FAILURES_PER_TOOL: Final = 8
_ARGUMENT_TRIES: Final = 24
_TEXT_MAX: Final = 200


class Learner:
    """Learns for one machine. `fakes` has the lessons so far."""

    def __init__(self, trials: ScriptRuns, routes: Routes) -> None:
        self._attempts = Attempts(trials, routes)
        self.fakes = self._attempts.fakes
        self._responses = ResponseSearch(self._attempts)
        self._failures: dict[str, dict[Hashable, Call]] = {}
        """For each tool, the first call that went wrong in each way."""
        self._waiting: list[Call] = []
        self._steps: dict[str, Call] = {}
        self._furthest: dict[str, Attempt] = {}

    def note_working(self, call: Call, served: Sequence[Served]) -> None:
        """Note a probe call that did what it should."""
        self._responses.note_working(call, [(one.service, one.route) for one in served])

    def note_step(self, call: Call) -> None:
        """Note a probe call with an effect, which the agent offers to roll back."""
        self._steps.setdefault(call.tool, call._replace(must_write=False, is_undone=True))

    def repair_start(self) -> bool:
        """Adapt the responses that the agent reads before its first turn. Return whether that has helped."""
        return bool(self.fakes) and self._attempt(Call("", {}), may_guess=True).progress.works

    def repair_rollbacks(self) -> None:
        """Adapt the responses to undos, since one that fails on a made-up form would look like a bug."""
        for call in self._steps.values() if self.fakes else ():
            attempt = self._attempts.make(call, self.fakes.lessons)
            if not attempt.progress.works:
                self._responses.improve(attempt, may_guess=False)

    def note_failure(self, call: Call, served: Sequence[Served], said: str) -> None:
        """Note a probe call that failed, or may have."""
        known = self._failures.setdefault(call.tool, {})
        way = (tuple(dict.fromkeys(one.route for one in served)), _without_values(said, call.args))
        if way not in known and len(known) < _FAILURES_PER_TOOL:
            known[way] = call
            if served:
                self._waiting.append(call)

    def repair_responses(self) -> list[str]:
        """Follow up the latest failures, between two probe runs. Return the tools to call again."""
        before, calls, self._waiting = self.fakes.lessons, self._waiting, []
        for call in calls:
            if self._has_runs_left(call.tool):
                self._attempt(call, may_guess=False)
        return [] if self.fakes.lessons == before else [call.tool for call in calls]

    def failing_tools(self) -> list[str]:
        """Return the tools that have failed at least once."""
        return list(self._failures)

    def try_harder(self, tool: str, repairs: ArgumentRepairs, *, must_write: bool) -> dict[str, Any] | None:
        """Try other arguments, and then guesses. If the tool gets further, return the arguments it needs."""
        if not self._has_runs_left(tool):
            return None
        lessons = self.fakes.lessons
        calls = [call._replace(must_write=must_write) for call in self._failures[tool].values()]
        failures = [self._attempt(call, may_guess=False) for call in calls]
        first, repaired = max(failures, key=_rank), self.fakes.lessons
        best = self._search_arguments(first, repairs)
        if best is first:
            self.fakes.lessons = repaired  # what other arguments needed is of no use
        if not best.progress.works and self._has_runs_left(tool):
            best = self._attempt(best.call, may_guess=True)
        if not (best.progress.works or best.progress > first.progress or best.is_blocked):
            return None if self.fakes.lessons == lessons else {}
        # After other calls, an argument that was right all along may be an id that only they produce.
        kept = first.call.args if first.call.earlier else {}
        return {name: value for name, value in best.call.args.items() if kept.get(name, MISSING) != value}

    def exception_of(self, tool: str) -> tuple[str, str] | None:
        """Return the text and the place of the exception behind the failure of a tool, if there is one."""
        attempt = self._furthest.get(tool)
        if attempt is None or attempt.error is None:
            return None
        code, line = attempt.error.line
        return attempt.error.text[:_TEXT_MAX], f"{code.co_filename}:{line}"

    def _has_runs_left(self, tool: str) -> bool:
        return self._attempts.counts[tool] < _RUNS_PER_TOOL

    def _attempt(self, call: Call, *, may_guess: bool) -> Attempt:
        attempt = self._attempts.make(call, self.fakes.lessons)
        if not attempt.progress.works and self._has_runs_left(call.tool):
            attempt = self._responses.improve(attempt, may_guess=may_guess)
        self._keep_if_furthest(attempt)
        return attempt

    def _keep_if_furthest(self, attempt: Attempt) -> None:
        known = self._furthest.get(attempt.call.tool)
        if known is None or known.call == attempt.call or _rank(attempt) > _rank(known):
            self._furthest[attempt.call.tool] = attempt

    def _search_arguments(self, first: Attempt, repairs: ArgumentRepairs) -> Attempt:
        """Go on from each call that fails in a new way, and back to an earlier one at a dead end."""
        best, tried, seen = first, [first.call.args], _signs_of(first)
        stack = [(first, repairs.of(first))]
        while stack and not best.progress.works and len(tried) <= _ARGUMENT_TRIES:
            earlier, proposals = stack[-1]
            args = next(proposals, None)
            if args is None:
                stack.pop()
                continue
            if args in tried:
                continue
            tried.append(args)
            attempt = self._attempts.make(first.call._replace(args=args), self.fakes.lessons)
            if _signs_of(attempt) <= seen or attempt.progress < earlier.progress:
                continue
            seen |= _signs_of(attempt)
            if not attempt.progress.works and self._has_runs_left(first.call.tool):
                attempt = self._responses.improve(attempt, may_guess=False)
            self._keep_if_furthest(attempt)
            best = max(best, attempt, key=_rank)
            if not attempt.is_blocked and not _stops_sooner(attempt, earlier):
                stack.append((attempt, repairs.of(attempt)))
        return best


def _rank(attempt: Attempt) -> tuple[Progress, bool, int]:
    return attempt.progress, attempt.is_blocked, len(attempt.lines)


def _stops_sooner(attempt: Attempt, earlier: Attempt) -> bool:
    """Return whether other arguments have only failed a check that the earlier ones had passed."""
    if attempt.progress > earlier.progress:
        return False
    return 2 + len(attempt.lines) < len(earlier.lines)  # the lines of two handlers may differ


def _signs_of(attempt: Attempt) -> set[Hashable]:
    """Return what may show that a call has failed in a new way: its progress, its lines and its words."""
    words = re.findall(r"[^\W\d]+", complaint_of(attempt))
    own_words = re.findall(r"[^\W\d]+", " ".join(value for _, value in leaves(attempt.call.args)))
    # An error that lists the missing arguments only gets shorter.
    others = frozenset(words) - frozenset(own_words)
    return {attempt.progress, *attempt.lines, *others, len(others)}


def _without_values(text: str, args: Mapping[str, Any]) -> str:
    """Return an error without what it quotes, so that `no order 7` is like `no order nobody`."""
    for value in sorted((value for _, value in leaves(args)), key=len, reverse=True):
        text = text.replace(value, "") if len(value) > 1 else text
    return re.sub(r"\d+", "", text)
