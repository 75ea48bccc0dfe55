"""The table of options.

pytest's `--saga-*` options, the options of the `sagaproof` command, the keys of `[tool.sagaproof]`, the
keywords of `@explore` and docs/reference/options.md are all derived from it.

To add an option of a campaign, add a field to `CampaignOptions` and its keyword to `ExploreOptions`, then
read it as an attribute of `Settings`.

pytest loads this module in every session, so it imports only the standard library. It is a package because a
single module cannot carry `py.typed`. PYTEST_DONT_REWRITE
"""

import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, fields
from pathlib import Path
from typing import Any, Final, Literal, NamedTuple, TypedDict

LOADED_AT: Final = time.time()
"""When this session began. pytest loads this module before any `conftest.py`."""

# The places where an option can be set. The last three are subcommands of `sagaproof`.
EXPLORE, PYPROJECT, PYTEST, RUN, REPLAY, REPORT = "explore", "pyproject", "pytest", "run", "replay", "report"
_NO_FLAG: Final = (EXPLORE, PYPROJECT)
_EVERYWHERE: Final = (*_NO_FLAG, PYTEST, RUN)

_Names = tuple[str, ...]
_AllOrNames = bool | _Names


class Option(NamedTuple):
    """A row of the table.

    Attributes:
        name: The keyword and TOML key. Flags are derived from it.
        type: The type of the values that users give. A `bool` is a flag without a value, and a tuple of
            strings is comma-separated on the command line.
        metavar: The placeholder for the value in `--help`.
        help: The description in `--help` and in the reference.
        sources: The places where it can be set.
        default: The value that applies if it is set nowhere.
        setting: The attribute of `Settings` that receives it; empty unless it is an option of a campaign.
        limits: Constraints on the value, as keywords of `pydantic.Field`.
        page: The page with the details, relative to docs/reference.
    """

    name: str
    type: Any
    metavar: str
    help: str
    sources: _Names
    default: Any = None
    setting: str = ""
    limits: Mapping[str, Any] = {}
    page: str = ""

    @property
    def flag(self) -> str:
        """The flag of the `sagaproof` command."""
        return f"--{self.name.replace('_', '-')}"

    @property
    def pytest_flag(self) -> str:
        """The flag of pytest."""
        return f"--saga-{self.name.replace('_', '-')}"

    @property
    def argument_type(self) -> Any:
        """The type that an argument parser converts to, before `parse`."""
        types = () if self.name == "workers" else (bool, int, float, Path)  # it may be "auto"
        return next((one for one in types if self.type in {one, one | None}), str)

    def parse(self, argument: Any) -> Any:
        """Convert the result of an argument parser to a value of this option."""
        if self.name == "workers" and str(argument).removeprefix("-").isdecimal():
            return int(argument)
        if self.type not in {_Names, _AllOrNames}:
            return argument
        names = tuple(name.strip() for name in argument.split(","))
        return names == ("all",) if self.type == _AllOrNames and names in {("all",), ("none",)} else names

    def pytest_arguments(self, value: Any) -> list[str]:
        """Return the arguments that give pytest this value."""
        if self.argument_type is bool:
            return [self.pytest_flag] if value else []
        if isinstance(value, bool):
            value = "all" if value else "none"
        return [f"{self.pytest_flag}={','.join(value) if isinstance(value, tuple) else value}"]


def option(
    default: Any,
    metavar: str,
    text: str,
    *,
    sources: _Names = _EVERYWHERE,
    name: str = "",
    accepts: Any = None,
    page: str = "",
    **limits: Any,
) -> Any:
    """Declare a field of `CampaignOptions` as an option. See `Option` for the arguments.

    `name` and `accepts` are needed only if the option's name or type differs from that of the field.
    """
    row = Option(name, accepts, metavar, text, sources, default, limits=limits, page=page)
    return field(default=default, metadata={"option": row})


# ruff: noqa: RUF009  # option() returns a dataclass field
@dataclass(frozen=True, slots=True, kw_only=True)
class CampaignOptions:
    """The fields of `Settings`, which narrows those typed `Any`."""

    faults: int = option(2, "K", "Maximum number of faults per run (default 2).", ge=0, le=5)
    statuses: str = option(
        "representative",
        "WHICH",
        "HTTP statuses to inject: representative (one of each kind) or all.",
        accepts=Literal["representative", "all"],
    )
    durations: _Names = option(
        ("once", "all"),
        "LIST",
        "How many attempts a fault lasts: any of once, twice and all (at level basic, once).",
        min_length=1,
    )
    families: _Names = option(
        (),
        "LIST",
        "Use only these fault families, in lower case; +name adds a family or a fault.",
        sources=_NO_FLAG,
        page="faults.md",
    )
    exclude: tuple[Any, ...] = option(
        (),
        "",
        "Faults to omit, with reasons.",
        sources=_NO_FLAG,
        accepts=dict[str, str],
        page="faults.md#selecting-faults",
    )
    when: tuple[Any, ...] = ()
    runs_max: int = option(
        100_000,
        "N",
        "Stop each campaign after N runs; the remaining plans count as skipped.",
        name="runs",
        ge=1,
    )
    seconds_max: float | None = option(
        None, "S", "Stop each campaign after S seconds of real time.", name="seconds", gt=0
    )
    reduce: bool = option(
        default=True,
        metavar="",
        text="Prune plans that look equivalent. Set it to false to run every reachable plan.",
        sources=_NO_FLAG,
        page="../guides/levels.md#pruning",
    )
    audit: float = 0.02
    seed: int = option(0, "N", "Seed that selects the pruned plans to audit.")
    require_sometimes: _AllOrNames = option(
        default=False,
        metavar="WHICH",
        text="Sometimes properties that must be reached: all, none, or their slugs.",
        page="../guides/extending.md#sometimes-properties",
    )
    crash: str = option(
        "simulated",
        "HOW",
        "How a process crashes: simulated (an exception) or real (SIGKILL in a fork).",
        sources=(*_EVERYWHERE, REPLAY),
        accepts=Literal["simulated", "real"],
        page="../guides/crashes.md#kill-real-processes",
    )
    shard: Any = option(
        None, "N/OF", "Explore one share of the plans: 3/10 is the third of ten.", accepts=str
    )
    coverage: bool = option(
        default=False,
        metavar="",
        text="Report the lines of compensation code that no fault reached.",
        page="../guides/ci.md#find-untested-compensation-code",
    )
    workers: int = option(
        1, "N", "Number of worker processes (default 1), or auto for all cores. Findings are the same.", ge=1
    )
    executor: str = option(
        "",
        "URL",
        "Run the workers on dask://HOST:PORT, or on the executor that MODULE:FUNCTION returns.",
        page="../guides/ci.md#run-in-parallel",
    )
    limits: Any = None
    redact: _Names = option((), "LIST", "Additional field names whose values reports hide.", sources=_NO_FLAG)
    level: str = option(
        "strict",
        "LEVEL",
        "How much to test: basic, standard or strict (default strict; basic with saga=).",
        sources=(*_EVERYWHERE, REPLAY),
        accepts=Literal["basic", "standard", "strict"],
        page="../guides/levels.md",
    )
    best_effort: _Names = option(
        (),
        "LIST",
        "Globs of operations that may fail, need no compensation and are no pivot.",
        sources=_NO_FLAG,
        page="../guides/levels.md#best-effort-and-independent-steps",
    )
    fail_fast: bool = option(
        default=False,
        metavar="",
        text="Stop each test at its first new problem.",
        sources=(*_NO_FLAG, PYTEST),
        page="../guides/ci.md#get-a-fast-answer",
    )
    delivery: tuple[tuple[str, str], ...] = option(
        (),
        "",
        "For writes without an idempotency key, by glob: at-least-once or at-most-once.",
        sources=_NO_FLAG,
        accepts=dict[str, str],
        page="../guides/concurrency.md#calls-without-a-key",
    )
    accept: tuple[tuple[str, str], ...] = option(
        (),
        "",
        "Problems that do not fail the test, by id, with reasons.",
        sources=_NO_FLAG,
        accepts=dict[str, str],
        page="problems.md#accepting-a-problem",
    )
    fallbacks: tuple[tuple[str, str], ...] = option(
        (),
        "",
        "For a step that may fail, by glob: the operations that do its work in another way.",
        sources=_NO_FLAG,
        accepts=dict[str, str | list[str]],
        page="../guides/paths.md#fallbacks",
    )


class ExploreOptions(TypedDict, total=False):
    """The options of a campaign as keywords of `@explore`, for type checkers. None leaves one unset."""

    faults: int | None
    statuses: str | None
    durations: Sequence[str] | None
    families: Sequence[str] | None
    exclude: Mapping[str, str] | None
    runs: int | None
    seconds: float | None
    reduce: bool | None
    seed: int | None
    require_sometimes: bool | Sequence[str] | None
    crash: str | None
    shard: str | None
    coverage: bool | None
    workers: int | Literal["auto"] | None
    executor: str | None
    redact: Sequence[str] | None
    level: str | None
    best_effort: Sequence[str] | None
    fail_fast: bool | None
    delivery: Mapping[str, str] | None
    accept: Mapping[str, str] | None
    fallbacks: Mapping[str, str | Sequence[str]] | None


CAMPAIGN_OPTIONS: Final[tuple[Option, ...]] = tuple(
    row._replace(name=row.name or one.name, type=row.type or one.type, setting=one.name)
    for one in fields(CampaignOptions)
    if (row := one.metadata.get("option"))
)

_GATE: Final = (PYPROJECT, PYTEST, RUN, REPORT)

SESSION_OPTIONS: Final = (
    # The world of a project's tests. `@explore` has parameters of the same names.
    Option("systems", _Names, "", "The systems of each test; by default all registered ones.", (PYPROJECT,)),
    Option(
        "hosts", dict[str, str | _Names], "", "The URLs at which your code expects systems.", (PYPROJECT,), {}
    ),
    Option(
        "dialects",
        dict[str, str],
        "",
        'The vendor API that a system speaks, such as billing = "stripe".',
        (PYPROJECT,),
        {},
    ),
    Option("allow_hosts", _Names, "", "Globs of real hosts that may be reached.", (PYPROJECT,), ()),
    # Replays.
    Option("plan", str, "PLAN", "Replay one plan, such as mail.send.1=503.", (PYTEST,)),
    Option("script", str, "NAME", "Run only this script of an agent.", (PYTEST, REPLAY)),
    Option(
        "beside",
        str,
        "PLAN",
        "Add a second run to a replay, for checks that compare runs: PLAN or SCRIPT::PLAN.",
        (PYTEST, REPLAY),
    ),
    # Reports and gates.
    Option(
        "report",
        Path,
        "DIR",
        "Write report.json, report.html and console.txt to DIR.",
        (PYPROJECT, PYTEST, RUN, REPLAY),
    ),
    Option(
        "stable", bool, "", "Omit times, versions and absolute paths from reports.", (PYTEST, RUN, REPLAY)
    ),
    Option(
        "junit",
        Path,
        "FILE",
        "Write JUnit XML, with a test case for each problem and check.",
        (PYTEST, RUN, REPORT),
    ),
    Option("markdown", Path, "FILE", "Write a Markdown summary for a pull request.", (PYTEST, RUN, REPORT)),
    Option(
        "fail_under", float, "PCT", "Fail if less than PCT percent of the coverable cells are covered.", _GATE
    ),
    Option(
        "require",
        _Names,
        "LIST",
        "Fail unless these phases and fault families are covered: undo,crash.",
        _GATE,
        (),
    ),
    Option("baseline", Path, "FILE", "Accept the known problems in FILE until they expire.", _GATE),
    Option("write_baseline", Path, "FILE", "Write the problems to FILE as a baseline.", (PYTEST, RUN)),
    # Kept tests.
    Option("keep", Path, "FILE", "Append a test to FILE for each finding of an AgentMachine.", (PYTEST,)),
)
"""The options that apply to a whole invocation and do not reach `Settings`."""

OPTIONS: Final = {one.name: one for one in (*CAMPAIGN_OPTIONS, *SESSION_OPTIONS)}


def options_for(source: str) -> list[Option]:
    """Return the options that can be set in one place."""
    return [one for one in OPTIONS.values() if source in one.sources]


def parse_arguments(arguments: Mapping[str, Any]) -> dict[str, Any]:
    """Convert the results of an argument parser, by option name, and drop those that were not given."""
    return {name: OPTIONS[name].parse(value) for name, value in arguments.items() if value is not None}
