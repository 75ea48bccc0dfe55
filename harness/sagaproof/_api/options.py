"""Validate the options of the table and combine them into the settings of a campaign."""

import os
from collections.abc import Callable, Iterable, Mapping
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

from pydantic import Field, ValidationError, create_model

from _sagaproof_options import CAMPAIGN_OPTIONS, PYPROJECT, Option, options_for
from sagaproof._input import parse_toml, read_text
from sagaproof._model.event import Called
from sagaproof._model.fault_table import FAULTS
from sagaproof._search.settings import Condition, Exclusion, Settings, Shard
from sagaproof._validation import TrimmedModel, first_error
from sagaproof.errors import UsageError, suggest

_OF_FAULTS: Final = ("faults", "statuses", "durations", "crash")
"""The settings by which a command line selects faults, other than the level and the budget."""


def _model(options: Iterable[Option]) -> Any:
    """Return a pydantic model with a field for each option. Unset options of a campaign are None."""
    fields: dict[str, Any] = {
        one.name: (
            (str if one.type is Path else one.type) | None,
            Field(None if one.setting else one.default, **{"strict": one.type is int or None, **one.limits}),
        )
        for one in options
    }
    return create_model("Table", __base__=TrimmedModel, **fields)


class Options(_model(CAMPAIGN_OPTIONS)):  # type: ignore[misc]  # the base is derived from the table
    """The options of a campaign that one source sets, such as a decorator or a command line."""


class ProjectOptions(_model(options_for(PYPROJECT))):  # type: ignore[misc]
    """The keys of `[tool.sagaproof]` in pyproject.toml."""


def validate(values: Mapping[str, Any], where: str, model: Any = Options) -> Any:
    """Return `values` as an instance of `model`. Raises a `UsageError` that names the key and `where`."""
    if values.get("workers") == "auto":
        values = {**values, "workers": auto_workers()}
    try:
        return model.model_validate(dict(values))
    except ValidationError as error:
        first = first_error(error)
    key = first.key
    if first.is_unknown_key:
        raise UsageError(
            f"there is no option {key!r}", where=where, advice=suggest(key, sorted(model.model_fields))
        )
    raise UsageError(f"{key} = {first.value!r} is not valid", where=where, advice=f"{first.message}.")


def auto_workers() -> int:
    """Return the number for `workers="auto"`: the cores, divided among the workers of pytest-xdist."""
    cores = (hasattr(os, "fork") and os.process_cpu_count()) or 1
    return max(1, cores // int(os.environ.get("PYTEST_XDIST_WORKER_COUNT") or 1))


def campaign_options(values: Mapping[str, Any], where: str) -> Options:
    """Validate and return those options of a command line that belong to a campaign."""
    options: Options = validate({k: v for k, v in values.items() if k in Options.model_fields}, where)
    return options


def read_project_options(folder: Path) -> ProjectOptions:
    """Return the options in the pyproject.toml of a folder, which need not have one."""
    path = folder / "pyproject.toml"
    try:
        tool = parse_toml(read_text(path)).get("tool")
    except FileNotFoundError:
        return ProjectOptions()
    except (OSError, ValueError) as error:
        raise UsageError(f"{path} cannot be read: {error}", advice="Correct the file.") from error
    table = tool.get("sagaproof", {}) if isinstance(tool, dict) else {}
    if not isinstance(table, dict):
        raise UsageError("tool.sagaproof is not a table", where=str(path), advice="Write [tool.sagaproof].")
    options: ProjectOptions = validate(table, f"[tool.sagaproof] in {path}", ProjectOptions)
    merge_settings([options])  # runs the checks of Settings
    return options


def merge_settings(layers: Iterable[Options | ProjectOptions], *, base: Settings | None = None) -> Settings:
    """Apply layers of options to `base`. Later layers win, but the mappings among them accumulate."""
    base = Settings() if base is None else base
    values: dict[str, Any] = {}
    exclude = list(base.exclude)
    delivery, accept = dict(base.delivery), dict(base.accept)
    fallbacks = list(base.fallbacks)
    for layer in layers:
        for option in CAMPAIGN_OPTIONS:
            if (value := getattr(layer, option.name, None)) is not None:
                values[option.setting] = Shard.parse(value) if option.name == "shard" else value
        exclude += [_exclusion(pattern, reason) for pattern, reason in values.pop("exclude", {}).items()]
        # The first glob that matches applies, so those of a later layer go first.
        given = values.pop("delivery", {})
        delivery = given | {pattern: value for pattern, value in delivery.items() if pattern not in given}
        accept |= values.pop("accept", {})
        fallbacks += values.pop("fallbacks", {}).items()
    values |= {
        "exclude": tuple(exclude),
        "delivery": tuple(delivery.items()),
        "accept": tuple(accept.items()),
        "fallbacks": tuple(fallbacks),
    }
    return replace(base, **values)


def override(settings: Settings, own: Settings) -> Settings:
    """Record in `settings` what a command line has changed in the saga's `own` settings."""
    usual = replace(own, level=settings.level)
    is_partial = any(getattr(settings, name) != getattr(usual, name) for name in _OF_FAULTS)
    return replace(settings, overrides_level=settings.level != own.level, is_partial=is_partial)


def merge_hosts(
    systems: Iterable[str], *layers: Mapping[str, str | Iterable[str]]
) -> dict[str, tuple[str, ...]]:
    """Return the hosts that the layers give for these systems. Later layers win."""
    given = {name: hosts for layer in layers for name, hosts in layer.items()}
    known = set(systems)
    return {
        name: (hosts,) if isinstance(hosts, str) else tuple(hosts)
        for name, hosts in given.items()
        if name in known
    }


def parse_conditions(when: Mapping[str, Callable[[Called], bool]]) -> tuple[Condition, ...]:
    """Convert the `when=` argument of `@explore`. Raises `UsageError`."""
    return tuple(_condition(pattern, predicate) for pattern, predicate in when.items())


def _condition(pattern: str, predicate: Callable[[Called], bool]) -> Condition:
    operation, fault = _split_pattern(pattern, "does not name a known fault")
    if not callable(predicate):
        raise UsageError(
            f"when= has {predicate!r} for {pattern!r}, which is not callable",
            advice='Give a function of the call: when={"*=503": lambda call: call.key is not None}.',
        )

    def guarded(call: Called) -> bool:
        try:
            return bool(predicate(call))
        except Exception as error:
            raise UsageError(
                f"the condition for {pattern!r} failed on {call.point}: {type(error).__name__}: {error}",
                advice="A call has args, key, phase and point; args may lack any argument.",
            ) from error

    return Condition(operation, fault, guarded, pattern)


def _exclusion(pattern: str, reason: str) -> Exclusion:
    if not reason.strip():
        raise UsageError(
            f"{pattern!r} is excluded without a reason",
            advice='Say why it need not be tested: exclude={"mail.send=503": "retried by our gateway"}.',
        )
    return Exclusion(*_split_pattern(pattern, "excludes no known fault"), reason)


def _split_pattern(pattern: str, complaint: str) -> tuple[str, str]:
    """Return the operation glob and the fault glob of `mail.send=503`, `mail.send` or `*=503`."""
    operation, _, fault = map(str.strip, pattern.partition("="))
    is_glob = any(character in fault for character in "*?[")  # one that matches nothing gets a warning
    if fault and fault not in FAULTS and not is_glob:
        raise UsageError(f"{pattern!r} {complaint}", advice=suggest(fault, FAULTS))
    return operation or "*", fault or "*"
