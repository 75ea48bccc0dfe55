"""Apply checks and sometimes properties to histories, isolating the exceptions that they raise."""

from collections.abc import Callable, Container, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Final, NamedTuple

from sagaproof._checks.analysis.skipped_items import divided, parts_of
from sagaproof._checks.analysis.storage_damage import is_excused
from sagaproof._checks.base import HELD_VACUOUSLY, Builtin, vacuous_mark
from sagaproof._checks.best_effort import BestEffort
from sagaproof._checks.campaign_check import CampaignCheck, Check, Fold, JoinedFold
from sagaproof._checks.fate.derive import fates_of
from sagaproof._checks.fate.missing import missing_effects
from sagaproof._checks.fate.outcome import with_logged_failure
from sagaproof._checks.fate.policy import Caveat, Policy, Suspicion
from sagaproof._checks.protocol import Facts, RunCheck, RunName, State, Verdict, verdict_of
from sagaproof._checks.shown_verdicts import with_shown_state
from sagaproof._model.effect import Effect
from sagaproof._model.event import Responded
from sagaproof._model.history import History, amended
from sagaproof._model.interleaving import is_preempted, sagas_of
from sagaproof._model.parts import Part
from sagaproof._problems.cause import Cause
from sagaproof._problems.diagnosis import diagnose
from sagaproof._search.settings import Settings
from sagaproof._search.sometimes import SometimesTracker
from sagaproof._sometimes.protocol import Sometimes

_ERRORS_MAX: Final = 1000  # bounds the number of distinct errors recorded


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


def policy_of(settings: Settings) -> Policy:
    """Return what a test with these settings accepts."""
    return Policy(settings.profile.least, settings.delivery)


def doubted_failures(history: History) -> list[Responded]:
    """Return the failures of mocks after which a run may differ from production."""
    return [response for response in history.of(Responded) if response.doubt]


class Judge:
    """Produces verdicts without touching a campaign. Check errors go to `errors` and to `on_error`."""

    def __init__(
        self,
        checks: Sequence[Check],
        settings: Settings,
        sometimes: Sequence[Sometimes] = (),
        on_error: Callable[[str, RunName | None], None] | None = None,
    ) -> None:
        self.policy = policy_of(settings)
        self._secret_names = settings.redact
        self._fallbacks = settings.fallbacks
        self.best_effort = BestEffort(settings.best_effort)
        checks = [self._with_policy(check) for check in settings.profile.select(checks)]
        self._checks = tuple(check for check in checks if isinstance(check, RunCheck))
        self._on_error = on_error
        self._interned: dict[frozenset[str], frozenset[str]] = {}
        self.errors: list[CheckError] = []
        self.has_doubts = False
        """Whether an assumed exception may have missed a handler, and the checks that it leads to."""
        self.campaign_checks = CampaignChecks(checks, self._campaign_check_raised)
        self.sometimes = SometimesTracker(sometimes, settings, self.add_error)

    def _with_policy(self, check: Check) -> Check:
        if isinstance(check, Builtin):
            return check.under(self.policy)
        return check

    def judge(self, history: History) -> Verdicts:
        """Apply the run checks to a history. What rests on the guessed form of a failure is a warning."""
        verdicts, doubted = self._judge_whole(history), doubted_failures(history)
        self.has_doubts |= bool(doubted)
        if not doubted:
            return verdicts
        others = [self._judge_whole(other).violations for other in history.other_classes]
        if verdicts.violations and history.has_all_classes and all(others):
            own = verdicts.violations
            shared = {slug: one for slug, one in own.items() if all(slug in other for other in others)}
            return verdicts._replace(violations=shared or own)
        if not verdicts.violations and not any(others):
            return verdicts
        caveat = Suspicion("unknown-outcome", doubted[0].point.operation)
        return Verdicts({}, verdicts.passed, (*verdicts.caveats, caveat))

    def _judge_whole(self, history: History) -> Verdicts:
        parts = self._parts(history)
        if parts is None:
            return self._judge(history, self._checks, history)
        # Most checks assume one saga with one outcome, so they get each part separately.
        violations, passed, caveats = self._judge(history, self._in_scope("run"), history)
        if not history.is_interleaved:
            caveats = ()
        refuted_marks: set[str] = set()  # a check is vacuous only if no part has tested it
        for name, part in parts:
            verdicts = self._judge(part.history, self._in_scope("saga"), history)
            for slug, verdict in verdicts.violations.items():
                # The history of a part numbers its calls anew, but the report shows the whole run.
                calls = tuple(part.calls[call] for call in verdict.calls if call in range(len(part.calls)))
                claim = f"{name}: {verdict.claim}"
                violations.setdefault(slug, replace(verdict, claim=claim, calls=calls, fates=()))
            passed |= verdicts.passed
            refuted_marks |= set(map(vacuous_mark, verdicts.passed)) - verdicts.passed
            caveats += verdicts.caveats
        passed -= refuted_marks
        if violations:
            passed = passed.difference(violations)  # one part may pass a check that another violates
            caveats = ()
        return Verdicts(violations, self._interned.setdefault(passed, passed), caveats)

    def _parts(self, history: History) -> list[tuple[str, Part]] | None:
        """Return the sagas of `world.together` or the items of a loop, with their names, or None."""
        if history.is_interleaved:
            if history.ending.how == "hung":
                return []  # its sagas were stopped halfway, and `terminates` reports that for the whole run
            return [(f"saga {saga.history.saga}", saga) for saga in sagas_of(history)]
        if not history.skips_failed_items:
            return None
        division = divided(self._with_declarations(history), self._missing_in)
        return None if division is None else list(parts_of(history, division))

    def _missing_in(self, history: History) -> list[Effect]:
        return [fate.effect for fate in missing_effects(self._with_declarations(history))]

    def _in_scope(self, scope: str) -> list[RunCheck]:
        """Return the checks for a whole run or for each of its parts. Custom ones judge parts."""
        checks = []
        for check in self._checks:
            check_scope = check.traits.scope if isinstance(check, Builtin) else "saga"
            if check_scope == scope:
                checks.append(check)
        return checks

    def view(self, history: History) -> History:
        """Return a history as the built-in checks read it."""
        return with_logged_failure(self._with_declarations(history))

    def _with_declarations(self, history: History) -> History:
        if history.logs and self.policy.is_strict:
            # Strict asks for escalations. A runner that a machine shares with lower levels has the log too.
            history = amended(history, logs=())
        view = self.best_effort.view(history)
        return amended(view, fallbacks=self._fallbacks) if self._fallbacks else view

    def _judge(self, history: History, checks: Iterable[RunCheck], whole: History) -> Verdicts:
        violations: dict[str, Verdict] = {}
        passed: list[str] = []
        view = self.view(history)
        if self._fallbacks:  # for the checks that do not read the view
            history = amended(history, fallbacks=self._fallbacks)
        for check in checks:
            try:
                verdict = self._verdict(check, history, view)
            except Exception as error:  # noqa: BLE001  # a broken check must not lose the findings
                run = (whole.script.name, whole.plan)
                self.check_raised(check, f"under plan '{whole.plan}'", error, run=run)
                continue
            if verdict.state is State.HELD:
                passed.append(check.slug)
                if verdict is HELD_VACUOUSLY:
                    passed.append(vacuous_mark(check.slug))
            elif verdict.state is State.VIOLATED and not is_excused(history, check, verdict):
                violations[check.slug] = with_shown_state(verdict, view, self._secret_names)
        slugs = frozenset(passed)  # most runs share one of a few such sets
        slugs = self._interned.setdefault(slugs, slugs)
        if violations:
            return Verdicts(violations, slugs)
        return Verdicts(violations, slugs, self.policy.caveats(fates_of(view)))

    def _verdict(self, check: RunCheck, history: History, view: History) -> Verdict:
        if isinstance(check, Builtin):
            if view is history:
                return check.judge(history)
            return self.best_effort.judge(check, history, view)
        # A custom check knows no policy. It learns from `History.is_named` what the level accepts.
        fates = fates_of(view)
        accepted = frozenset(
            fate.effect.id for fate in (*fates.left, *fates.rows) if self.policy.accepts(fate)
        )
        if accepted:
            history = amended(history, accepted=accepted)
        return verdict_of(check.judge(history))

    def diagnose(self, history: History, violations: Mapping[str, Verdict]) -> tuple[Cause, ...]:
        """Return the cause of each violation of a history that has been judged."""
        if not violations:
            return ()
        causes: dict[str, Cause] = {}
        # After a preemption, whatever a serial run does not show too is due to the race.
        for _, part in () if is_preempted(history) else self._parts(history) or ():
            found = self._judge(part.history, self._in_scope("saga"), history).violations
            for slug, cause in zip(found, self.diagnose(part.history, found), strict=True):
                causes[slug] = causes.get(slug, cause).followed_by(cause)  # the first leads, as in `judge`
        rest = {slug: verdict for slug, verdict in violations.items() if slug not in causes}
        causes.update(zip(rest, diagnose(self.view(history), rest, self.policy), strict=True))
        return tuple(causes[slug] for slug in violations)

    def applies(self, check: Check, facts: Facts) -> bool:
        """Return whether a check applies. One that raises does not."""
        try:
            return check.applies(facts) and not self.has_doubts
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
        for error in self.errors:
            if text == error.text or (once and once == error.once):
                return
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
        for slug, (_, fold) in list(self._active.items()):
            if slug not in active:
                del self._active[slug]  # it raised in the worker
            elif slug in later and isinstance(fold, JoinedFold):
                fold.join(later[slug])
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
