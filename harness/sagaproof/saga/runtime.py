"""The synchronous API: `Runtime` and `Saga`."""

import threading
from collections.abc import Callable, Iterable, Mapping, Sequence
from types import TracebackType
from typing import Any, Self

from sagaproof.saga._cases.case import Desk
from sagaproof.saga._engine import calls as engine
from sagaproof.saga._engine import ending
from sagaproof.saga._engine.admission import Call
from sagaproof.saga._engine.approval import awaits_approval
from sagaproof.saga._engine.coordinator import DESK_RETRY, Coordinator, build_config
from sagaproof.saga._engine.core import Core
from sagaproof.saga._engine.ending import Ending, ending_of, require_ending, should_give_up
from sagaproof.saga._engine.pivot import PivotView
from sagaproof.saga._engine.ports import SyncPort, is_async, run_sync
from sagaproof.saga._engine.recovery_loop import EVERY_S, check_loop_arguments, sweep
from sagaproof.saga._journal.leases import ATTEMPTS_MAX, LEASE_S, ParkedSaga
from sagaproof.saga._tools.result import Result
from sagaproof.saga.decision import Decision
from sagaproof.saga.errors import SagaMisuse
from sagaproof.saga.journal import Journal
from sagaproof.saga.tool import Retry, Tool

__all__ = ["Runtime", "Saga"]


class Saga:
    """The tool calls of one task, which complete or are compensated together. Thread-safe.

    Get one from `Runtime.start`, `Runtime.resume` or `Runtime.recover`.

    As a context manager, it calls `finish` when the block ends normally. On an `Exception`,
    `KeyboardInterrupt`, `SystemExit` or cancellation, or when a generator around the block is closed, it
    calls `give_up` and lets the exception propagate. Any other `BaseException` counts as a crash and leaves
    the saga to `Runtime.recover`.
    """

    def __init__(self, core: Core) -> None:
        self._core = core

    @property
    def id(self) -> str:
        """The id with which the saga was started."""
        return self._core.state.id

    @property
    def tools(self) -> tuple[Tool, ...]:
        """The tools that the saga can call."""
        return tuple(self._core.config.tools.values())

    @property
    def ending(self) -> Ending | None:
        """How the saga ended; None while it is running."""
        return ending_of(self._core)

    @property
    def waits(self) -> bool:
        """Whether a call awaits approval, or is approved and still has to be repeated."""
        return awaits_approval(self._core)

    def call(self, tool: str, args: Mapping[str, Any] | None = None, call_id: str | None = None) -> Result:
        """Call a tool and return its result. A failure of the tool is reported in the result.

        Args:
            tool: The name of the tool.
            args: Its arguments, which are validated against its schema.
            call_id: An id that is unique within the saga. Repeating the id of a finished write returns the
                recorded result without calling the tool. Defaults to "call_1", "call_2" and so on.

        Raises:
            JournalError: If the journal cannot be written, or another runner has taken the saga over.
        """
        return run_sync(engine.call(self._core, Call(tool, args or {}, call_id)))

    def call_all(self, calls: Sequence[Call]) -> list[Result]:
        """Make the calls of one turn concurrently, in threads, and return their results in order.

        An irreversible call is refused if the turn contains another write.
        """
        return run_sync(engine.call_all(self._core, calls))

    def give_up(self, cause: BaseException | str | None = None) -> Ending:
        """Undo the applied calls, newest first, or escalate if that is not possible.

        If the saga has already ended, return its ending.

        Args:
            cause: The reason, as an exception or text. Defaults to the error of the last failed call.
        """
        run_sync(ending.give_up(self._core, cause))
        return require_ending(self._core)

    def finish(self) -> Ending:
        """Complete the saga, or escalate it if a call is still unknown or still has to be made.

        If the saga has already ended, return its ending. If compensation has begun, continue that.
        """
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
    """Starts sagas and recovers them after a restart. Call `recover` first in each new process.

    Args:
        tools: The tools, with unique names. For async tools or hooks, use `AsyncRuntime`.
        journal: Where sagas are recorded, usually a `SqliteJournal`.
        desk: Receives escalations and approval requests. Defaults to a `LogDesk`.
        desk_retry: The retry policy for the desk. After that, a case waits for `send_cases` or `recover`.
        before_pivot: Called with a `PivotView` before each irreversible call. It returns None to allow the
            call, or the reason to refuse it.
        clock: Returns seconds since the epoch. The default ignores changes to the system clock.
        approval: Whether a person must approve each irreversible call, or a function that decides this from a
            `PivotView`.
        approval_lifetime_s: How long an approval can be used; None for no limit.
        lease_s: How long a live runner may be inactive before others can take over its sagas.
        attempts_max: How many consecutive recoveries of a saga may fail before it is parked.
        redact: Field names to hide from the model, cases and logs, in addition to the usual credentials.

    Raises:
        ToolMistake: If a tool is not a `Tool`, or two have the same name.
        SagaMisuse: If a tool is async, or another argument is invalid.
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
        """The registered tools, to pass to a model."""
        return tuple(self._coordinator.config.tools.values())

    def start(self, saga: str, *, goal: str | None = None) -> Saga:
        """Start a new saga.

        Args:
            saga: Its id, unique within the journal. Idempotency keys are derived from it.
            goal: A description of the task, shown in cases.

        Raises:
            SagaMisuse: If the id is in use, even by a saga that has ended.
        """
        return Saga(run_sync(self._coordinator.start(saga, goal)))

    def saga(self, saga: str) -> Saga:
        """Return a running or ended saga without resuming it. Raise `SagaMisuse` if there is none."""
        return Saga(run_sync(self._coordinator.find(saga)))

    def resume(self, saga: str, *, goal: str | None = None) -> Saga:
        """Resume a saga from its journal, or start it if it does not exist. Use this in restartable jobs.

        If the saga has ended, nothing is sent again, and `finish` and `give_up` return its ending.

        Args:
            saga: The id of the saga.
            goal: Used only if the saga is started.

        Raises:
            Leased: If another process, runtime, thread or task holds the saga. It is not disturbed.
            Parked: If the saga is parked; see `retry`.
        """
        return Saga(run_sync(self._coordinator.resume(saga, goal)))

    def recover(self) -> list[Saga]:
        """Recover open sagas: continue compensation, send cases and look up unknown calls.

        It is safe to repeat and to interrupt. Sagas that are parked, or held by this or another runtime, are
        skipped.

        Returns:
            The sagas that are still running. Continue each with the same call ids, finish it, or give it up.

        Raises:
            ExceptionGroup: If some sagas could not be recovered. The others are recovered first.
            UnreadableJournal: If the journal as a whole cannot be read. This is also reported to the desk.
        """
        cores = run_sync(self._coordinator.recover())
        return [Saga(core) for core in cores if core.state.status is None]

    def recover_forever(
        self,
        on_running: Callable[[Saga], object],
        *,
        every_s: float = EVERY_S,
        stop: threading.Event | None = None,
    ) -> None:
        """Recover abandoned sagas now, and again after each pause. Run it in a thread of its own.

        Errors are logged, and the saga is tried again in the next pass.

        Args:
            on_running: Continues or gives up a saga that was still running, unless it awaits a person's
                answer. If the saga has not ended when this returns, it is offered again in the next pass.
            every_s: The pause between two passes.
            stop: Set it to return after the current saga.

        Raises:
            SagaMisuse: If an argument is invalid, or the journal has no leases.
        """
        check_loop_arguments(self._coordinator, on_running, every_s)
        if is_async(on_running):
            raise SagaMisuse(f"on_running={on_running!r} is async, and this runtime is not: use AsyncRuntime")
        port = self._coordinator.config.port
        stop = stop or threading.Event()
        while not stop.is_set():
            run_sync(sweep(self._coordinator, lambda core: port.call(on_running, Saga(core)), stop.is_set))
            stop.wait(every_s)

    def decide(
        self,
        saga: str,
        decision: Decision,
        *,
        by: str,
        id: str | None = None,  # noqa: A002 - the natural name
        case: int | None = None,
    ) -> Saga:
        """Apply a person's decision about an escalated saga or a call that awaits approval.

        The decision is journalled before it is acted on. If it cannot be carried out, the saga ends as
        escalated with a new case.

        Args:
            saga: The id of the saga.
            decision: The decision. Repeating it for the same case has no further effect.
            by: Who decided, for the audit trail.
            id: An idempotency id for the decision. Repeating it has no further effect.
            case: The number of the case that the person read. Defaults to the latest.

        Raises:
            DecisionRefused: If the decision does not fit the state of the saga.
        """
        return Saga(run_sync(self._coordinator.decide(saga, decision, by, id, case)))

    def parked(self) -> list[ParkedSaga]:
        """Return the sagas that are set aside because they are unreadable or repeatedly fail to recover.

        Each is reported to the desk and stays parked until `retry` is called.
        """
        return run_sync(self._coordinator.parked())

    def retry(self, saga: str) -> Saga:
        """Resume a parked saga, with a fresh count of attempts, after the cause has been fixed.

        A saga that is not parked is resumed as by `resume`.

        Raises:
            Parked: If the saga is still unreadable. The desk receives a new case.
            SagaMisuse: If there is no such saga.
        """
        return Saga(run_sync(self._coordinator.retry(saga)))

    def close(self) -> None:
        """Release the leases of idle sagas, so that other runners can take them immediately.

        A process that exits does not need to call this. A saga that is used afterwards is claimed again.
        """
        run_sync(self._coordinator.close())

    def send_cases(self) -> int:
        """Send the cases that the desk has not accepted yet, and return how many remain unsent."""
        return run_sync(self._coordinator.send_cases())


def _require_sync(tool: Tool) -> Tool:
    for what, function in tool.hooks().items():
        if is_async(function):
            raise SagaMisuse(
                f"the {what} of tool {tool.name!r} is async, and this runtime is not: use AsyncRuntime"
            )
    return tool
