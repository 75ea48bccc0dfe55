"""The commit and the hardware of a measurement."""

import os
import platform
import re
import subprocess
from pathlib import Path

REPO = Path(__file__).parents[2]
MEASURED_CODE = ("harness", "fake_systems", "scenarios", "tests/bench/*.py")


def measured_commit(repo=REPO):
    """Return the current commit, and say so if the measured code differs from it."""

    def git(*arguments):
        return subprocess.run(
            ["git", *arguments], cwd=repo, check=True, capture_output=True, text=True
        ).stdout

    commit = git("rev-parse", "--short=7", "HEAD").strip()
    if git("status", "--porcelain", "--", *MEASURED_CODE):
        return f"{commit} (modified)"
    return commit


def hardware():
    named = re.search(r"^model name\s*: (.+)$", Path("/proc/cpuinfo").read_text("utf-8"), re.MULTILINE)
    processor = named[1].replace("(R)", "").replace("(TM)", "") if named else platform.machine()
    python = f"{platform.python_implementation()} {platform.python_version()}"
    return f"{python} and {len(os.sched_getaffinity(0))} cores ({processor})"
