"""Name the measured commit in the line above a published table."""

import re
import subprocess
from pathlib import Path

REPO = Path(__file__).parents[2]
MEASURED_FOLDERS = ("harness", "fake_systems", "scenarios")


def measured_commit(repo=REPO):
    """Return the current commit, and say so if the measured code differs from it."""

    def git(*arguments):
        return subprocess.run(
            ["git", *arguments], cwd=repo, check=True, capture_output=True, text=True
        ).stdout

    commit = git("rev-parse", "--short=7", "HEAD").strip()
    if git("status", "--porcelain", "--", *MEASURED_FOLDERS):
        return f"{commit} (modified)"
    return commit


def with_commit(page, parts, commit, *, partly=False):
    """Return the page with "Measured at commit ..." above each `<!-- part -->`.

    If a table was only `partly` measured again, its other rows are older, so the earlier commits stay.
    """
    for part in parts:
        marker = f"<!-- {part} -->\n"
        found = re.search(rf"(?:^Measured at commits? (.*)\.\n)?{re.escape(marker)}", page, re.MULTILINE)
        if found is None:
            raise LookupError(f"the page has no part {marker.strip()}")
        commits = found[1].split(", ") if partly and found[1] else []
        if commit not in commits:
            commits.append(commit)
        noun = "commit" if len(commits) == 1 else "commits"
        page = (
            f"{page[: found.start()]}Measured at {noun} {', '.join(commits)}.\n{marker}{page[found.end() :]}"
        )
    return page


def stamp(path, *parts, partly=False):
    """Record in a Markdown file that these parts have just been measured."""
    page = with_commit(path.read_text(encoding="utf-8"), parts, measured_commit(), partly=partly)
    path.write_text(page, encoding="utf-8")
