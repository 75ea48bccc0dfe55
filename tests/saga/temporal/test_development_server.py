"""The server that the tests start is tried again after a failed start, and does not outlive them."""

import os
import signal
import socket
import subprocess
import sys
from contextlib import suppress
from pathlib import Path

import pytest
from tests.temporal_server import development_server

HOLDER = """
from tests.temporal_server import development_server
with development_server() as address:
    print(address, flush=True)
    input()
"""

# Stands in for the server. It logs the port of each start, and exits on the first FAILURES of them.
UNSTEADY_SERVER = """#!/bin/sh
while [ "$1" != --port ]; do shift; done
echo "$2" >> "$0.ports"
if [ "$(wc -l < "$0.ports")" -le "$FAILURES" ]; then echo "panic: nil pointer dereference"; exit 2; fi
echo "Metrics: none"
sleep 600
"""


@pytest.fixture
def ports_tried(monkeypatch, tmp_path):
    program = tmp_path / "temporal"
    program.write_text(UNSTEADY_SERVER)
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=os.pathsep)
    return lambda: (tmp_path / "temporal.ports").read_text().split()


def test_server_that_exits_while_starting_is_started_again(monkeypatch, ports_tried):
    monkeypatch.setenv("FAILURES", "2")
    with development_server() as address:
        _, _, last = ports_tried()
        assert address == f"127.0.0.1:{last}"


def test_server_that_always_exits_is_an_error_with_its_output(monkeypatch, ports_tried):
    monkeypatch.setenv("FAILURES", "100")
    with pytest.raises(RuntimeError, match="panic: nil pointer"), development_server():
        pass
    assert len(ports_tried()) == 3


def test_missing_program_skips(monkeypatch, tmp_path):
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(pytest.skip.Exception, match=r"^needs temporal"), development_server():
        pass


@pytest.mark.integration
def test_server_reports_bad_arguments_and_dies_with_its_test_process():
    with pytest.raises(RuntimeError, match="unknown flag: --no-such"), development_server("--no-such"):
        pass

    with subprocess.Popen(
        [sys.executable, "-c", HOLDER],
        cwd=Path(__file__).parents[3],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
    ) as holder:
        host, port = holder.stdout.readline().split(":")
        with socket.create_connection((host, int(port)), timeout=30) as connection:
            os.kill(holder.pid, signal.SIGKILL)
            with suppress(ConnectionResetError):
                while connection.recv(1024):  # raises TimeoutError if the server lives on
                    pass
    assert holder.returncode == -signal.SIGKILL
