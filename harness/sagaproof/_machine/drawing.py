"""Adapt Hypothesis's generation to examples that are whole runs of a saga.

Left alone, it disables a random half of the rules in an average example, and discards the example if no
enabled rule applies. Half of all examples would never call a tool, and most that end their saga would be
discarded. Here rules have weights, and only those that often end a script early are `optional`, which leaves
room for deeper states in the other examples (Groce et al., "Swarm Testing", ISSTA 2012).

It also follows each example with five that copy one of its steps over another. Most of those repeat the same
faults, so `independent_examples` turns that off.

Neither change affects a verdict, so each is skipped for a release of Hypothesis that it does not fit.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from importlib import import_module
from typing import Any, Final, NamedTuple

from hypothesis import control, currently_in_test_context, stateful
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine

from sagaproof._sandbox.patching import require
from sagaproof.errors import InternalError

_USER_WEIGHT: Final = 6
_WEIGHTED_SHARE: Final = 0.999
"""Hypothesis requires that some probability is left for a uniform draw."""

_WEIGHTS_MAX: Final = 255
_IDLE: Final = "idle"
_MARK: Final = "_sagaproof_weight"
_ENGINE: Final = "hypothesis.internal.conjecture.engine"
_MUTATE: Final = "generate_mutations_from"


class Draw:
    """Draws values for the current example."""

    def __init__(self, data: Any) -> None:
        self._data = data

    def one_of[T](self, values: Sequence[T]) -> T:
        """Draw one of these values. Hypothesis shrinks towards the first."""
        index: int = self._data.draw_integer(0, len(values) - 1) if len(values) > 1 else 0
        return values[index]

    def weighted[T](self, weights: Mapping[T, float]) -> T:
        """Draw one of the keys in proportion to its weight. Rarely, it is one of weight 0."""
        if not 1 < len(weights) <= _WEIGHTS_MAX:
            return self.one_of(list(weights))
        total = sum(weights.values()) / _WEIGHTED_SHARE
        shares = {index: one / total for index, one in enumerate(weights.values()) if one}
        index: int = self._data.draw_integer(0, len(weights) - 1, weights=shares)
        return list(weights)[index]

    def value[T](self, strategy: st.SearchStrategy[T]) -> T:
        """Draw from a strategy."""
        value: T = self._data.draw(strategy)
        return value


class _Drawn(st.SearchStrategy[Any]):
    def __init__(self, function: Callable[[Any, Draw], Any]) -> None:
        super().__init__()
        self._function = function

    def do_draw(self, data: Any) -> Any:
        return self._function(data.hypothesis_runner, Draw(data))

    def __repr__(self) -> str:
        return "drawn_by(...)"


def drawn_by(function: Callable[[Any, Draw], Any]) -> st.SearchStrategy[Any]:
    """Return the strategy of a rule's argument that depends on the state: `function(machine, draw)`."""
    return _Drawn(function)


class _Weight(NamedTuple):
    most: int
    now: Callable[[Any], object]
    optional: bool
    line: int


def weight[F: Callable[..., Any]](
    most: int, now: Callable[[Any], object], *, optional: bool = False
) -> Callable[[F], F]:
    """Give a rule its weight. `now(machine)` returns whether it applies, or its share of `most` as a float.

    An `optional` rule is enabled in a third of the examples.
    """

    def applies(machine: Any) -> bool:
        return bool(now(machine))

    def mark(function: F) -> F:
        line = function.__code__.co_firstlineno
        # Only Hypothesis's own rule selection reads the precondition. It needs one rule that always applies.
        if function.__name__ != _IDLE:
            function = stateful.precondition(applies)(function)
        setattr(function, _MARK, _Weight(most, now, optional, line))
        return function

    return mark


def _built_in_rules(machine: type) -> dict[str, Any]:
    """Return the functions of the built-in rules by name, including those that a subclass hides."""
    return {name: one for base in machine.__mro__ for name, one in vars(base).items() if hasattr(one, _MARK)}


def _rule_of(function: object) -> Any:
    return getattr(function, require(stateful, "RULE_MARKER"), None)


def hidden_rules(machine: type) -> list[str]:
    """Return the built-in rules that a subclass overrides with something other than a rule or None."""
    if not hasattr(stateful, "RULE_MARKER"):
        return []
    overrides = {name: getattr(machine, name) for name in _built_in_rules(machine) if name != _IDLE}
    return [name for name, one in overrides.items() if one is not None and _rule_of(one) is None]


def has_own_rules(machine: type, *, or_invariants: bool = False) -> bool:
    """Return whether a subclass adds or replaces a rule, or may: this Hypothesis does not tell."""
    if not hasattr(stateful, "RULE_MARKER"):
        return True
    own = (base for base in machine.__mro__ if not base.__module__.startswith("sagaproof."))
    markers = [stateful.RULE_MARKER, stateful.INITIALIZE_RULE_MARKER]
    markers += [stateful.INVARIANT_MARKER] if or_invariants else []
    return any(hasattr(member, name) for base in own for member in vars(base).values() for name in markers)


def select_rules_by_weight(machine: RuleBasedStateMachine, on_step: Callable[[str], None]) -> bool:
    """Replace the rule strategy of a new machine. `on_step` receives the name of each rule that is drawn.

    If no rule applies, the one named `idle` runs. Return False if the machine has to keep its own strategy.
    """
    if not currently_in_test_context():
        return True
    try:
        machine._rules_strategy = _weighted_rules(machine, on_step)  # type: ignore[assignment]  # noqa: SLF001
    except InternalError, AttributeError, TypeError:
        return False
    return True


def _weighted_rules(machine: RuleBasedStateMachine, on_step: Callable[[str], None]) -> _Drawn:
    # Private names are looked up here and not in `next_step`, where it would be too late to fall back.
    is_valid = require(require(machine, "_rules_strategy"), "is_valid")
    first = Draw(require(control, "current_build_context")().data)
    idle = _rule_of(_built_in_rules(type(machine))[_IDLE])
    rules = sorted(machine.rules, key=_position)
    arguments = [require(rule, "arguments_strategies") for rule in rules]
    weights = [getattr(rule.function, _MARK, None) for rule in rules]
    enabled = [one is None or not one.optional or first.one_of((True, False, False)) for one in weights]

    def current(rule: Any, one: _Weight | None) -> float:
        if one is None:
            return _USER_WEIGHT if is_valid(rule) else 0
        share = one.now(machine)
        return one.most * (share if isinstance(share, float) else bool(share))

    def next_step(_: Any, draw: Draw) -> tuple[Any, dict[str, Any]]:
        now = [on and current(rule, one) for rule, one, on in zip(rules, weights, enabled, strict=True)]
        if not any(now):
            return idle, {}
        # Drawing among all rules, and not only those that apply, lets a step keep its meaning when the
        # shrinker deletes earlier ones.
        index = draw.weighted(dict(enumerate(now)))
        if not now[index]:
            index = next(other for other, share in enumerate(now) if share)
        rule = rules[index]
        on_step(rule.function.__name__)
        return rule, {name: draw.value(one) for name, one in arguments[index].items()}

    return _Drawn(next_step)


def _position(rule: Any) -> tuple[bool, int, str]:
    """Order the built-in rules as they are written, simplest first, and then the user's."""
    function = rule.function
    is_ours = hasattr(function, _MARK)
    return (not is_ours, getattr(function, _MARK).line if is_ours else 0, function.__name__)


@contextmanager
def independent_examples() -> Iterator[None]:
    """Generate each example from scratch inside."""
    with ExitStack() as stack:
        with suppress(ImportError, InternalError, AttributeError, TypeError):
            runner = require(import_module(_ENGINE), "ConjectureRunner")
            mutate = require(runner, _MUTATE)
            setattr(runner, _MUTATE, lambda *_args, **_options: None)
            stack.callback(setattr, runner, _MUTATE, mutate)
        yield
