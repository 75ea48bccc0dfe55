"""The strategy: a correct saga from independent choices, at most one bug, and the verdict that it deserves.

Nothing here uses the harness.
"""

from collections import Counter
from dataclasses import dataclass
from itertools import combinations, cycle, islice
from random import Random
from statistics import fmean
from typing import NamedTuple

from hypothesis import HealthCheck, Phase, assume, given, seed, settings
from hypothesis import strategies as st
from tests.generated.operations import FIELD_VALUES, PIVOTS, TICKET, UNDOABLE, Operation

STYLES = {
    "structure": ("stack", "nested", "exit-stack"),
    "mode": ("sync", "async"),
    "retry": ("none", "none-keyless", "loop", "loop-blanket", "tenacity", "tenacity-blanket"),
    "ending": ("raise-original", "raise-new", "return-status", "return-flag", "escalate"),
    # A function is explored with the whole test body, or named in `saga=`.
    # At a failed tool call, an agent's loop stops by itself, or tells the model, which gives up.
    "driver": ("function-body", "function-named", "agent-stops", "agent-tells"),
    "backend": ("fakes", "respx", "mocks"),
    # If billing rejects a step, the saga fails, or makes that step for a second customer.
    "rejection": ("fails", "falls-back"),
    # A batch runs the saga for two items, and logs one that fails.
    "items": ("single", "batch"),
}
PROBLEM_OF_BUG = {
    "order-oldest-first": "wrong-compensation-order",
    "order-by-name": "wrong-compensation-order",
    "pivot-ignored": "compensation-after-pivot",
    "pivot-only-if-unknown": "compensation-after-pivot",
    "swallow-all": "silent-compensation-failure",
    "swallow-rejected": "silent-compensation-failure",
    "swallow-unavailable": "silent-compensation-failure",
    "missing-one": "missing-compensation",
    "missing-all": "missing-compensation",
    "id-other-field": "ineffective-compensation",
    "id-constant": "ineffective-compensation",
    "fallback-in-doubt": "unknown-outcome",
}
CORRECT = "none"
SHORT = 3  # Only sagas of up to this many steps get the searches that cost several times as much.


class Step(NamedTuple):
    operation: Operation
    value: int | str


@dataclass(frozen=True)
class Saga:
    steps: tuple[Step, ...]
    structure: str
    mode: str
    retry: str
    ending: str
    driver: str
    backend: str
    level: str
    bug: str
    target: Operation | None  # whose compensation is missing or has a wrong id
    rejection: str = "fails"
    items: str = "single"

    @property
    def expected(self):
        """The id of the first problem, or None if there must be none."""
        return PROBLEM_OF_BUG.get(self.bug)

    @property
    def gives_up(self):
        """Whether the model also gives up after each successful call.

        If that happens after the pivot, no call has failed, and then every level demands an escalation.
        """
        is_handled = self.ending == "escalate" or not any(step.operation.is_pivot for step in self.steps)
        return is_handled and len(self.steps) <= SHORT and self.level == "basic"

    @property
    def choices(self):
        """What was drawn, as a set of (name, value)."""
        operations = [step.operation for step in self.steps]
        pivots = [operation.is_pivot for operation in operations]
        repeated = [operation for operation in operations if operations.count(operation) > 1]
        return {
            *((name, getattr(self, name)) for name in (*STYLES, "level", "bug")),
            *(("operation", operation.name) for operation in operations),
            *(("repeats", "field" if operation.is_update else "operation") for operation in repeated),
            ("steps", len(operations)),
            ("pivot", "last" if pivots[-1] else "followed" if any(pivots) else "absent"),
        }


@st.composite
def step_lists(draw):
    count = draw(st.integers(2, 6))
    pivot = draw(st.none() | st.just(count - 1) | st.integers(0, count - 2))
    held = {name: [TICKET[name]] for name in FIELD_VALUES}
    steps = []
    for index in range(count):
        earlier = tuple(step.operation for step in steps if not step.operation.is_pivot)
        operation = draw(st.sampled_from(PIVOTS if index == pivot else UNDOABLE + earlier))
        if operation.is_update:
            # Each write changes its field. After the pivot none returns to an earlier value: that makes
            # the write before it temporary, and a correct saga has to revert those even then.
            values = held[operation.argument]
            taken = values if pivot is not None and index > pivot else values[-1:]
            free = [value for value in FIELD_VALUES[operation.argument] if value not in taken]
            assume(free)
            value = draw(st.sampled_from(free))
            values.append(value)
        else:
            values = (500, 1200) if operation.argument == "amount" else ("Sorry", "Thanks")
            value = draw(st.sampled_from(values))
        steps.append(Step(operation, value))
    return tuple(steps)


def unwound(steps):
    """The operations that a correct saga compensates if its pivot, or else its last step, is rejected."""
    operations = [step.operation for step in steps]
    return operations[: next((index for index, one in enumerate(operations) if one.is_pivot), -1)]


def has_effect(bug, steps):
    """Whether the rejection of some step leads to a rollback that the bug changes."""
    names = [operation.compensation for operation in unwound(steps)]
    if bug == "fallback-in-doubt":
        # A step that equals one in doubt looks like its retry, and that is a duplicate.
        return any(step.operation.has_fallback for step in steps) and len(set(steps)) == len(steps)
    if bug == "order-oldest-first":
        return len(names) > 1
    if bug == "order-by-name":
        return sorted(names) != names[::-1]
    if bug.startswith("pivot"):
        return bool(names) and any(step.operation.is_pivot for step in steps[:-1])
    return bug == CORRECT or bool(names)


@st.composite
def sagas(draw, bug=CORRECT):
    steps = draw(step_lists().filter(lambda steps: has_effect(bug, steps)))
    style = {name: draw(st.sampled_from(values)) for name, values in STYLES.items()}
    if bug == "fallback-in-doubt":
        style["rejection"] = "falls-back"
    elif not any(step.operation.has_fallback for step in steps):
        style["rejection"] = "fails"
    is_function = style["driver"].startswith("function")
    if not is_function or len(steps) > SHORT or any(step.operation.is_update for step in steps):
        style["items"] = "single"
    elif style["items"] == "batch":
        style["ending"] = "raise-original"
    # Without keys, two identical requests that each create something are a duplicate.
    creations = [step for step in steps if not step.operation.is_update]
    assume(style["retry"] != "none-keyless" or len(set(creations)) == len(creations))
    # Level standard delivers requests twice, so only a saga with idempotency keys is correct there.
    suits_standard = style["retry"] != "none-keyless" and len(steps) <= SHORT and style["items"] == "single"
    level = draw(st.sampled_from(("basic", "basic", "standard"))) if suits_standard else "basic"
    has_target = bug == "missing-one" or bug.startswith("id")
    target = draw(st.sampled_from(unwound(steps))) if has_target else None
    return Saga(steps, **style, level=level, bug=bug, target=target)


def sample(count, random_seed):
    """Return distinct sagas, of which a third are correct and the others have each bug in turn.

    Each is the candidate with the most new choices, and then with the rarest pairs of choices.
    """
    planted = cycle(PROBLEM_OF_BUG)
    bugs = [next(planted) if is_buggy else CORRECT for is_buggy in islice(cycle((False, True, True)), count)]
    pools = {bug: _draw(bug, min(8 * n, 64 + n), f"{random_seed} {bug}") for bug, n in Counter(bugs).items()}
    chosen, uses = [], {True: Counter(), False: Counter()}
    for bug in bugs:
        pool, used = pools[bug], uses[bug == CORRECT]
        # The mean keeps long sagas, which have more pairs, from always winning.
        novelty = {
            saga: (sum(not used[choice] for choice in saga.choices), -fmean(used[pair] for pair in pairs))
            for saga, pairs in pool.items()
        }
        best = max(novelty, key=novelty.get)
        used.update(best.choices | pool.pop(best))
        chosen.append(best)
    return chosen


def _draw(bug, count, random_seed):
    """Map at least `count` sagas to their pairs of choices."""
    drawn, seeds = {}, Random(random_seed)
    while len(drawn) < count:
        # Short runs, because in a long one Hypothesis mostly draws near copies of earlier examples.
        @seed(seeds.getrandbits(64))
        @settings(
            max_examples=9,
            database=None,
            deadline=None,
            phases=[Phase.generate],
            suppress_health_check=[HealthCheck.filter_too_much, HealthCheck.too_slow],
        )
        @given(sagas(bug))
        def collect(saga):
            # Without the level, or the costly one would become as frequent as the other.
            drawn[saga] = set(combinations(sorted(saga.choices - {("level", saga.level)}), 2))

        collect()
    return drawn
