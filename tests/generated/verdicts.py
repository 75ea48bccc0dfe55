"""Explore the file of a generated saga in this process."""

import contextlib
import importlib.util
import sys
from typing import NamedTuple

from tests.campaigns import attempt
from tests.generated.source import source_of

from sagaproof._api.failure import failure_text
from sagaproof._report.build.scenario import build_scenario
from sagaproof._search.expected_findings import Outcome


class Verdict(NamedTuple):
    first: str | None  # "error", the id of the first problem, "incomplete", or None for a pass
    text: str


def verdict_of(saga, path):
    """Write the saga to `path`, which must be new, and explore it."""
    path.write_text(source_of(saga), encoding="utf-8")
    spec = importlib.util.spec_from_file_location(path.stem, path)
    module = sys.modules[spec.name] = importlib.util.module_from_spec(spec)
    try:
        spec.loader.exec_module(module)
        with getattr(module, "router", contextlib.nullcontext()):  # under pytest, the file's fixture does it
            campaign = attempt(module.test_saga)
    finally:
        del sys.modules[spec.name]
    scenario = build_scenario(Outcome(campaign))
    if campaign.errors:
        first = "error"
    elif scenario.problems:
        first = scenario.problems[0].id
    elif campaign.incomplete:
        first = "incomplete"
    else:
        return Verdict(None, "The test passed.")
    return Verdict(first, failure_text(scenario))
