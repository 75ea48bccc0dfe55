"""A built-in check declares its own properties, so that adding one changes no other module."""

import re
from pathlib import Path

import pytest

import sagaproof
from sagaproof._checks.base import Builtin, Mistake, Traits
from sagaproof._checks.catalogue import ALL, TRAITS
from sagaproof._search.levels import LEVELS


def test_every_check_has_traits():
    assert list(TRAITS) == [check.slug for check in ALL]


def test_no_module_but_its_own_names_a_check():
    slug = re.compile('"(' + "|".join(TRAITS) + ')"')
    root = Path(sagaproof.__file__).parent
    # `testing` has rules for fakes, with names of their own.
    sources = (path for path in root.rglob("*.py") if not {"builtin", "testing"} & set(path.parts))
    assert [str(path) for path in sources if slug.search(path.read_text(encoding="utf-8"))] == []


@pytest.mark.parametrize(("level", "applied_at"), [("basic", list(LEVELS)), ("strict", ["strict"])])
def test_a_check_runs_from_the_level_that_it_declares(level, applied_at):
    class New(Builtin):
        slug = "new"
        traits = Traits(level, Mistake.RACE, "conduct", scope="saga", needs_journal=False)

    assert [name for name, profile in LEVELS.items() if profile.select([New()])] == applied_at
