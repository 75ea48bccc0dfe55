"""The results of `check_system`: a report, or the first violated rule."""

from collections import Counter
from dataclasses import dataclass
from functools import partial

from sagaproof.errors import SagaproofError


class ContractBroken(SagaproofError, AssertionError):
    """A system violates its contract. `rule` is the name of the rule."""

    slug = "contract"

    def __init__(self, what: str, *, rule: str, where: str = "", advice: str = "") -> None:
        self.rule = rule
        super().__init__(what, where=where, advice=advice)

    def __str__(self) -> str:
        return f"{self.rule}: {super().__str__()}"

    def __reduce__(self) -> tuple[object, ...]:
        return partial(ContractBroken, rule=self.rule, where=self.where, advice=self.advice), (self.what,)


@dataclass(frozen=True, slots=True)
class SystemReport:
    """What was tested of a system that fulfils its contract. `rules` counts the tests of each rule."""

    system: str
    exercised: tuple[str, ...]
    skipped: tuple[str, ...]
    rules: tuple[tuple[str, int], ...]

    @property
    def checks(self) -> int:
        """The total number of tests."""
        return sum(times for _, times in self.rules)


class Scorecard:
    """Counts each rule as it is tested and each operation as it is called."""

    def __init__(self) -> None:
        self.rules: Counter[str] = Counter()
        self.called: set[str] = set()

    def require(self, holds: object, rule: str, what: str, *, where: str = "", advice: str = "") -> None:
        """Count one test of `rule`; raise `ContractBroken` unless it holds."""
        self.rules[rule] += 1
        if not holds:
            raise ContractBroken(what, rule=rule, where=where, advice=advice)
