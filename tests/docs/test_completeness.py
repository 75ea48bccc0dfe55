"""The handwritten tables of the manual agree with the code."""

import inspect
import re
from importlib import import_module
from pkgutil import iter_modules

import pytest

from _sagaproof_options import OPTIONS, PYPROJECT, PYTEST, options_for
from sagaproof import Claim, machine, observed, saga, stores, write
from sagaproof._api.registry import systems
from sagaproof._cli.listing import invariant_data
from sagaproof._machine.rules import AgentRules
from sagaproof._model.fault_table import FAULTS
from sagaproof._model.operation import EffectClass
from sagaproof._search.campaign import Status
from sagaproof.saga.journal import KINDS

TERMS = [
    *("system", "world", "effect", "effect class", "saga under test", "claim", "script", "escalation"),
    *("point", "fault", "plan", "run", "history", "check", "finding", "definite", "indefinite", "problem"),
    *("desk", "journal", "crash", "recovery", "event", "pivot", "idempotency key", "fence", "campaign"),
    "**scenario**",
    *(f'`"{effect.name.lower()}"`' for effect in EffectClass),
    *(f"`{status.value}`" for status in Status),
]


def section(page, heading):
    return page.text.partition(f"## {heading}\n")[2].partition("\n## ")[0]


def first_column(text):
    """Return the names that the rows of the tables in `text` start with."""
    return re.findall(r"^\| `([\w.]+)[`=(]", text, re.MULTILINE)


def test_concepts_explain_every_term(page):
    text = " ".join(page("docs/concepts.md").text.lower().split())
    assert [term for term in TERMS if term not in text] == []


def test_every_outcome_is_explained(page):
    text = section(page("docs/concepts.md"), "Reported outcomes")
    assert [claim for claim in Claim if f'`"{claim}"`' not in text] == []


def test_options_page_lists_the_whole_table(page):
    reference = page("docs/reference/options.md")
    text = section(reference, "Campaign options") + section(reference, "Session options")
    assert first_column(text) == [one.name for one in options_for(PYPROJECT)]
    assert re.findall(r"\| `(--saga-[\w-]+)", text) == [one.pytest_flag for one in options_for(PYTEST)]
    assert [one.name for one in OPTIONS.values() if one.help not in text] == []


def test_common_options_and_ways_to_accept_a_result_exist(page, generate):
    known = {*OPTIONS, *generate["explore_defaults"]()}
    common = first_column(page("docs/reference/options.md").text.partition("\n## ")[0])
    assert set() < set(common) <= known
    table = section(page("docs/reference/problems.md"), "Accepting a problem")
    ways = re.findall(r"^\| .*? \| (?:a )?\[?`?(\w+)[=\]]", table, re.MULTILINE)
    assert len(set(ways)) == 8
    assert set(ways) <= known


def test_options_of_explore_and_their_defaults(page, generate):
    text = section(page("docs/reference/options.md"), "`@explore`")
    shown = dict(re.findall(r"^\| `(\w+)` \| `([^`]+)` \|", text, re.MULTILINE))
    assert shown == generate["explore_defaults"]()


def test_options_of_write(page):
    _, *options = inspect.signature(write).parameters
    assert set(options) <= set(first_column(page("docs/guides/services.md").text))


def test_the_api_describes_the_options_of_observed():
    assert [
        name for name in inspect.signature(observed).parameters if f"`{name}`" not in observed.__doc__
    ] == []


@pytest.mark.parametrize("declaration", [stores.Store, saga.Tool])
def test_the_api_describes_the_options_that_the_guides_leave_to_it(declaration):
    described = re.findall(r"^    (\w+): ", inspect.getdoc(declaration), re.MULTILINE)
    assert set(inspect.signature(declaration).parameters) <= set(described)


def test_stores(page):
    text = page("docs/guides/crashes.md").text
    assert {f"stores.{name}" for name in stores.__all__} <= set(first_column(text))
    assert [f.name for f in FAULTS.values() if f.family == "store" and f"`{f.name}`" not in text] == []


def test_the_readme_quotes_an_invariant_of_each_fake(page):
    quoted = dict(re.findall(r"^\| `(\w+)` \| .* \| (.*) \|$", page("README.md").text, re.MULTILINE))
    assert set(quoted) == {"crm", "billing", "ledger", "mail"}
    for name, system in systems(tuple(quoted)).items():
        assert quoted[name] in [one["says"] for one in invariant_data(system)]


def test_events_of_the_bundled_fakes(page):
    rows = re.findall(r"^\| (\w+) \| (`.+`) \|$", page("docs/reference/fakes.md").text, re.MULTILINE)
    shown = {system: set(re.findall(r"`([\w.]+)`", types)) for system, types in rows}
    bundled = systems(("crm", "billing", "ledger", "mail", "desk"))
    assert shown == {name: set(system.sends) for name, system in bundled.items() if system.sends}


@pytest.mark.parametrize("choice", ["GO_ON", "GIVE_UP"])
def test_choices_after_a_restart(page, choice):
    assert f"`AfterRestart.{choice}`" in page("docs/reference/machine.md").text


def test_machine_rules_and_profiles(page):
    reference = page("docs/reference/machine.md")
    cells = re.findall(r"^\| (`.*?) \|", section(reference, "Rules"), re.MULTILINE)
    assert set(re.findall(r"`(\w+)\(", " ".join(cells))) == {
        rule.function.__name__ for rule in AgentRules.setup_state().rules
    }
    rows = re.findall(r"^\| `(\w+)` \| (\d+) \| (\d+) \|", reference.text, re.MULTILINE)
    assert {name: (int(examples), int(steps)) for name, examples, steps in rows} == {
        name: (one["max_examples"], one["stateful_step_count"]) for name, one in machine.PROFILES.items()
    }


def test_dbos_points_and_settings(page):
    pytest.importorskip("dbos", reason="needs dbos")
    from sagaproof._drivers.engines.dbos import process, writes  # noqa: PLC0415

    text = page("docs/guides/engines.md").text
    points = re.findall(r"^\| `(dbos\.\w+)\.N` \|", text, re.MULTILINE)
    assert set(points) == set(writes._RECORDS)
    assert [name for name in process._CONFIG if f"`{name}`" not in text] == []


def test_runtime_reference(page):
    reference = page("docs/runtime/reference.md")
    prose = re.sub(r"^```.*?^```$", "", reference.text, flags=re.MULTILINE | re.DOTALL)
    words = set(re.findall(r"[\w-]+", " ".join(re.findall(r"`[^`]+`", prose))))
    assert [name for name in (*saga.__all__, *KINDS, *saga.Verdict.__members__) if name not in words] == []
    assert [word for word in (*saga.Outcome, *saga.Status) if f"| `{word}` |" not in prose] == []


def test_api_pages_cover_the_public_modules(page):
    text = "".join(page(f"docs/api/{name}.md").text for name in ("testing", "runtime"))
    listed = re.findall(r"^::: (\S+)$", text, re.MULTILINE)
    for package in map(import_module, ("sagaproof", "sagaproof.saga")):
        for module in iter_modules(package.__path__, f"{package.__name__}."):
            if "._" not in module.name and module.name not in listed:
                assert set(import_module(module.name).__all__) <= set(package.__all__), module.name
