"""Programs with nested fallbacks, batches, deposits and concurrent steps pass, and fail with any one bug."""

import runpy
import sqlite3
from contextlib import closing
from functools import partial
from itertools import count, islice

import pytest
from tests.campaigns import attempt, problems, text_of
from tests.enumerated.compare import log
from tests.enumerated.paths.nested import SCHEMA, Run, Writer
from tests.enumerated.paths.services import SERVICES
from tests.enumerated.sagas import InDoubt, Refused

from sagaproof import database, explore

FAMILIES = ["rejection", "lost answer", "commit"]


def seeds(number, size_max):
    return list(islice((seed for seed in count() if Writer(seed).size <= size_max), number))


def campaign_of(seed, folder, bug=None):
    writer, kind = Writer(seed, bug), list(SERVICES.values())[seed % len(SERVICES)]
    source, path = folder / f"program_{bug}.py", folder / f"rows_{bug}.db"
    source.write_text(writer.source)
    program = runpy.run_path(str(source), {"Refused": Refused, "InDoubt": InDoubt, "partial": partial})[
        "program"
    ]
    with closing(sqlite3.connect(path)) as db:
        db.executescript(SCHEMA)
    systems = kind.systems(writer.has_deposit) + ([database(path)] if "run.row" in writer.source else [])
    names = kind.OPERATIONS
    fallbacks = {names[usual]: [names[one] for one in sorted(new)] for usual, new in writer.declared.items()}

    @explore(level="basic", families=FAMILIES, systems=systems, fallbacks=fallbacks)
    def test(world):
        program(Run(kind(world, sorted(set(writer.scopes()))), path, log.error))

    with kind.installed():
        campaign = attempt(test)
    assert not campaign.errors + campaign.incomplete, writer.source
    return campaign


def check(seed, folder):
    campaign = campaign_of(seed, folder)
    assert not problems(campaign), Writer(seed).source + text_of(campaign)
    for bug in range(len(Writer(seed).places)):
        assert problems(campaign_of(seed, folder, bug)), Writer(seed, bug).source


@pytest.mark.sampled(1)
@pytest.mark.parametrize("seed", seeds(12, size_max=2))
def test_a_short_nested_program_passes_unless_it_has_a_bug(seed, tmp_path):
    check(seed, tmp_path)


@pytest.mark.soak
@pytest.mark.enumeration
@pytest.mark.parametrize("seed", seeds(60, size_max=4))
def test_a_nested_program_passes_unless_it_has_a_bug(seed, tmp_path):
    check(seed, tmp_path)
