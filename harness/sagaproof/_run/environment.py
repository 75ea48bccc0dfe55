"""Everything that a campaign sets up around its runs: interceptors, the sandbox and the journal."""

import threading
from collections.abc import Callable, Hashable, Iterable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from typing import Any, NamedTuple, Protocol, Self

from sagaproof._drivers.journal import Journals
from sagaproof._intercept.databases.session import Databases
from sagaproof._intercept.dispatcher import Dispatcher
from sagaproof._intercept.failures.class_choices import CLASS_CHOICES
from sagaproof._intercept.function_calls import doubts
from sagaproof._intercept.mocks.http import declared_mocks
from sagaproof._intercept.mounts.registry import OVERRIDE_GAP
from sagaproof._intercept.network_guard import Leak, LeakGuard
from sagaproof._intercept.unobserved import UnobservedCall
from sagaproof._intercept.world_handle import WorldHandle, mounts_of
from sagaproof._model.event import Logged, Responded, ToolRequested
from sagaproof._model.notice import Notice, detail, note
from sagaproof._model.operation import Operation
from sagaproof._model.plan import Plan
from sagaproof._model.point import Phase
from sagaproof._run.crash.dead_process import DeadProcess
from sagaproof._run.error_log import ErrorLog
from sagaproof._run.unintercepted_writes import traffic_gap
from sagaproof._sandbox.active_run import OnIdle, run_of_thread
from sagaproof._sandbox.background_tasks import BackgroundTasks
from sagaproof._sandbox.ctrl_c import CtrlC
from sagaproof._sandbox.finalizers import fewer_full_collections, is_finalizing
from sagaproof._sandbox.lazy_imports import resolve_users_imports
from sagaproof._sandbox.leftover_threads import ThreadsOfRun
from sagaproof._sandbox.quiet_output import Quiet
from sagaproof._sandbox.randomness import Randomness
from sagaproof._sandbox.response_delay import ResponseDelay
from sagaproof._sandbox.virtual_loop import LoopReport
from sagaproof._sandbox.virtual_time import SECONDS_MAX, VirtualTime
from sagaproof._sandbox.watchdog import RealWait, Watchdog
from sagaproof._world.system import dialect_of
from sagaproof.errors import LeakError

_NOTES_MAX = 20


class Observer(Protocol):
    """Collects data during runs, including those in forked processes."""

    def on_call(self, plan: Plan, phase: Phase, operation: Operation) -> None:
        """Observe a call, on the stack of its caller."""

    def begin_in_fork(self) -> None:
        """Continue in a forked process. The data so far belongs to its parent."""

    def export(self) -> object:
        """Return the data of this process."""

    def restore(self, state: Any) -> None:
        """Add the data of another process."""


@dataclass(frozen=True, slots=True)
class Limits:
    """The calls, virtual seconds and real seconds after which a run counts as not terminating."""

    calls_max: int = 500
    virtual_s_max: float = SECONDS_MAX
    real_s_max: float = 10.0


class Notes(NamedTuple):
    """The notes of one process. `notices` is keyed by text."""

    notices: dict[str, Notice]
    would_hang: list[str]
    unrouted: list[str]
    real_waits: tuple[RealWait, ...]
    has_commits: dict[str, bool]
    disproved: frozenset[str]
    unobserved: list[UnobservedCall]


class EnvironmentState(NamedTuple):
    """The state of an `Environment`, for transfer to the next process of a run."""

    notes: Notes
    randomness: object
    passed: Any
    hung_at: str
    leaks: list[Leak]
    observed: object
    logs: tuple[list[Logged], list[Logged]]


class Environment:
    """Entered once for a campaign. `begin` and `end` enclose each process of the saga in each run.

    It also collects notes on what no check judges, such as clients without a timeout, real waits, and threads
    or tasks that outlive their run.
    """

    def __init__(
        self,
        world: WorldHandle,
        limits: Limits,
        hosts: Mapping[str, tuple[str, ...]] | None,
        allow_hosts: Iterable[str],
        observer: Observer | None = None,
    ) -> None:
        allow_hosts = allow_hosts if isinstance(allow_hosts, str) else tuple(allow_hosts)
        self.world = world
        self.limits = limits
        dispatcher = Dispatcher(world.state.systems, lambda: world.gate, hosts, allow_hosts)
        self.dispatcher = dispatcher
        self.databases = Databases(world.state, lambda: world.gate, dispatcher.normalizer, self.note)
        self.quiet = Quiet()
        self.error_log = ErrorLog(world, dispatcher.normalizer.known_as)
        self.journals = Journals()
        self.delay = ResponseDelay(world.clock)
        self.background_tasks = BackgroundTasks()
        self.dead_process = DeadProcess(world, self.note)
        self._observer = observer
        self._leaks = LeakGuard(allow_hosts=allow_hosts, sites=dispatcher.passed, faked=dispatcher.faked)
        self._time = VirtualTime(seconds_max=limits.virtual_s_max)
        self.has_new_conversation_ids = False
        """Whether the ids that an agent draws before its first tool call differ from run to run."""
        self._process_start = 0
        self._randomness = Randomness(self._may_draw_conversation_id)
        self._watchdog = Watchdog(limits.real_s_max)
        self.ctrl_c = CtrlC(self._watchdog.stop_soon)
        self._threads = ThreadsOfRun()
        self._stack = ExitStack()
        self._disproved: set[str] = set()
        self._notes: dict[str, Notice] = {}
        self._passed_writes: dict[str, set[str]] = {}
        """The notes about writes to each undeclared host."""
        self._random_state_at_crash: object = None
        self._is_setting_up = self._is_preparing_agent = False
        dispatcher.adopt_thread = self.adopt_thread
        dispatcher.note = self.note
        dispatcher.mounts = mounts_of(world)
        dispatcher.on_passed_write = self._note_passed_write
        dispatcher.on_passed_mail = self._note_passed_mail
        world.provide("journal", self.journals)

    def __enter__(self) -> Self:
        with ExitStack() as stack:
            stack.callback(self.journals.close)
            for part in (self.dispatcher, self.databases, self._leaks):
                stack.enter_context(part)
            resolve_users_imports()  # the network is guarded by now, and time is still real
            for sandbox in (self._time, self._randomness, self._watchdog, fewer_full_collections()):
                stack.enter_context(sandbox)
            declared_mocks[:] = [system.spec for system in self.dispatcher.observed if system.spec.is_mock]
            stack.callback(declared_mocks.clear)
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *exc_info: object) -> None:
        self._stack.close()

    @contextmanager
    def setting_up(self) -> Iterator[None]:
        """Enclose a whole test. Outside its saga, it reads the virtual wall clock but waits in real time.

        Its random ids are seeded only for fakes: observed services mask them, and a shared database may need
        them to be unique.
        """
        self._is_setting_up = True
        self._time.prepare(self.world.clock)
        if len(self.dispatcher.observed) + len(self.databases.all) < len(
            self.world.state.systems.keys() - {"tools"}
        ):
            self._randomness.begin(set_up=True)
        try:
            yield
        finally:
            self._is_setting_up = False
            self._time.pause()
            self._randomness.pause()

    @contextmanager
    def preparing_agent(self) -> Iterator[None]:
        """Enclose the set-up of an agent's run. It gets no faults, and what it writes is initial state."""
        gate, clock = self.world.gate, self.world.clock
        gate.disable_faults()
        self._is_preparing_agent = True
        try:
            with self.databases.setting_up():
                yield
        finally:
            self._is_preparing_agent = False
        elapsed = clock.elapsed
        gate.end_set_up()
        clock.elapsed = elapsed  # the process goes on, so its clocks must not go back

    def is_in_saga(self) -> bool:
        """Return whether the calling thread works for the saga of a run, and not for its set-up."""
        return run_of_thread() is not None and not self._is_preparing_agent and not is_finalizing()

    def _may_draw_conversation_id(self) -> bool:
        if not self.has_new_conversation_ids or not self.is_in_saga():
            return False
        events = self.world.state.log[self._process_start :]
        return not any(isinstance(event, ToolRequested) for event in events)

    @contextmanager
    def other_randomness(self) -> Iterator[None]:
        """Give the runs inside other random values than usual."""
        self._randomness.variant = 1
        try:
            yield
        finally:
            self._randomness.variant = 0

    def watch_logs(self, *, keep_errors: bool) -> None:
        """Watch the log from now until the environment is left. See `ErrorLog`."""
        self.error_log.keeps_errors = keep_errors
        self._stack.enter_context(self.error_log)

    def adopt_thread(self) -> None:
        """Give the calling thread virtual time although it is older than the run."""
        self._time.adopt()

    def begin(
        self, on_sleep: Callable[[float], None], on_idle: OnIdle | None = None, *, anew: bool = True
    ) -> None:
        """Start a process of the saga. `anew` is false for a restart."""
        self._watchdog.replace_lost_alarm()  # first, so that its thread is not taken for one of the run
        self.quiet.on_text = self.error_log.printed if self.world.gate.plan else None
        self.quiet.begin()
        self._threads.begin()
        self._process_start = 0 if anew else len(self.world.state.log)
        self._randomness.begin(anew=anew)
        if self._random_state_at_crash is not None and not anew:
            self._randomness.restore(self._random_state_at_crash)
        self._random_state_at_crash = None
        self._time.begin(self.world.clock, on_sleep, on_idle)
        self._watchdog.begin(above=1)  # watch the frames below our caller

    def end(self, loop: LoopReport | None, *, died: bool = False) -> None:
        """End a process: return to real time, and note what it left running unless it `died`."""
        self._watchdog.end()
        if self._is_setting_up:
            self._time.prepare(self.world.clock)
        else:
            self._time.pause()
        self._randomness.pause()
        self.quiet.end()
        threads = self._threads.end()
        for thread in () if died else threads:
            text = f"thread {thread.name} ({thread.target}) outlived its run, at {thread.site}"
            self.note(text, "unfinished threads")
        for task in loop.left if loop is not None and not died else ():
            self.note(f"task {task.name} outlived its run, at {task.site}", "unfinished tasks")
        self.databases.end_process()
        self.dead_process.clean_up()

    @contextmanager
    def suspended(self) -> Iterator[None]:
        """Leave the sandbox in the middle of a process, for code that is not part of the run."""
        with (
            self.ctrl_c.suspended(),
            self._watchdog.suspended(),
            self._time.suspended(),
            self._randomness.suspended(),
        ):
            self.quiet.end()
            try:
                yield
            finally:
                self.quiet.begin()

    def simulate_death(self) -> None:
        """Save the random state and the files at a crash. The restarted process continues from them."""
        self._random_state_at_crash = self._randomness.export()
        self.dead_process.died()

    def finish_run(self) -> None:
        """Collect the notes of the dialects and the observed services after a run."""
        for name, fake in self.world.state.systems.items():
            dialect = dialect_of(fake)
            for text in () if dialect is None else dialect.assumptions:
                self._notes.setdefault(text, Notice("note", name, text))
        for system in self.dispatcher.observed:
            for text in system.details:
                self._notes.setdefault(text, detail(text))
            for text in system.notes:
                self.note(text)
            self._disproved |= system.disproved
            for guess, advice in system.assumptions.items():
                text = f"{guess}; {advice}"
                self._notes.setdefault(text, Notice("note", system.name, text))
        self._note_unknown_overrides()
        log, reasons = self.world.state.log, doubts()
        for position, event in enumerate(log if reasons else ()):
            if isinstance(event, Responded) and not event.ok and (doubt := reasons.get(event.call)):
                log[position] = event._replace(doubt=doubt)
                self._note_doubt(event.point.operation, doubt)

    def _note_doubt(self, operation: str, doubt: str) -> None:
        if not CLASS_CHOICES.is_exhaustive:
            consequence = "leads at most to a warning"
        elif CLASS_CHOICES.offered:
            consequence = "is a problem only if it is mishandled whichever class is raised"
        else:
            return  # the handlers name only classes for other kinds of failure
        text = f"a failure of {operation} {consequence}, because {doubt}. Pass errors= to observed()"
        self.note(text, "assumed failures")

    def _note_unknown_overrides(self) -> None:
        for text, is_disproved in mounts_of(self.world).overrides():
            if is_disproved:  # perhaps only by a run with faults
                self._disproved.add(text)
            else:
                self.note(text, OVERRIDE_GAP)

    def stored(self) -> Hashable:
        """Describe the journal's leases and the files in `world.path`."""
        return (self.journals.leases(), self.world.files())

    @property
    def has_leaked(self) -> bool:
        """Whether a connection to a real host was refused."""
        return bool(self._leaks.leaks)

    def forget_leaks(self) -> None:
        """Let further runs take place after `raise_leak` has raised."""
        for leak in self._leaks.leaks:  # the request was blocked, so it is no unchecked traffic
            for text in self._passed_writes.pop(leak.host, ()):
                del self._notes[text]
        self._leaks.leaks.clear()

    def raise_leak(self) -> None:
        """Raise for a connection to a real host, even if the saga caught the error."""
        for leak in self._leaks.leaks:
            raise LeakError(
                f"the saga tried to reach {leak.host}", where=leak.site, advice=self._leaks.advice(leak)
            )

    @property
    def threads_left(self) -> tuple[threading.Thread, ...]:
        """The threads that outlived the last process."""
        return self._threads.alive

    @property
    def seconds_max(self) -> float:
        """The real time after which a process is stopped."""
        return self._watchdog.limit_s

    # Notes

    def note(self, text: str, gap: str = "") -> None:
        """Add a note for the user, once. `gap` names what was not checked because of it."""
        self._notes.setdefault(text, Notice("unchecked", gap, text) if gap else note(text))

    def notices(self) -> list[Notice]:
        """Return the notices so far, those about something unchecked first."""
        dispatcher = self.dispatcher
        notes = [f"a client without a timeout would wait forever at {site}" for site in dispatcher.would_hang]
        notes += [f"no operation handles {request}" for request in dispatcher.unrouted]
        notes += [f"waits in real time: {wait}" for wait in self._watchdog.real_waits]
        notices = sorted(self._all_notes(), key=lambda notice: notice.kind != "unchecked")
        notices += map(note, notes)
        shown = notices[:_NOTES_MAX]
        # The limit may drop details, but never all mention of something that was not checked.
        return shown + [notice for notice in self.unchecked() if notice not in shown]

    def unchecked(self) -> list[Notice]:
        """Return the first notice about each thing that was not checked, sorted by its name."""
        first: dict[str, Notice] = {}
        for notice in self._all_notes():
            if notice.kind == "unchecked":
                first.setdefault(notice.subject, notice)
        return [first[name] for name in sorted(first)]

    def _all_notes(self) -> list[Notice]:
        """Return the notes so far, and the gaps that a later run may still close."""
        unused = [Notice("unchecked", "unused databases", text) for text in self.databases.unused()]
        notes = [notice for text, notice in self._notes.items() if text not in self._disproved]
        return [*notes, *unused]

    def export_notes(self) -> Notes:
        """Return the notes for `merge_notes` in another process."""
        dispatcher = self.dispatcher
        return Notes(
            dict(self._notes),
            [*dispatcher.would_hang],
            [*dispatcher.unrouted],
            self._watchdog.real_waits,
            dict(self.databases.has_commits),
            frozenset(self._disproved),
            dispatcher.unobserved.found(),
        )

    def merge_notes(self, notes: Notes) -> None:
        """Add the notes of another process."""
        dispatcher = self.dispatcher
        self._notes.update(notes.notices)
        self._disproved |= notes.disproved
        dispatcher.unobserved.merge(notes.unobserved)
        for known, more in ((dispatcher.would_hang, notes.would_hang), (dispatcher.unrouted, notes.unrouted)):
            known.extend(text for text in more if text not in known)
        self._watchdog.note_waits(notes.real_waits)
        for name, has_commits in notes.has_commits.items():
            self.databases.record_use(name, has_commits=has_commits)

    def _note_passed_write(self, host: str, site: str) -> None:
        if self.is_in_saga():
            where = f" at {site}" if site else ""
            text = (
                f"the saga writes to {host}{where}. These requests get no faults and their effects are "
                "not checked. Declare the service with observed(...)"
            )
            self.note(text, traffic_gap(host))
            self._passed_writes.setdefault(host, set()).add(text)

    def _note_passed_mail(self, site: str) -> None:
        if self.is_in_saga():
            where = f" at {site}" if site else ""
            self.note(
                f"the saga sends mail{where}, which gets no faults and is not checked. Declare it with "
                'observed("smtp", writes=[write("send", effect="irreversible")])',
                "undeclared mail",
            )

    # Forked processes

    def prepare_fork(self) -> None:
        """Do once what each forked process would otherwise repeat."""
        self._time.scan_imports()

    def begin_in_fork(self) -> None:
        """Restart what a fork does not inherit."""
        self._watchdog.begin_in_fork()
        if self._observer is not None:
            self._observer.begin_in_fork()

    def export(self) -> EnvironmentState:
        """Return the state for the next process of the run, and for the report."""
        return EnvironmentState(
            notes=self.export_notes(),
            randomness=self._randomness.export(),
            passed=self.dispatcher.passed,
            hung_at=self._watchdog.hung_at,
            leaks=self._leaks.leaks,
            observed=None if self._observer is None else self._observer.export(),
            logs=(self.error_log.records, self.error_log.remarks),
        )

    def restore(self, state: EnvironmentState) -> None:
        """Continue from the state that another process exported."""
        self.merge_notes(state.notes)
        self._randomness.restore(state.randomness)
        self._random_state_at_crash = state.randomness  # CPython reseeds `random` in each fork
        self.dispatcher.passed.update(state.passed)
        self._watchdog.hung_at = state.hung_at
        self._leaks.leaks[:] = state.leaks
        self.error_log.records, self.error_log.remarks = state.logs
        if self._observer is not None:
            self._observer.restore(state.observed)
