"""How many correct sagas get a false alarm under every pair of faults."""

from dataclasses import replace
from functools import partial

from tests.bench.cores import on_all_cores

from sagaproof._api.subjects import subject_of_scenario
from sagaproof._selfcheck.trials import TrialStatus, run_trial
from sagaproof_scenarios.planted import PLANTED

CONTROLS = {one.id: one for one in PLANTED if one.is_control}


def measure(controls=tuple(CONTROLS), faults=2):
    alarms = on_all_cores(partial(has_alarm, faults=faults), controls)
    return {"controls": len(controls), "false_alarms": [name for name in controls if alarms[name]]}


def has_alarm(name, faults):
    control = replace(CONTROLS[name], faults=faults)
    trial = run_trial(control, subject_of_scenario(control.scenario))
    assert trial.fate is not TrialStatus.BROKEN, (name, trial.problem)
    return trial.fate is TrialStatus.FALSE_ALARM


def rows(figures):
    alarms = len(figures["false_alarms"])
    return [("Correct sagas at `strict`", f"{alarms} of {figures['controls']} with a false alarm")]
