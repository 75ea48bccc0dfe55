"""Compare the verdicts on the documented examples, the scenarios and the planted bugs with one snapshot.

The tests that run those campaigns anyway pass them here. A commit that changes the snapshot says why.
"""

import fcntl
import json
from collections import Counter
from hashlib import sha256

from tests.snapshot import FOLDER, is_writing

from sagaproof._report.build.scenario import build_scenario
from sagaproof._search.expected_findings import Outcome

SNAPSHOT = FOLDER / "verdicts.json"


def verdict_of(scenario):
    """Describe a scenario of `report.json`. The digest changes if a state moves to another cell."""
    grid = scenario["grid"]
    cells = sorted(
        (row["operation"], row["phase"], row["attempt"], row["position"], fault, cell["state"])
        for row in grid["rows"]
        for fault, cell in zip(grid["faults"], row["cells"], strict=True)
        if cell["state"] != "not applicable"
    )
    counts = ", ".join(f"{n} {state}" for state, n in sorted(Counter(cell[-1] for cell in cells).items()))
    digest = sha256(json.dumps(cells).encode()).hexdigest()[:8]
    problems = ", ".join(sorted(problem["id"] for problem in scenario["problems"]))
    return f"{scenario['status']}; problems: {problems or 'none'}; cells: {counts or 'none'} ({digest})"


def read_snapshot():
    return json.loads(SNAPSHOT.read_text(encoding="utf-8"))


def require_verdicts(name, verdicts):
    """Fail unless the snapshot has these lines under `name`."""
    assert verdicts, f"{name} has explored nothing"
    if is_writing():
        with SNAPSHOT.open("r+", encoding="utf-8") as file:
            fcntl.flock(file, fcntl.LOCK_EX)  # each worker of xdist writes to it
            snapshot = json.load(file) | {name: verdicts}
            file.seek(0)
            file.write(json.dumps(snapshot, indent=1, sort_keys=True) + "\n")
            file.truncate()
    assert verdicts == read_snapshot().get(name), (
        f"The verdict on {name} has changed. If that is meant, run the test with SAGAPROOF_SNAPSHOTS=write, "
        "and say why in the commit"
    )


def require_verdict(name, campaign):
    """Fail unless the snapshot has the verdict of this campaign under `name`."""
    require_verdicts(name, [verdict_of(build_scenario(Outcome(campaign)).model_dump())])
