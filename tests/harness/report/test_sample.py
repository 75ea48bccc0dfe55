"""The command in reports/README.md writes a sample report, with the same bytes in every process."""

import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from sagaproof._report.json_file import from_json

README = Path(__file__).parents[3] / "reports" / "README.md"


def write_sample(folder, hash_seed, options):
    """Run the documented command in `folder`, and return the content of each file that it writes."""
    command = re.search(r"^\./dev exec (sagaproof .*)$", README.read_text(encoding="utf-8"), re.MULTILINE)
    program, *arguments = shlex.split(command[1])
    folder.mkdir()
    done = subprocess.run(
        [Path(sys.executable).with_name(program), *arguments, *options],
        cwd=folder,
        env=os.environ | {"PYTHONHASHSEED": hash_seed},
        capture_output=True,
        text=True,
        check=False,
    )
    # With other options, the problems are not compared with the expected ones.
    assert done.returncode == (1 if options else 0), done.stdout + done.stderr
    return {path.name: path.read_bytes() for path in (folder / "reports" / "sample").iterdir()}


@pytest.mark.parametrize("options", [["--faults=1"], pytest.param([], marks=pytest.mark.soak)], ids=str)
def test_the_sample_has_problems_and_is_reproducible(tmp_path, options):
    files = write_sample(tmp_path / "first", hash_seed="1", options=options)

    assert files.keys() == {"report.json", "report.html", "console.txt"}
    (scenario,) = from_json(files["report.json"].decode()).scenarios
    assert scenario.problems
    assert all(row.complete for row in scenario.tally if row.attempted)
    assert write_sample(tmp_path / "second", hash_seed="2", options=options) == files
