"""Convert the class attributes of an `AgentMachine` to an `Exploration`, and report those it cannot apply."""

import inspect
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace
from difflib import get_close_matches
from typing import Any, Final

from hypothesis import settings

from _sagaproof_options import CAMPAIGN_OPTIONS
from sagaproof._api.explored_test import ARGUMENTS, Exploration, exploration_of_scenario, parse_arguments
from sagaproof._api.options import validate
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.script import Script
from sagaproof._sandbox.call_sites import names_in
from sagaproof._signatures import signature_of
from sagaproof.errors import SagaproofError, UsageError

_BUDGET: Final = "Set TestCase.settings = hypothesis.settings(max_examples=..., stateful_step_count=...)."
_USE_EXPLORE: Final = "Use it in @explore(agent=..., scripts=...)."

_NOT_APPLIED: Final = {
    "saga": "A machine calls the tools of agent=. Use @explore(saga=...) for a function.",
    "saga_call": _USE_EXPLORE,
    "no_leftovers": _USE_EXPLORE,
    "invariants": "Name it world_invariants: Hypothesis uses invariants for its own.",
    "state": "Name it world_state.",
    "redeliver": "The rule repeat_call repeats tool calls.",
    "allow_fixtures": "A machine takes no fixtures. Prepare each run in set_up.",
    "seed": "Pass --hypothesis-seed to pytest.",
    "reduce": "A machine prunes nothing. Remove it.",
    "shard": "A machine runs whole. Use workers, or spread several machines with pytest-xdist.",
    "crash": f"The crashes of a machine are simulated. {_USE_EXPLORE}",
    "require_sometimes": _USE_EXPLORE,
}
"""The arguments and options of `@explore` that a machine does not apply, and what to do instead."""

_OPTIONS: Final = frozenset({"promote", *(option.name for option in CAMPAIGN_OPTIONS)})
_HYPOTHESIS: Final = frozenset({"settings", *signature_of(settings).parameters} - {"parent"})
_OWN_ATTRIBUTES: Final = (
    "tools",
    "irreversible",
    "world_invariants",
    "world_state",
    "options",
    "scenario",
    "set_up",
)
_SETTINGS: Final = frozenset({*ARGUMENTS, *_OWN_ATTRIBUTES, *_OPTIONS, *_HYPOTHESIS})
_ASSERTIONS: Final = frozenset({"invariants", "world_invariants", "checks"})
"""The settings that must not be ignored: a machine would pass although the user's own assertion fails."""

_SIMILARITY_MIN: Final = 0.8
_DATA: Final = (str, int, float, list, tuple, dict, set, frozenset)


def exploration_of_machine(machine: Any, base: type) -> Exploration:
    """Return the declaration of a subclass of `base`. What it sets replaces that of its scenario."""
    where = machine.__name__
    declared = _declared(machine, base)
    _check_names(machine, base)
    _check_tools(where, machine.tools, machine.irreversible)
    _check_options(where, machine.options)
    arguments = {
        name: getattr(machine, name) for name in ARGUMENTS if name in declared and hasattr(base, name)
    }
    arguments["state"] = machine.world_state
    options = {name: value for name, value in machine.options.items() if name != "promote"}
    validate(options, where)
    options = {name: value for name, value in options.items() if not _is_ignored(name, value)}
    if "accept" in declared and not callable(machine.accept):  # it may be a rule of that name
        if "accept" in options:
            raise UsageError("accept is set twice", where=where, advice="Remove it from options.")
        options["accept"] = machine.accept
    parsed = parse_arguments(arguments, options, where)
    if not _is_list(machine.world_invariants):
        raise UsageError(
            f"world_invariants = {machine.world_invariants!r} is not valid",
            where=where,
            advice="Give a list.",
        )
    if machine.scenario is None or "set_up" in declared:
        parsed["body"] = _guarded_set_up(where, machine.set_up)
    if machine.scenario is not None:
        exploration = replace(exploration_of_scenario(machine.scenario), label=where, **parsed)
    elif machine.agent is None:
        raise UsageError(
            f"{where} does not define an agent",
            advice="Set agent = to the dispatcher factory, as in @explore(agent=...).",
        )
    else:
        parsed["scripts"] = parsed.get("scripts") or (Script("nothing"),)
        exploration = Exploration(label=where, **parsed)
    return replace(exploration, invariants=(*exploration.invariants, *machine.world_invariants))


def unused_attributes(machine: type, base: type) -> dict[str, str]:
    """Describe the attributes that look like settings but are not, by name. Other code may still use them."""
    texts = {
        name: f"{machine.__name__}.{name} is not a setting of a machine, and none of its methods uses it"
        for name, value in _strays(machine, base).items()
        if isinstance(value, _DATA)
    }
    for name, value, meant in _misnamed(machine, base):
        texts[name] = f"{machine.__name__}.{name} has no effect on a machine. {_advice(meant, value)}"
    return texts


def option_warnings(options: Mapping[str, Any]) -> list[str]:
    """Return a warning for each option of `@explore` that a machine does not apply."""
    return [
        f"the option {name}={value!r} has no effect on a machine. {_NOT_APPLIED[name]}"
        for name, value in options.items()
        if _is_ignored(name, value)
    ]


def _is_ignored(option: str, value: Any) -> bool:
    return option in _NOT_APPLIED and value is not None and (option, value) != ("crash", "simulated")


def _declared(machine: type, base: type) -> dict[str, Any]:
    """Return the attributes that the user's classes define."""
    declared: dict[str, Any] = {}
    for owner in reversed(machine.__mro__):
        if owner not in base.__mro__:
            declared |= vars(owner)
    return declared


def _strays(machine: type, base: type) -> dict[str, Any]:
    """Return the public attributes that neither `base` nor Hypothesis nor a method of the class reads."""
    declared = _declared(machine, base)
    used: set[str] = set()
    for value in declared.values():
        function = value.fget if isinstance(value, property) else getattr(value, "__func__", value)
        if inspect.isfunction(function):
            used.update(names_in(inspect.unwrap(function).__code__))
    return {
        name: value
        for name, value in declared.items()
        if not (name.startswith("_") or name.isupper() or name in used or hasattr(base, name))
        and not _belongs_to_hypothesis(value)
    }


def _belongs_to_hypothesis(value: object) -> bool:
    """Return whether a value is a rule, an invariant, a bundle or a strategy."""
    if inspect.isfunction(value):
        return any(name.startswith("hypothesis_stateful") for name in vars(value))
    return not isinstance(value, settings) and type(value).__module__.startswith("hypothesis.")


def _check_names(machine: type, base: type) -> None:
    """Reject assertions under a name that nothing reads."""
    for name, value, meant in _misnamed(machine, base):
        entries = value if _is_list(value) else [value]
        if meant in _ASSERTIONS and any(callable(one) or hasattr(one, "slug") for one in entries):
            raise UsageError(
                f"{name} = {value!r} has no effect on a machine",
                where=machine.__name__,
                advice=_advice(meant, value),
            )


def _misnamed(machine: type, base: type) -> Iterator[tuple[str, Any, str]]:
    """Yield each attribute that nothing reads, with its value and the setting that its name resembles."""
    strays = _strays(machine, base)
    if isinstance(crash := getattr(machine, "crash", None), str):  # otherwise it is the rule of that name
        strays["crash"] = crash
    for name, value in strays.items():
        similar = get_close_matches(name.lower(), _SETTINGS, n=1, cutoff=_SIMILARITY_MIN)
        if not similar or isinstance(value, property):
            continue
        (meant,) = similar
        if inspect.isfunction(value) and meant not in {
            "set_up",
            "agent",
            "recover",
            "claim",
            "state",
            "world_state",
        }:
            continue  # a helper method, since no other setting is a function
        yield name, value, meant


def _advice(meant: str, value: Any) -> str:
    if meant in _NOT_APPLIED:
        advice = _NOT_APPLIED[meant]
    elif meant in _OPTIONS:
        advice = f"Write options = {{{meant!r}: {value!r}}}."
    elif meant in _HYPOTHESIS:
        advice = _BUDGET
    else:
        advice = f"Did you mean {meant!r}?"
    return f"{advice} If the attribute is your own, start its name with an underscore."


def _check_options(where: str, options: Any) -> None:
    if not isinstance(options, Mapping):
        raise UsageError(
            f"options = {options!r} is not valid", where=where, advice='Write options = {"level": "basic"}.'
        )
    for name in options:
        if name in ARGUMENTS or name in _OWN_ATTRIBUTES:
            advice = _NOT_APPLIED.get(name, f"Write {name} = ... in the class.")
            raise UsageError(f"there is no option {name!r}", where=where, advice=advice)
    promote = options.get("promote", 0)
    if type(promote) is not int or promote < 0:
        raise UsageError(
            f"promote = {promote!r} is not valid", where=where, advice="Give a number of scripts, or 0."
        )


def _check_tools(where: str, tools: Any, irreversible: Any) -> None:
    """Raise `UsageError` unless `tools` and `irreversible` have the documented form."""
    advice = "Write tools = {name: {argument: [values]}}. You can omit what a schema or a script shows."
    if not isinstance(tools, Mapping):
        raise UsageError(f"tools = {tools!r} is not valid", where=where, advice=advice)
    for tool, args in tools.items():
        if not isinstance(args, Mapping):
            raise UsageError(f"tools[{tool!r}] = {args!r} is not valid", where=where, advice=advice)
        for name, values in args.items():
            if not _is_list(values) or not values:
                raise UsageError(
                    f"tools[{tool!r}][{name!r}] = {values!r} is not a list of values",
                    where=where,
                    advice=advice,
                )
    if not _is_list(irreversible):
        raise UsageError(
            f"irreversible = {irreversible!r} is not valid", where=where, advice="Give a list of tool names."
        )


def _guarded_set_up(where: str, set_up: Callable[[WorldHandle], object]) -> Callable[[WorldHandle], None]:
    """Wrap `set_up`. Its exceptions become `UsageError`, so that they are not blamed on the saga."""

    def guarded(world: WorldHandle) -> None:
        try:
            set_up(world)
        except SagaproofError:
            raise
        except Exception as error:
            raise UsageError(
                f"set_up raised {type(error).__name__}: {error}",
                where=where,
                advice="It takes only the world: write @staticmethod and def set_up(world).",
            ) from error

    return guarded


def _is_list(values: Any) -> bool:
    return isinstance(values, Sequence | frozenset | set) and not isinstance(values, str | bytes)
