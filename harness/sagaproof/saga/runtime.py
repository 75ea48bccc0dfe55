"""The runtime for sync code: tools, a journal and a desk, and the sagas that use them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence
from types import TracebackType
from typing import Any, Self

from sagaproof.saga._cases.case import Desk
from sagaproof.saga._engine import calls as engine
from sagaproof.saga._engine import ending
from sagaproof.saga._engine.admission import Call
from sagaproof.saga._engine.coordinator import DESK_RETRY, Coordinator, build_config
from sagaproof.saga._engine.core import Core
from sagaproof.saga._engine.ending import Ending, ending_of, require_ending, should_give_up
from sagaproof.saga._engine.pivot import PivotView
from sagaproof.saga._engine.ports import SyncPort, is_async, run_sync
from sagaproof.saga._journal.leases import ATTEMPTS_MAX, LEASE_S, ParkedSaga
from sagaproof.saga._tools.result import Result
from sagaproof.saga.decision import Decision
from sagaproof.saga.errors import SagaMisuse
from sagaproof.saga.journal import Journal
from sagaproof.saga.tool import Retry, Tool

__all__ = ["Runtime", "Saga"]


class Saga:
    """The calls of one task, which stand or fall together. May be used from several threads.

    As a context manager it is finished on leaving; an exception gives it up, and goes on to the caller.
    Whatever is no `Exception`, Ctrl-C or exit leaves it as it is, for `recover()` of the next process.
    """

    def __init__(self, core: Core) -> None:
        self._core = core

    @property
    def id(self) -> str:
        """The id under which it was started."""
        return self._core.state.id

    @property
    def tools(self) -> tuple[Tool, ...]:
        """The tools that it can be asked for."""
        return tuple(self._core.config.tools.values())

    @property
    def ending(self) -> Ending | None:
        """How it ended; None while it runs."""
        return ending_of(self._core)

    def call(self, tool: str, args: Mapping[str, Any] | None = None, call_id: str | None = None) -> Result:
        """Make one call of the agent. Raises only if the journal cannot be written: no call fails otherwise.

        The same `call_id` again gives the recorded result and calls nothing. Without one, calls are counted.
        """
        return run_sync(engine.call(self._core, Call(tool, args or {}, call_id)))

    def call_all(self, calls: Sequence[Call]) -> list[Result]:
        """Make the calls of one turn at once, each in a thread; results in the order of the calls."""
        return run_sync(engine.call_all(self._core, calls))

    def give_up(self, cause: BaseException | str | None = None) -> Ending:
        """Undo what was done, newest first, or escalate. A second call gives the ending that there is."""
        run_sync(ending.give_up(self._core, cause))
        return require_ending(self._core)

    def finish(self) -> Ending:
        """End well, or escalate what is unknown. A second call gives the ending that there is."""
        run_sync(ending.finish(self._core))
        return require_ending(self._core)

    def __enter__(self) -> Self:
        return self

    def __exit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        if error is None:
            self.finish()
        elif should_give_up(error, trace):
            self.give_up(error)

    def __repr__(self) -> str:
        state = self._core.state
        return f"<Saga {state.id!r}: {len(state.steps)} steps, {state.status or 'running'}>"


class Runtime:
    """Starts sagas and takes them up again after a restart: call `recover()` first thing in a new process.

    `before_pivot(view)` is asked before the first irreversible call and each one after it: it returns None
    to let it pass, or the reason why not. `clock` gives seconds since the epoch. Cases go to `desk`, by
    default to the log. With `approval` each irreversible call waits until a person has approved it (a
    function of the same view says which), and what was approved can be used for `approval_lifetime_s`.

    `lease_s` is how long a runner may stand still before others take its sagas, `attempts_max` how often a
    saga is taken up in vain before it is parked.

    `redact` names further fields to hide, like the usual credentials, from the model, in cases and in logs.
    """

    def __init__(
        self,
        tools: Iterable[Tool],
        *,
        journal: Journal,
        desk: Desk | None = None,
        desk_retry: Retry = DESK_RETRY,
        before_pivot: Callable[[PivotView], str | None] | None = None,
        clock: Callable[[], float] | None = None,
        approval: bool | Callable[[PivotView], bool] = False,
        approval_lifetime_s: float | None = None,
        lease_s: float = LEASE_S,
        attempts_max: int = ATTEMPTS_MAX,
        redact: Iterable[str] = (),
    ) -> None:
        port = SyncPort()
        tools = [_require_sync(tool) for tool in tools]
        self._coordinator = Coordinator(
            build_config(
                tools,
                journal,
                port,
                desk=desk,
                desk_retry=desk_retry,
                before_pivot=before_pivot,
                clock=clock,
                approval=approval,
                approval_lifetime_s=approval_lifetime_s,
                lease_s=lease_s,
                attempts_max=attempts_max,
                redact=redact,
            )
        )

    @property
    def tools(self) -> tuple[Tool, ...]:
        """The tools, for handing them to a model."""
        return tuple(self._coordinator.config.tools.values())

    def start(self, saga: str, *, goal: str | None = None) -> Saga:
        """Begin a saga. Raises `SagaMisuse` if the id is in use, be it by one that has ended."""
        return Saga(self._coordinator.start(saga, goal))

    def saga(self, saga: str) -> Saga:
        """A saga as it stands, ended or not; it is not taken up. Raises `SagaMisuse` if there is none."""
        return Saga(self._coordinator.find(saga))

    def resume(self, saga: str, *, goal: str | None = None) -> Saga:
        """Take one saga up where its journal ends, or begin it if there is none: for work that is restarted.

        It may be ending or have ended: then calls are refused, and `finish` gives the ending. Raises `Leased`
        if another runner holds it, `Parked` if it is left alone until `retry`.
        """
        return Saga(run_sync(self._coordinator.resume(saga, goal)))

    def recover(self) -> list[Saga]:
        """Take up what an earlier process left: unwind on, send cases, look what became of open calls.

        Gives the sagas that were running, to be gone on with (same call ids), finished or given up. May be
        called again, and may crash. Sagas that somebody has in hand, in this runtime or another, and those
        that are parked are left alone. Raises an `ExceptionGroup`, after all others were taken up, if some
        could not be, and `UnreadableJournal` if none can: the desk is told of that.
        """
        cores = run_sync(self._coordinator.recover())
        return [Saga(core) for core in cores if core.state.status is None]

    def decide(
        self,
        saga: str,
        decision: Decision,
        *,
        by: str,
        id: str | None = None,  # noqa: A002 - what people call it
        case: int | None = None,
    ) -> Saga:
        """Carry out what a person decided about a saga: its case, or a call that waits for approval.

        The decision is in the journal before anything is done. Once it is there, the same `id`, or the same
        decision about the same case, does nothing more. `case` is the number of the case that was read, by
        default the last one. Raises `DecisionRefused` if it cannot be taken. If what was decided cannot be
        carried out, the ending is `escalated` with a new case.
        """
        return Saga(run_sync(self._coordinator.decide(saga, decision, by, id, case)))

    def parked(self) -> list[ParkedSaga]:
        """The sagas that are left alone, since they cannot be read or were taken up in vain too often.

        The desk has a case of each. They are open until `retry` brings them on.
        """
        return self._coordinator.parked()

    def retry(self, saga: str) -> Saga:
        """Take up a saga that is parked, when what was in its way is mended: it gets all its attempts anew.

        Raises `Parked`, and the desk has a new case, if it still cannot be read. One that is not parked is
        taken up as by `resume`.
        """
        return Saga(run_sync(self._coordinator.retry(saga)))

    def close(self) -> None:
        """Give back the sagas that are not at work, so that other runners may take them at once.

        A process that ends, however, need not do this. A saga that is used again afterwards is claimed anew.
        """
        self._coordinator.close()

    def send_cases(self) -> int:
        """Send the cases that the desk has not taken so far; how many are still waiting."""
        return run_sync(self._coordinator.send_cases())


def _require_sync(tool: Tool) -> Tool:
    for what, function in tool.hooks().items():
        if is_async(function):
            raise SagaMisuse(
                f"the {what} of tool {tool.name!r} is async, and this runtime is not: use AsyncRuntime"
            )
    return tool
