"""The files and commands of docs/runtime/temporal.md work, with only the server's port changed."""

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

PAGE = Path(__file__).parents[3] / "docs/runtime/temporal.md"


@pytest.mark.integration
def test_worker_compensates_one_order_and_completes_another_after_approval(address, tmp_path):
    text = PAGE.read_text(encoding="utf-8").replace("127.0.0.1:7233", address)
    for name, source in re.findall(r"```python\n# (\S+)\n(.*?)```", text, re.DOTALL):
        (tmp_path / name).write_text(source, encoding="utf-8")
    commands = "".join(re.findall(r"```sh\n(.*?)```", text, re.DOTALL)).splitlines()
    start_worker, execute, start, query, approve, result = commands
    environment = {name: value for name, value in os.environ.items() if not name.startswith("TEMPORAL_")}
    environment |= {"HOME": str(tmp_path), "XDG_CONFIG_HOME": str(tmp_path), "PYTHONUNBUFFERED": "1"}
    options = {"cwd": tmp_path, "env": environment, "text": True}

    def words(command):
        program, *rest = shlex.split(command)
        return [sys.executable, *rest] if program == "python" else [program, *rest, "--address", address]

    def run(command):
        return subprocess.check_output(words(command), timeout=120, **options)

    with subprocess.Popen(words(start_worker), stdout=subprocess.PIPE, **options) as worker:
        try:
            assert '"compensated"' in run(execute)
            run(start)
            assert any("waiting for approval" in run(query) for _ in range(100))
            run(approve)
            assert '"completed"' in run(result)
        finally:
            worker.kill()
        assert worker.stdout.read().splitlines() == ["charge 2500", "refund ch_1", "charge 2500", "ship Nuuk"]
