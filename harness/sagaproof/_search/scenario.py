"""A named, runnable saga with its expected findings."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from importlib.util import find_spec
from pathlib import Path
from typing import Any

from sagaproof._checks.campaign_check import Check
from sagaproof._drivers.tool_dispatcher import FedSaga
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.script import OPAQUE, Script
from sagaproof._search.settings import Settings
from sagaproof._sometimes.protocol import Sometimes
from sagaproof._wire.vendor import DialectSpec


@dataclass(frozen=True, slots=True)
class Scenario:
    """A saga and its setup, runnable by name with `sagaproof run`. Give either `body` or `agent`.

    Attributes:
        name: The name used on the command line and in reports.
        story: A description for the reader.
        systems: The systems in the world: registered names, or `module:name`.
        body: A function that runs the saga against the world.
        agent: A function that builds a saga, which is then fed the calls of `scripts`.
        recover: Runs in the new process after a crash. With `body` it returns the reported outcome; with
            `agent`, the resumed saga. Without it, no crashes are injected.
        scripts: The sequences of tool calls to feed to `agent`.
        claim: Maps the saga's return value to its reported outcome.
        invariants: Assertions about the world that are checked in every run.
        independent: Steps, or pairs of steps, whose compensations may run in any order.
        attempts: The total number of attempts that a call should get, by operation pattern.
        checks: Checks to apply in addition to the built-in ones.
        sometimes: Additional states that at least one run should reach.
        settings: The default search settings.
        expected: A JSON file of the exact findings that the scenario must have.
        needs: The package of a sagaproof extra, by the name under which it is imported. If that is missing,
            `sagaproof run` skips the scenario unless it is named.
        redeliver: With `body`, a function that handles the same request again, after the end or a crash.
        dialects: The vendor APIs that systems speak, as in `@explore`.
        saga: As in `@explore`: what `body` calls or starts, such as a Temporal workflow. `module:name` is
            imported only when the scenario runs.
        state: As in `@explore`: returns the data that a failed saga has to restore. It may take the world.
    """

    name: str
    story: str
    systems: tuple[str, ...]
    body: Callable[[WorldHandle], Any] | None = None
    agent: Callable[[WorldHandle], FedSaga] | None = None
    recover: Callable[[WorldHandle], Any] | None = None
    scripts: tuple[Script, ...] = (OPAQUE,)
    claim: Callable[[Any], object] | None = None
    invariants: tuple[Callable[..., object], ...] = ()
    independent: Sequence[str | tuple[str, str]] = ()
    attempts: Mapping[str, int] = field(default_factory=dict)
    checks: Sequence[Check] = ()
    sometimes: Sequence[Sometimes] = ()
    settings: Settings = field(default_factory=Settings)
    expected: Path | None = None
    needs: str = ""
    redeliver: Callable[[WorldHandle], Any] | None = None
    dialects: Mapping[str, DialectSpec] = field(default_factory=dict)
    saga: object = None
    state: Callable[..., object] | None = None

    @property
    def missing(self) -> bool:
        """Whether the extra named by `needs` is not installed."""
        return bool(self.needs) and find_spec(self.needs) is None
