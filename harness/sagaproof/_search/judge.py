"""Apply checks and sometimes properties to histories, isolating the exceptions that they raise."""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from typing import Final, NamedTuple

from sagaproof._checks.analysis.storage_damage import is_excused
from sagaproof._checks.best_effort import BestEffort
from sagaproof._checks.campaign_check import CampaignCheck, Check, Fold, JoinedFold
from sagaproof._checks.protocol import NOT_REACHED, Facts, RunCheck, RunName, State, Verdict, verdict_of
from sagaproof._checks.surfaced import Caveat, Surfaced
from sagaproof._model.history import History
from sagaproof._model.interleaving import Saga, is_preempted, sagas_of
from sagaproof._problems.diagnosis import Cause, diagnose
from sagaproof._search.settings import Settings
from sagaproof._search.sometimes import SometimesTracker
from sagaproof._sometimes.protocol import Sometimes

__all__ = ["CampaignChecks", "CheckError", "Judge", "Verdicts"]

_ERRORS_MAX: Final = 1000  # bounds the number of distinct errors recorded

_OF_THE_WHOLE: Final = frozenset(
    {"terminates", "books-balance", "same-as-serial", "user-invariant", "user-assertion"}
)
"""With several sagas, the checks that judge the whole run. The others judge each saga."""

_REPLACED: Final = "same-as-twin"
"""With several sagas, `same-as-serial` takes its place."""


class CheckError(NamedTuple):
    """An exception from a check or sometimes property in `run`. A `once` key is reported only once."""

    text: str
    once: str = ""
    run: RunName | None = None


class Verdicts(NamedTuple):
    """A run's violations by slug, in the order of the checks; the checks that it passed; its warnings."""

    violations: dict[str, Verdict]
    passed: frozenset[str]
    caveats: tuple[Caveat, ...] = ()


class Judge:
    """Produces verdicts without touching a campaign. Check errors go to `errors` and to `on_error`."""

    def __init__(
        self,
        checks: Sequence[Check],
        settings: Settings,
        sometimes: Sequence[Sometimes] = (),
        on_error: Callable[[str, RunName | None], None] | None = None,
    ) -> None:
        self._level = settings.profile
        self.best_effort = BestEffort(settings.best_effort)
        checks = self._level.select(checks)
        self._checks = tuple(check for check in checks if isinstance(check, RunCheck))
        self._on_error = on_error
        self._interned: dict[frozenset[str], frozenset[str]] = {}
        self.errors: list[CheckError] = []
        self.campaign_checks = CampaignChecks(checks, self._campaign_check_raised)
        self.sometimes = SometimesTracker(sometimes, settings, self.add_error)

    def judge(self, history: History) -> Verdicts:
        """Apply the run checks to a history."""
        if not history.is_interleaved:
            return self._judge(history, self._checks, history)
        whole = self._judge(history, [one for one in self._checks if one.slug in _OF_THE_WHOLE], history)
        violations, passed, caveats = whole.violations, whole.passed, whole.caveats
        for saga, verdicts in self._judge_sagas(history):
            for slug, verdict in verdicts.violations.items():
                calls = tuple(saga.calls[call] for call in verdict.calls if call in range(len(saga.calls)))
                claim = f"saga {saga.history.saga}: {verdict.claim}"
                violations.setdefault(slug, verdict._replace(claim=claim, calls=calls))
            passed, caveats = passed | verdicts.passed, (*caveats, *verdicts.caveats)
        passed = passed.difference(violations)
        return Verdicts(violations, self._interned.setdefault(passed, passed), () if violations else caveats)

    def _judge_sagas(self, history: History) -> Iterator[tuple[Saga, Verdicts]]:
        checks = [one for one in self._checks if one.slug not in _OF_THE_WHOLE and one.slug != _REPLACED]
        for saga in () if history.ending.how == "hung" else sagas_of(history):
            yield saga, self._judge(saga.history, checks, history)

    def _judge(self, history: History, checks: Iterable[RunCheck], whole: History) -> Verdicts:
        violations: dict[str, Verdict] = {}
        passed: list[str] = []
        view, surfaced = self.best_effort.view(history), None
        if self._level.is_lenient:
            surfaced = Surfaced(view, requires_names=self._level.requires_names)
            history.accepted = view.accepted = frozenset(surfaced.accepted)
        for check in checks:
            try:
                verdict = (
                    check.judge(history) if view is history else self.best_effort.judge(check, history, view)
                )
                if verdict is NOT_REACHED:
                    continue
                state = verdict_of(verdict).state
            except Exception as error:  # noqa: BLE001  # a broken check must not lose the findings
                run = (whole.script.name, whole.plan)
                self.check_raised(check, f"under plan '{whole.plan}'", error, run=run)
                continue
            if state is State.HELD or (
                state is State.VIOLATED and surfaced is not None and surfaced.excuses(check.slug, verdict)
            ):
                passed.append(check.slug)
            elif state is State.VIOLATED and not is_excused(history, check.slug, verdict):
                violations[check.slug] = verdict
        slugs = frozenset(passed)  # most runs share one of a few such sets
        caveats = () if surfaced is None or violations else surfaced.caveats()
        return Verdicts(violations, self._interned.setdefault(slugs, slugs), caveats)

    def diagnose(self, history: History, violations: Mapping[str, Verdict]) -> tuple[Cause, ...]:
        """Return the cause of each violation of a history that has been judged."""
        if not violations:
            return ()
        causes: dict[str, Cause] = {}
        # After a preemption, whatever a serial run does not show too is due to the race.
        is_serial = history.is_interleaved and not is_preempted(history)
        for saga, verdicts in self._judge_sagas(history) if is_serial else ():
            own = zip(verdicts.violations, self.diagnose(saga.history, verdicts.violations), strict=True)
            causes = dict(own) | causes
        rest = {slug: verdict for slug, verdict in violations.items() if slug not in causes}
        causes.update(zip(rest, diagnose(self.best_effort.view(history), rest), strict=True))
        return tuple(causes[slug] for slug in violations)

    def applies(self, check: Check, facts: Facts) -> bool:
        """Return whether a check applies. One that raises does not."""
        try:
            return check.applies(facts)
        except Exception as error:  # noqa: BLE001  # as above
            self.check_raised(check, "in applies()", error)
            return False

    def check_raised(
        self, check: Check, when: str, error: Exception, *, once: str = "", run: RunName | None = None
    ) -> None:
        """Record an exception from a check."""
        self.add_error(
            f"check {check.slug} raised an error {when}: {type(error).__name__}: {error}", once, run
        )

    def _campaign_check_raised(self, check: Check, when: str, error: Exception) -> None:
        self.check_raised(check, when, error, once=f"on runs {check.slug}")

    def add_error(self, text: str, once: str = "", run: RunName | None = None) -> None:
        """Record a check error, unless its text or its `once` key was already recorded."""
        if len(self.errors) >= _ERRORS_MAX:
            return
        if not any(text == error.text or (once and once == error.once) for error in self.errors):
            self.errors.append(CheckError(text, once, run))
            if self._on_error is not None:
                self._on_error(text, run)


class CampaignChecks:
    """The state of each campaign check.

    A check that raises is dropped, because it has missed a run. `on_error` receives the check, the occasion
    and the exception.
    """

    def __init__(self, checks: Iterable[Check], on_error: Callable[[Check, str, Exception], None]) -> None:
        self._on_error = on_error
        self._active: dict[str, tuple[CampaignCheck, Fold]] = {}
        for check in checks:
            if isinstance(check, CampaignCheck):
                try:
                    self._active[check.slug] = (check, check.begin())
                except Exception as error:  # noqa: BLE001  # a broken check must not lose the findings
                    on_error(check, "in begin()", error)

    @property
    def checks(self) -> tuple[CampaignCheck, ...]:
        """The checks that are still active."""
        return tuple(check for check, _ in self._active.values())

    def observe(self, history: History) -> None:
        """Feed one run to every check."""
        self._observe(history, tuple(self._active))

    def _observe(self, history: History, slugs: Iterable[str]) -> None:
        for slug in slugs:
            check, fold = self._active[slug]
            try:
                fold.observe(history)
            except Exception as error:  # noqa: BLE001  # as above
                del self._active[slug]
                self._on_error(check, f"on plan '{history.plan}'", error)

    def export(self) -> tuple[dict[str, Fold], frozenset[str]]:
        """Return the mergeable folds by slug, and the slugs of the others."""
        joinable = {slug: fold for slug, (_, fold) in self._active.items() if isinstance(fold, JoinedFold)}
        return dict(joinable), frozenset(self._active.keys() - joinable.keys())

    def merge(self, later: Mapping[str, Fold], histories: Iterable[History], active: Container[str]) -> None:
        """Merge a later batch: its folds, histories for unmergeable ones, and the slugs still `active`."""
        for slug in [slug for slug in self._active if slug not in active]:
            del self._active[slug]
        for slug, fold in later.items():
            known = self._active[slug][1] if slug in self._active else None
            if isinstance(known, JoinedFold):
                known.join(fold)
        for history in histories:
            self._observe(history, [slug for slug in self._active if slug not in later])

    def conclude(self) -> Iterator[tuple[CampaignCheck, Verdict]]:
        """Return the verdict of each check."""
        for check, fold in self._active.values():
            try:
                verdict = verdict_of(fold.conclude())
            except Exception as error:  # noqa: BLE001  # as above
                self._on_error(check, "at the end", error)
            else:
                yield check, verdict
