"""The server that the tests start reports a failed start, and does not outlive them."""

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
