"""Temporal's development server, on loopback, for as long as a test needs it."""

import os
import shutil
import socket
import subprocess
import tempfile
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager

import pytest

__all__ = ["development_server"]

_START_TIMEOUT_S = 120

# The server binds several ports that were free a moment earlier. If one is taken meanwhile, even by the
# server itself, it exits, sometimes with a nil dereference that names no port. So any early exit is retried.
_START_ATTEMPTS = 3

# Runs its arguments in a process group of their own, and kills the group when they end or when standard input
# is closed. The kernel closes it even if the test process is killed.
_KEEPER = '("$@" </dev/null; kill -KILL 0) & read -r _; kill -KILL 0'


class _ExitedEarly(RuntimeError):
    pass


@contextmanager
def development_server(*extra_arguments: str) -> Iterator[str]:
    """Run `temporal server start-dev` and yield its address. Skip the test if the program is missing."""
    program = shutil.which("temporal")
    if program is None:
        pytest.skip("needs temporal on the path; ./dev tools installs it")
    with ExitStack() as stack:
        for attempt in range(1, _START_ATTEMPTS + 1):
            try:
                address = stack.enter_context(_server(program, extra_arguments))
                break
            except _ExitedEarly:
                if attempt == _START_ATTEMPTS:
                    raise
        yield address


@contextmanager
def _server(program: str, extra_arguments: tuple[str, ...]) -> Iterator[str]:
    port = _free_port()
    address = f"127.0.0.1:{port}"
    command = [program, "server", "start-dev", "--headless", "--ip", "127.0.0.1", "--port", str(port)]
    # The developer's own TEMPORAL_* settings may hold the credentials of a real cluster.
    environment = {name: value for name, value in os.environ.items() if not name.startswith("TEMPORAL_")}
    environment["TEMPORAL_VERSION_CHECK_DISABLED"] = "1"
    with (
        tempfile.NamedTemporaryFile("ab", prefix="temporal-", suffix=".log") as log,
        open(log.name, errors="replace") as reader,  # noqa: PTH123
        subprocess.Popen(
            ["/bin/sh", "-c", _KEEPER, "keeper", *command, *extra_arguments],
            stdin=subprocess.PIPE,
            stdout=log,
            stderr=log,
            env=environment,
            start_new_session=True,
        ) as keeper,
    ):
        try:
            deadline = time.monotonic() + _START_TIMEOUT_S
            output = ""
            while "Metrics:" not in output:  # the last line of the banner, printed once the server is up
                has_ended = keeper.poll() is not None
                output += reader.read()
                if has_ended:
                    raise _ExitedEarly(f"the Temporal server exited while starting on {address}:\n{output}")
                if time.monotonic() > deadline:
                    raise RuntimeError(f"the Temporal server did not start on {address}:\n{output}")
                time.sleep(0.05)
            yield address
        finally:
            # A forked child may still hold the pipe, so closing it is not enough.
            keeper.communicate(b"\n")


def _free_port() -> int:
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]
