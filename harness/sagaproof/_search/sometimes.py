"""Count how often each sometimes property was reached, and by which run first."""

from collections.abc import Callable, Iterator, Sequence

from sagaproof._checks.protocol import Facts, RunName
from sagaproof._model.history import History
from sagaproof._model.notice import Notice
from sagaproof._model.script import OPAQUE
from sagaproof._search.campaign import SometimesCount
from sagaproof._search.settings import Settings
from sagaproof._sometimes.protocol import Sometimes
from sagaproof.errors import UsageError, suggest

OnError = Callable[[str, str, RunName | None], None]
"""Receives the message, the deduplication key and the run when a property raises."""


class SometimesTracker:
    """The sometimes counts of one campaign.

    A property that raises is reported to `on_error` and dropped. Raises `UsageError` if the settings require
    an unknown property.
    """

    def __init__(self, properties: Sequence[Sometimes], settings: Settings, on_error: OnError) -> None:
        self._settings = settings
        self._on_error = on_error
        self._properties = tuple(properties)
        self.counts = {one.slug: SometimesCount(one.words) for one in properties}
        self._validate_required()
        self._totals = [len(one.stages) for one in self._properties]
        self._broken: set[str] = set()

    def stages(self, history: History) -> tuple[int, ...]:
        """Return how many stages of each property a run reached, in the order of `counts`."""
        return tuple(self._stages(one, history) for one in self._properties)

    def _stages(self, one: Sometimes, history: History) -> int:
        """Return the number of stages reached, or -1 if the property has raised."""
        if one.slug in self._broken:
            return -1
        try:
            return one.reached(history)
        except Exception as error:  # noqa: BLE001  # a broken property must not lose the findings
            run = (history.script.name, history.plan)
            self._report_error(one, f"under plan '{history.plan}'", error, run)
            return -1

    def count(self, reached: Sequence[int], run: RunName, number: int = 0) -> None:
        """Count the stages that the `number`-th run reached."""
        for stages, (slug, count), total in zip(reached, self.counts.items(), self._totals, strict=True):
            if stages < 0:
                self._broken.add(slug)
            if slug in self._broken:
                continue
            if stages == total:
                count.count += 1
            if stages > count.best:
                count.best, count.run, count.number = stages, run, number

    def conclude(self, facts: Facts) -> dict[str, SometimesCount]:
        """Return all counts, marking whether this campaign could have reached each property."""
        for one in self._properties:
            count = self.counts[one.slug]
            count.too_few = self._settings.faults < one.faults_needed
            try:
                count.applies = bool(one.applies(facts))
            except Exception as error:  # noqa: BLE001  # as above
                self._report_error(one, "in applies()", error)
        return self.counts

    def gaps(self) -> Iterator[Notice]:
        """Yield a gap for each required property that was not reached. Call `conclude` first."""
        required = self._settings.require_sometimes
        for slug, count in self.counts.items():
            if count.is_missed and (required if isinstance(required, bool) else slug in required):
                yield never_reached(slug, count)
        for slug in () if isinstance(required, bool) else required:
            count = self.counts[slug]
            if not count.count and not count.is_missed:  # required by name, but unreachable here
                yield unreachable(slug, count.state)

    def _validate_required(self) -> None:
        required = self._settings.require_sometimes
        for slug in () if isinstance(required, bool) else required:
            if slug not in self.counts:
                raise UsageError(
                    f"require_sometimes names {slug!r}, which is not a sometimes property",
                    advice=suggest(slug, self.counts),
                )

    def _report_error(self, one: Sometimes, when: str, error: Exception, run: RunName | None = None) -> None:
        self._broken.add(one.slug)
        text = f"sometimes {one.slug} raised an error {when}: {type(error).__name__}: {error}"
        self._on_error(text, f"sometimes {one.slug}", run)


def never_reached(slug: str, count: SometimesCount) -> Notice:
    """Return the gap for a property that should have been reached."""
    text = f"sometimes {slug} was never reached: {_describe_closest(count)}"
    return Notice("sometimes", slug, text, fails=True)


def unreachable(slug: str, state: str) -> Notice:
    """Return the gap for a property that is required by name, but that this campaign cannot reach."""
    return Notice("sometimes", slug, f"sometimes {slug} is required, and was not reached: {state}")


def _describe_closest(count: SometimesCount) -> str:
    """Describe the closest run: the stages it reached and the next one it missed."""
    missing = f"no run reached '{count.stages[count.best]}'"
    if not count.best or count.run is None:
        return f"0 of {len(count.stages)} stages, {missing}"
    script, plan = count.run
    where = f"under {str(plan) or 'no fault'}" + ("" if script == OPAQUE.name else f" ({script})")
    reached = " and ".join(f"'{words}'" for words in count.stages[: count.best])
    return f"{count.best} of {len(count.stages)} stages, {reached} {where}, but {missing}"
