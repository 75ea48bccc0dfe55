"""How much memory a campaign retains for each run."""

from __future__ import annotations

import gc
import tracemalloc
from dataclasses import replace

from tests.bench.saga import systems

from sagaproof._checks.catalogue import checks
from sagaproof._drivers.callable import CallableDriver
from sagaproof._search.explorer import explore
from sagaproof._search.subject import Subject
from sagaproof_scenarios.credit_ticket_reply import SCENARIOS

_SCENARIO = next(scenario for scenario in SCENARIOS if scenario.name == "credit-rederive")
_PROGRESS_INTERVAL = 50


def campaign_mb(runs):
    """Return the growth over the second half of an unpruned campaign, in megabytes per 10,000 runs."""
    ends = {count // _PROGRESS_INTERVAL * _PROGRESS_INTERVAL for count in (runs // 2, runs - 1)}
    retained = {}

    def sample(progress):
        if progress.runs in ends:
            gc.collect()
            retained[progress.runs] = tracemalloc.get_traced_memory()[0]

    subject = Subject(_SCENARIO.name, CallableDriver(_SCENARIO.body), systems(), checks())
    settings = replace(_SCENARIO.settings, faults=2, reduce=False, runs_max=runs)
    tracemalloc.start()
    try:
        campaign = explore(subject, settings, on_progress=sample)
    finally:
        tracemalloc.stop()
    assert (campaign.runs, campaign.errors) == (runs, [])
    (half, at_half), (whole, at_end) = sorted(retained.items())
    return (at_end - at_half) / (whole - half) * 10_000 / 1e6
