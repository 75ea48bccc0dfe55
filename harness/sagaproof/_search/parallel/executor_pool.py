"""Run batches on any `concurrent.futures.Executor`, sending it the pickled campaign.

Whether the executor uses threads, processes or machines, each task passes its batch to a `WorkerProcess` in
which the campaign is set up once, since runs need a process without foreign threads.
"""

import os
import pickle
import struct
import subprocess
import sys
import threading
from collections.abc import Callable, Sequence
from concurrent.futures import BrokenExecutor, Executor, Future
from pkgutil import resolve_name
from typing import Any, BinaryIO, Final

from sagaproof._search.parallel.batching import Batch
from sagaproof._search.parallel.executor import Worker
from sagaproof._search.settings import Settings
from sagaproof._search.subject import Subject, runner_of
from sagaproof.errors import InternalError, SagaproofError, UsageError

try:
    import cloudpickle  # type: ignore[import-untyped]
except ImportError as error:
    raise UsageError(
        "cloudpickle, which --saga-executor needs, is not installed",
        advice='Install it: pip install "cloudpickle>=3", or "distributed>=2024.8" for Dask.',
    ) from error


class ExecutorPool:
    """A pool backed by the executor that `make` returns, which is replaced if it breaks.

    Tasks are idempotent and may run twice. `campaign` comes from `pickled`. `workers` is the number to keep
    busy; 0 means the local core count.
    """

    def __init__(self, make: Callable[[], Executor], campaign: bytes, workers: int = 0) -> None:
        self._make = make
        self._campaign = campaign
        self._executor = make()
        self.workers = workers or os.cpu_count() or 1

    def submit(self, work: str, script: str, batch: Batch) -> Future[Any]:
        """Queue a batch for the next free worker."""
        return self._executor.submit(_run_batch, self._campaign, work, script, batch)

    def result(self, future: Future[Any]) -> Any:
        """Wait for the result of a batch."""
        return future.result()

    def renew(self, error: BrokenExecutor) -> str:
        """Replace the executor and describe the failure."""
        self._executor.shutdown()
        self._executor = self._make()
        return str(error)

    def close(self) -> None:
        """Shut down the executor once its running batches finish."""
        self._executor.shutdown(cancel_futures=True)
        close_worker_processes(self._campaign)


def executor_of(factory: str) -> Executor:
    """Call `MODULE:FUNCTION` for a new executor. Raise `UsageError` if it returns something else."""
    advice = "Name an importable function that takes no arguments and returns a concurrent.futures.Executor."
    try:
        made = resolve_name(factory)()
    except Exception as error:  # user code can raise anything
        what = f"the executor {factory} cannot be created: {type(error).__name__}: {error}"
        raise UsageError(what, advice=advice) from error
    if not isinstance(made, Executor):
        raise UsageError(f"{factory} returned {made!r}, which is not an executor", advice=advice)
    return made


def pickled(subject: Subject, settings: Settings) -> bytes:
    """Serialize a campaign for worker processes. Raise `UsageError` if the subject cannot be pickled."""
    try:
        campaign: bytes = cloudpickle.dumps((subject, settings))
    except Exception as error:  # pickling user code can raise anything
        raise UsageError(
            f"{subject.name} cannot be sent to a cluster: {type(error).__name__}: {error}",
            advice="Remove any connection, lock or open file from it, or use --saga-workers.",
        ) from error
    return campaign


_lock = threading.Lock()
_idle: dict[bytes, list[WorkerProcess]] = {}


def _run_batch(campaign: bytes, work: str, script: str, batch: Batch) -> Any:
    """Run a batch in an idle or new worker process, closing those of earlier campaigns."""
    with _lock:
        others = _idle.keys() - {campaign}
        process = _idle[campaign].pop() if _idle.get(campaign) else WorkerProcess(campaign)
    for other in others:
        close_worker_processes(other)
    try:
        done = process.run(work, script, batch)
    except BaseException:
        process.close()
        raise
    with _lock:
        _idle.setdefault(campaign, []).append(process)
    return done


def close_worker_processes(campaign: bytes) -> None:
    """Close this process's idle worker processes for a campaign."""
    with _lock:
        processes = _idle.pop(campaign, [])
    for process in processes:
        process.close()


# Worker processes -----------------------------------------------------------------------------------------

_HEAD: Final = struct.Struct(">Q")


class WorkerProcess:
    """A subprocess that runs the batches of one campaign, given as a pickled subject and settings.

    Messages are length-prefixed pickles. The subprocess exits when its parent closes the pipe.
    """

    def __init__(self, payload: bytes) -> None:
        command = [sys.executable, "-m", __name__]
        self._process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)  # noqa: S603
        self._path: Sequence[str] | None = [*sys.path]
        self._payload = payload

    def run(self, work: str, script: str, batch: Sequence[Any]) -> Any:
        """Run a batch and re-raise its exception. Raise `BrokenExecutor` if the subprocess dies."""
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        try:
            if self._path is not None:
                _send(self._process.stdin, (self._path, self._payload))
                self._path = None
            _send(self._process.stdin, (work, script, batch))
            result, error = _receive(self._process.stdout)
        except (EOFError, BrokenPipeError) as ended:
            raise BrokenExecutor(f"a worker of the cluster ended ({self.close()})") from ended
        if error is not None:
            raise error
        return result

    def close(self) -> int:
        """Stop the subprocess and return its exit code."""
        assert self._process.stdin is not None
        assert self._process.stdout is not None
        self._process.stdout.close()
        try:
            self._process.stdin.close()
            return self._process.wait(timeout=1)
        except BrokenPipeError, subprocess.TimeoutExpired:
            self._process.kill()
            return self._process.wait()


def _send(pipe: BinaryIO | Any, value: object) -> None:
    frame = pickle.dumps(value)
    pipe.write(_HEAD.pack(len(frame)) + frame)
    pipe.flush()


def _receive(pipe: BinaryIO | Any) -> Any:
    return pickle.loads(_exactly(pipe, _HEAD.unpack(_exactly(pipe, _HEAD.size))[0]))  # noqa: S301  # our own


def _exactly(pipe: BinaryIO | Any, size: int) -> bytes:
    found: bytes = pipe.read(size)
    if len(found) < size:
        raise EOFError
    return found


def _serve(requests: BinaryIO, replies: BinaryIO) -> None:
    """Serve requests until the pipe closes."""
    path, payload = _receive(requests)
    sys.path[:] = path
    error: BaseException | None = None
    try:
        subject, settings = _unpickled(payload)
        runner = runner_of(subject, settings)
    except SagaproofError as unusable:
        while True:
            _receive(requests)
            _send(replies, (None, unusable))
    with runner as entered:
        worker = Worker(subject, settings, entered, {})
        while True:
            work, script, batch = _receive(requests)
            result, error = None, None
            try:
                result = getattr(worker, work)(script, batch)
            except Exception as raised:  # noqa: BLE001  # it is raised again on the other side
                error = raised
            _reply(replies, result, error)


def _reply(replies: BinaryIO, result: object, error: Exception | None) -> None:
    try:
        _send(replies, (result, error))
    except Exception as why:  # noqa: BLE001  # whatever cannot be pickled
        what = f"the result of a worker cannot be serialized: {error or ''} {type(why).__name__}: {why}"
        _send(replies, (None, InternalError(what, advice="Explore with --saga-workers.")))


def _unpickled(payload: bytes) -> Any:
    try:
        return pickle.loads(payload)  # noqa: S301  # from the process that explores
    except Exception as error:  # importing user code can raise anything
        raise UsageError(
            f"a worker of the cluster cannot load the campaign: {type(error).__name__}: {error}",
            advice="Give it the same code and versions: install them there, set PYTHONPATH, or upload_file.",
        ) from error


def _main() -> None:
    """Serve requests, redirecting stdout so that a saga's output cannot corrupt the replies."""
    with os.fdopen(os.dup(1), "wb") as replies:
        os.dup2(2, 1)
        try:
            _serve(sys.stdin.buffer, replies)
        except EOFError:
            return


if __name__ == "__main__":
    _main()
