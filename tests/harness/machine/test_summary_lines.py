"""The terminal summary of a machine shows only as many warnings as a reader can use."""

import pytest

from sagaproof._plugin.machines import machine_lines


@pytest.mark.parametrize(("failed", "shown"), [(False, 5), (True, 0)])
def test_the_other_warnings_are_counted(failed, shown):
    warnings = [f"warning {number}" for number in range(8)]
    result = {"name": "Agent", "examples": 1, "runs": 2, "promoted": None, "write_tools": {}}
    campaign = {
        "problems": 0,
        "status": "clean",
        "failed": failed,
        "messages": {"warning": warnings},
        "level": "",
        "gaps": [],
        "tools": [],
        "runs": 3,
        "idle_tools": [],
        "covered": 3,
        "coverable": 3,
        "checked": None,
    }
    _, *lines, count = machine_lines([{"result": result, "campaign": campaign}], verbose=False)
    assert [line.strip() for line in lines] == warnings[:shown]
    assert int(count.split()[0]) == 8 - shown
