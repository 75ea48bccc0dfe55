"""Declare tools: their effect class, retry policy, undo and other hooks."""

from __future__ import annotations  # or `inspect.signature` fails on the names for type checkers

import inspect
from annotationlib import Format
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from enum import Enum, IntEnum
from typing import TYPE_CHECKING, Any, Final, Literal

from sagaproof.saga._tools.key_parameter import KEY, takes_key
from sagaproof.saga.errors import ToolMistake

if TYPE_CHECKING:
    from pydantic import BaseModel

    from sagaproof.saga._tools.classify import Verdict

__all__ = [
    "ABSENT",
    "IN_FLIGHT",
    "UNDO_ATTEMPTS_MIN",
    "EffectClass",
    "Found",
    "Hook",
    "Retry",
    "Step",
    "Tool",
    "Unseen",
    "tool",
]


class EffectClass(IntEnum):
    """The kind of effect that a tool has, which determines whether it is retried and undone.

    `effect="compensable"` and `effect=EffectClass.COMPENSABLE` are equivalent.
    """

    READ = 1
    """Changes nothing. It is retried freely and not journalled."""
    CONVERGENT = 2
    """Sets a desired state. It is safe to repeat and is never undone."""
    REVERSIBLE = 3
    """Can be restored to the previous state."""
    COMPENSABLE = 4
    """Is offset by a visible counter-entry, such as a refund."""
    IRREVERSIBLE = 5
    """Cannot be undone, such as a sent email. The first such call that is applied is the pivot."""

    @property
    def is_undone(self) -> bool:
        """Whether calls of this class are undone when the saga is compensated."""
        return self in {EffectClass.REVERSIBLE, EffectClass.COMPENSABLE}


@dataclass(frozen=True, slots=True)
class Found:
    """Returned by a `lookup` or `fence` hook when the call was applied.

    Attributes:
        answer: The response that the call returned, or would have returned.
    """

    answer: Any = None


class Unseen(Enum):
    """Returned by a `lookup` hook that finds no effect. Neither value rules out a later one."""

    ABSENT = "absent"
    IN_FLIGHT = "in-flight"


ABSENT: Final[Literal[Unseen.ABSENT]] = Unseen.ABSENT
"""The service does not know the key yet. The call may still arrive unless it is fenced."""

IN_FLIGHT: Final[Literal[Unseen.IN_FLIGHT]] = Unseen.IN_FLIGHT
"""The service has received the call and is still processing it."""


@dataclass(frozen=True, slots=True)
class Step:
    """A journalled call, as passed to the `undo`, `lookup`, `fence` and `still_stands` hooks.

    All values are plain JSON, so a hook sees the same step before and after a restart.

    Attributes:
        saga: The id of the saga.
        call_id: The id of the call within the saga.
        tool: The name of the tool.
        args: The validated arguments, including defaults.
        key: The idempotency key of the call.
        undo_key: The idempotency key for its undo.
        before: The value that the tool's `before` hook returned.
        answer: The response of the call; None if there was none.
        ref: The field of the response that the tool's `ref` names; None if it is not known.
    """

    saga: str
    call_id: str
    tool: str
    args: dict[str, Any]
    key: str
    undo_key: str
    before: Any = None
    answer: Any = None
    ref: Any = None


UNDO_ATTEMPTS_MIN: Final = 6
"""The default minimum of attempts for an undo, whose failure matters more than that of its call."""


@dataclass(frozen=True, slots=True)
class Retry:
    """A retry policy with exponential backoff. All times are in seconds.

    A Retry-After of up to `wait_max_s` is honoured. If the service asks for longer, no further attempt is
    made.

    Attributes:
        attempts: The total number of attempts, including the first.
        wait_s: The wait before the second attempt.
        factor: The multiplier for each further wait; at least 1.
        wait_max_s: The longest wait, before jitter.
        jitter_s: The maximum random time added to each wait, so that sagas do not retry in lockstep.

    Raises:
        ToolMistake: If `attempts` or `factor` is below 1, or a time is negative.
    """

    attempts: int = 4
    wait_s: float = 0.5
    factor: float = 2.0
    wait_max_s: float = 30.0
    jitter_s: float = 0.0

    def __post_init__(self) -> None:
        if self.attempts < 1:
            raise ToolMistake(
                f"Retry(attempts={self.attempts}) is too small. Pass 1 or more, counting the first attempt"
            )
        if self.wait_s < 0 or self.factor < 1 or self.wait_max_s < 0 or self.jitter_s < 0:
            raise ToolMistake(f"{self} has a negative or shrinking wait. Pass waits >= 0 and factor >= 1")

    def for_undo(self) -> Retry:
        """Return the default policy for the undo: this one, with at least six attempts."""
        return replace(self, attempts=max(self.attempts, UNDO_ATTEMPTS_MIN))


DAY_S: Final = 24 * 3600.0
"""The default lifetime of an idempotency key, as Stripe documents it for its v1 API."""

type Hook = Callable[..., Any]
"""A function that takes a `Step`. It may be async in an `AsyncRuntime`."""

EffectName = Literal["read", "convergent", "reversible", "compensable", "irreversible"]

_EFFECTS: Final = {effect.name.lower(): effect for effect in EffectClass}


class Tool:
    """An operation that the agent can call, with the hooks to retry, verify and undo it.

    Args:
        call: The function. If it has a keyword-only parameter `key`, that receives the idempotency key.
        effect: "read", "convergent", "reversible", "compensable" or "irreversible", or an `EffectClass`.
        name: The name by which the agent calls the tool. Defaults to the name of the function.
        schema: A pydantic model of the arguments. Defaults to one derived from the signature.
        undo: `undo(step)` undoes the effect. Required for reversible and compensable tools, and not allowed
            for others. A keyword-only parameter `key` receives `step.undo_key`.
        lookup: `lookup(step)` finds out whether a call was applied. It returns `Found(answer)`, `ABSENT` or
            `IN_FLIGHT`.
        fence: `fence(step)` makes the service reject the call should it still arrive. It returns None on
            success, or `Found(answer)` if the call was already applied.
        still_stands: `still_stands(step)` returns whether the effect exists. If given, an undo counts as
            successful only once this returns False. It is also called when `step.ref` is None, and to
            check an effect that another call may have overwritten.
        before: `before(args)` runs before the call and returns what the undo will need, as `step.before`.
        ref: The field of the response that identifies the effect, available as `step.ref`. A dotted path
            such as `"data.0.id"` goes through keys, attributes and list indexes.
        retry: The retry policy of the call. Defaults to `Retry()`.
        undo_retry: The retry policy of the undo, with at least as many attempts. Defaults to
            `retry.for_undo()`.
        key: Whether the service applies calls with the same key only once. Defaults to whether the function
            takes `key`.
        key_lifetime_s: How long the service remembers a key; None for no limit. After that, a call that may
            have been applied is not sent again.
        undo_by_key: Whether the undo needs only the key, and also fences a call that has not arrived.
        undo_repeatable: Whether sending the undo twice acts only once. Defaults to True, except for a
            compensable tool that has neither `undo_by_key` nor an undo that takes `key`.
        forward_only: Allow the tool after the pivot, because it will never need to be undone.
        approval: Whether a person must approve each call of this irreversible tool. None uses the runtime's
            setting.
        errors: `errors(error)` returns a `Verdict`, or None to use the default classification.

    Raises:
        ToolMistake: If the declaration is incomplete or inconsistent.
    """

    def __init__(
        self,
        call: Callable[..., Any],
        *,
        effect: EffectName | EffectClass | None = None,
        name: str | None = None,
        schema: type[BaseModel] | None = None,
        undo: Hook | None = None,
        lookup: Hook | None = None,
        fence: Hook | None = None,
        still_stands: Hook | None = None,
        before: Callable[[Mapping[str, Any]], Any] | None = None,
        ref: str | None = None,
        retry: Retry | None = None,
        undo_retry: Retry | None = None,
        key: bool | None = None,
        key_lifetime_s: float | None = DAY_S,
        undo_by_key: bool = False,
        undo_repeatable: bool | None = None,
        forward_only: bool = False,
        approval: bool | None = None,
        errors: Callable[[Exception], Verdict | None] | None = None,
    ) -> None:
        from sagaproof.saga._tools.schema import Schema  # noqa: PLC0415  # the package does not load pydantic

        self.call = call
        self.name: str = name or str(getattr(call, "__name__", type(call).__name__))
        self.cls = _effect_class(self.name, effect)
        self.schema = Schema.of(call, self.name, schema)
        self.undo, self.lookup, self.fence = undo, lookup, fence
        self.still_stands, self.before, self.ref = still_stands, before, ref
        self.retry = retry or Retry()
        self.undo_retry = undo_retry or self.retry.for_undo()
        self.takes_key = takes_key(call)
        self.keyed = _honours_key(self.name, key, default=self.takes_key)
        self.key_lifetime_s = key_lifetime_s
        self.undo_by_key = undo_by_key
        self.undo_takes_key = undo is not None and takes_key(undo)
        self.undo_repeatable = (
            self.cls is not EffectClass.COMPENSABLE or undo_by_key or self.undo_takes_key
            if undo_repeatable is None
            else undo_repeatable
        )
        self.forward_only = forward_only
        self.approval = approval
        self.errors = errors
        self.is_repeatable = self.keyed or self.cls <= EffectClass.CONVERGENT
        _validate(self)

    def __call__(self, *args: Any, **kwargs: Any) -> Any:
        """Call the function directly, outside any saga. Nothing is journalled or retried."""
        return self.call(*args, **kwargs)

    def __repr__(self) -> str:
        return f"Tool({self.name}, effect={self.cls.name.lower()!r})"

    def json_schema(self) -> dict[str, Any]:
        """Return the JSON schema of the arguments, to pass to a model."""
        return self.schema.json()

    @property
    def description(self) -> str:
        """The docstring of the function, to pass to a model."""
        return inspect.getdoc(self.call) or ""

    def named(self, what: str) -> str | None:
        """Return the display name of the hook `what`, such as "undo"; None if the tool lacks it."""
        hook = getattr(self, what)
        if hook is None:
            return None
        name = str(getattr(hook, "__name__", "<"))
        return f"{what} of {self.name}" if name.startswith("<") else name

    def hooks(self) -> dict[str, Callable[..., Any]]:
        """Return the tool's function and the hooks that it has, by parameter name."""
        names = ("call", "undo", "lookup", "fence", "still_stands", "before")
        return {name: found for name in names if (found := getattr(self, name)) is not None}


def tool(
    *, effect: EffectName | EffectClass | None = None, **options: Any
) -> Callable[[Callable[..., Any]], Tool]:
    """Return a decorator that turns a function into a `Tool`. See `Tool` for the parameters."""

    def make(call: Callable[..., Any]) -> Tool:
        return Tool(call, effect=effect, **options)

    return make


def _effect_class(name: str, effect: object) -> EffectClass:
    if isinstance(effect, str) and effect in _EFFECTS:
        return _EFFECTS[effect]
    if isinstance(effect, EffectClass):
        return effect
    names = ", ".join(map(repr, _EFFECTS))
    if effect is None:
        raise ToolMistake(f"tool {name!r} declares no effect. Pass effect= with one of {names}")
    raise ToolMistake(f"tool {name!r}: effect={effect!r} is not valid. Use one of {names}")


def _honours_key(name: str, key: object, *, default: bool) -> bool:
    """Return what `key` says about the service."""
    if key is None:
        return default
    if not isinstance(key, bool):
        # Taken as true, a name would make the runtime retry a call that never received its key.
        raise ToolMistake(
            f"tool {name!r}: key={key!r} is not True or False. "
            "To receive the idempotency key, give the function a keyword-only parameter named key"
        )
    return key


def _accepts_one_argument(hook: Callable[..., Any]) -> bool:
    """Return whether a hook accepts one positional argument, plus `key` if it declares one."""
    try:
        signature = inspect.signature(hook, annotation_format=Format.FORWARDREF)
    except TypeError, ValueError:
        return True  # no signature is available
    try:
        signature.bind(None, **({KEY: ""} if takes_key(hook) else {}))
    except TypeError:
        return False
    return True


def _validate(made: Tool) -> None:
    where = f"{made.cls.name.lower()} tool {made.name!r}"
    if made.cls.is_undone and made.undo is None:
        raise ToolMistake(
            f"{where} has no undo. Pass undo=..., or effect='irreversible' if it cannot be undone"
        )
    if not made.cls.is_undone and made.undo is not None:
        raise ToolMistake(
            f"{where} has an undo that would never run. "
            "Remove it, or declare effect='reversible' or effect='compensable'"
        )
    if made.approval and made.cls is not EffectClass.IRREVERSIBLE:
        raise ToolMistake(f"{where}: approval=True is only for irreversible tools")
    if made.cls is not EffectClass.READ and (problem := made.schema.unjournalled_field()):
        raise ToolMistake(f"{where}: {problem}")
    for name, hook in made.hooks().items():
        if name != "call" and not _accepts_one_argument(hook):
            given = "the arguments" if name == "before" else "a Step"
            raise ToolMistake(f"{where}: {name} is called with {given}, which {hook} does not take")
    longest = (made.retry.attempts - 1) * (made.retry.wait_max_s + made.retry.jitter_s)
    if made.keyed and made.key_lifetime_s is not None and longest >= made.key_lifetime_s:
        raise ToolMistake(
            f"{where}: its last attempt may come {longest:g} s after the first, and the service forgets keys "
            f"after {made.key_lifetime_s:g} s, so it might be applied twice. Wait less, or try less often"
        )
    if made.undo_retry.attempts < made.retry.attempts:
        raise ToolMistake(
            f"{where}: its undo gets {made.undo_retry.attempts} attempts, the call {made.retry.attempts}. "
            "Give the undo at least as many"
        )
