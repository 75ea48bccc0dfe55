"""Apply checks and sometimes properties to histories, isolating the exceptions that they raise."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence

from sagaproof._checks.analysis.storage_damage import is_excused
from sagaproof._checks.campaign_check import Check
from sagaproof._checks.protocol import NOT_REACHED, Facts, RunCheck, RunName, State, Verdict, verdict_of
from sagaproof._model.history import History
from sagaproof._search.campaign_checks import Folds
from sagaproof._search.results import CheckError, Record
from sagaproof._search.settings import Settings
from sagaproof._search.sometimes import Reached
from sagaproof._sometimes.protocol import Sometimes

__all__ = ["Judge"]

_ERRORS_MAX = 1000  # bounds the number of distinct errors recorded


class Judge:
    """Produces verdicts without touching a campaign. Check errors go to `errors` and to `on_error`."""

    def __init__(
        self,
        checks: Sequence[Check],
        settings: Settings,
        sometimes: Sequence[Sometimes] = (),
        on_error: Callable[[str, RunName | None], None] | None = None,
    ) -> None:
        self._checks = tuple(check for check in checks if isinstance(check, RunCheck))
        self._on_error = on_error
        self._broken: set[str] = set()
        self._sets: dict[frozenset[str], frozenset[str]] = {}
        self.errors: list[CheckError] = []
        self.folds = Folds(checks, self._note_fold)
        self.sometimes = Reached(sometimes, settings, self.note_error)

    def judge(self, history: History) -> tuple[Record, dict[str, Verdict]]:
        """Return the record of a run and its violations."""
        violated: dict[str, Verdict] = {}
        held: list[str] = []
        for check in self._checks:
            try:
                verdict = check.judge(history)
                if verdict is NOT_REACHED:
                    continue
                state = verdict_of(verdict).state
            except Exception as error:  # noqa: BLE001  # a broken check must not lose the findings
                self.note_broken(
                    check, f"under plan '{history.plan}'", error, (history.script.name, history.plan)
                )
                continue
            if state is State.HELD:
                held.append(check.slug)
            elif state is State.VIOLATED and not is_excused(history, check.slug, verdict):
                violated[check.slug] = verdict
        return Record(history.plan, history.claim, self._same(violated), self._same(held)), violated

    def _same(self, slugs: Iterable[str]) -> frozenset[str]:
        """Intern a set of slugs, since most runs share one of a few."""
        made = frozenset(slugs)
        return self._sets.setdefault(made, made)

    def applies(self, check: Check, facts: Facts) -> bool:
        """Return whether a check applies. One that raises does not."""
        try:
            return check.applies(facts)
        except Exception as error:  # noqa: BLE001  # as above
            self.note_broken(check, "when asked whether it applies", error)
            return False

    def note_broken(self, check: Check, when: str, error: Exception, run: RunName | None = None) -> None:
        self.note_error(_broken(check, when, error), run=run)

    def _note_fold(self, check: Check, when: str, error: Exception) -> None:
        self.note_error(_broken(check, when, error), f"over runs {check.slug}")

    def note_error(self, text: str, once: str = "", run: RunName | None = None) -> None:
        """Record a check error, unless its text or its `once` key was already recorded."""
        if once and once in self._broken:
            return
        self._broken.update((once,) if once else ())
        if len(self.errors) < _ERRORS_MAX and all(text != error.text for error in self.errors):
            self.errors.append(CheckError(text, once, run))
            if self._on_error is not None:
                self._on_error(text, run)

    def compare(self, history: History) -> None:
        """Feed a history to the campaign checks."""
        self.folds.observe(history)

    def met(self, history: History) -> tuple[int, ...]:
        """Return how many stages of each sometimes property a run met."""
        return self.sometimes.met(history)


def _broken(check: Check, when: str, error: Exception) -> str:
    return f"check {check.slug} broke {when}: {type(error).__name__}: {error}"
