"""`sagaproof explain`, and the way to it from each finding."""

import ast
import json
import re
from io import StringIO
from pathlib import Path
from typing import get_args

import pytest
from rich.console import Console
from tests import campaigns
from tests.messages import assert_any_message, assert_message

from sagaproof import ToolError, World, explore, testing
from sagaproof._api.explored_test import exploration_of
from sagaproof._api.failure import CampaignFailed
from sagaproof._checks import catalogue
from sagaproof._checks.fate.policy import Kind
from sagaproof._checks.mistakes import Mistake
from sagaproof._cli import main as cli
from sagaproof._cli.explain import explanation_page, print_explanation
from sagaproof._cli.problem_pages import EXAMPLES
from sagaproof._model.fault_table import FAULTS
from sagaproof._report.build.scenario import build
from sagaproof._report.check_docs import effect_of, error_pages, explain_command, explanations
from sagaproof._report.html.page import as_html
from sagaproof._report.json_file import as_json
from sagaproof._report.schema import GatePart, Report, WarningPart
from sagaproof._search import pruning
from sagaproof._search.coverage import UNDO_NEVER_RUN
from sagaproof._search.expected_findings import Outcome
from sagaproof._search.levels import LEVELS
from sagaproof._sometimes.catalogue import sometimes
from sagaproof.errors import UsageError

SLUG = "truthful-claim"


def test_a_page_is_plain_without_a_terminal(capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["explain", SLUG]) == 0
    out, err = capsys.readouterr()
    assert out == explanation_page(SLUG)
    assert err == ""
    assert all(f"\n## {head}\n" in out for head in ("Meaning", "The bug", "The fix", "Exact definition"))


def test_a_page_is_laid_out_on_a_terminal() -> None:
    seen = StringIO()
    print_explanation(SLUG, Console(file=seen, force_terminal=True, width=100))
    assert "\x1b[" in seen.getvalue()
    assert "## Meaning" not in seen.getvalue()
    assert "```" not in seen.getvalue()


def test_without_a_slug_every_problem_and_warning_has_a_line(capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["explain"]) == 0
    lines = capsys.readouterr().out.splitlines()
    first_words = [line.split()[0] for line in lines if re.match(r"  \S", line)]
    assert first_words == [*sorted(Mistake), *get_args(Kind)]


def test_every_id_in_the_source_has_a_page() -> None:
    rules = set()
    for path in Path(testing.__file__).parent.glob("*.py"):
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
            if isinstance(node, ast.Call) and getattr(node.func, "attr", "") == "require":
                rules |= {rule.value for rule in ast.walk(node.args[1]) if isinstance(rule, ast.Constant)}
    assert len(rules) > 25
    gates = get_args(GatePart.model_fields["gate"].annotation)
    families = {fault.family for fault in FAULTS.values()}
    states = [*(state.slug for state in sometimes()), "agent-gave-up-at-depth-7"]
    for name in (
        *Mistake,
        *get_args(WarningPart.model_fields["kind"].annotation),
        *(check.slug for check in catalogue.ALL),
        *pruning.RULES,
        *error_pages(),
        *LEVELS,
        *families,
        *states,
        *rules,
        *gates,
        UNDO_NEVER_RUN,
        "M01",
    ):
        assert f"# {name}\n" in explanation_page(name)


def test_every_id_that_a_problem_can_have_is_explained(capsys: pytest.CaptureFixture[str]) -> None:
    # A problem is named after its mistake, or else after its check, which need not be in the catalogue.
    checks = set()
    for path in Path(testing.__file__).parents[1].rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
            if isinstance(node, ast.Assign) and getattr(node.targets[0], "id", "") == "slug":
                checks |= {node.value.value} if isinstance(node.value, ast.Constant) else set()
    assert checks > {"no-leftovers", *(check.slug for check in catalogue.ALL)}
    for name in (*Mistake, *checks):
        assert explain_command(name) == f"sagaproof explain {name}"
        assert cli.main(["explain", name]) == 0
        assert f"# {name}\n" in capsys.readouterr().out


@pytest.mark.parametrize("mistake", EXAMPLES)
def test_the_example_on_the_page_of_a_problem_has_that_problem(mistake):
    page = explanation_page(mistake)
    bug, _fix = re.findall(r"```python\n(.*?)```", page.partition("## An example")[2], re.DOTALL)
    names = {"__name__": "page"}
    exec(compile(bug, "page.py", "exec"), names)
    [test] = filter(exploration_of, names.values())
    assert mistake in campaigns.problems(campaigns.attempt(test))


def test_an_id_can_be_pasted_with_its_brackets() -> None:
    assert explanation_page("[duplicate-write]") == explanation_page("duplicate-write")


@pytest.mark.parametrize(
    ("wrong", "named"),
    [("truthfull-claim", "'truthful-claim'"), ("zzz", "'zzz'")],
)
def test_a_slug_that_is_none_is_wrong_use(capsys: pytest.CaptureFixture[str], wrong: str, named: str) -> None:
    assert cli.main(["explain", wrong]) == 3
    out, err = capsys.readouterr()
    assert out == ""
    assert repr(wrong) in err
    assert_message(err, named)


@pytest.mark.parametrize("written", ["lost", "lost/all", "mail.send.1=lost", "mail.send.1:2=lost/3"])
def test_a_fault_is_explained_by_its_name_and_as_written_in_a_plan(
    capsys: pytest.CaptureFixture[str], written: str
) -> None:
    assert cli.main(["explain", written]) == 0
    out = capsys.readouterr().out
    assert out.startswith("# lost\n\n**applied, timeout** (fault family: lost answer)\n")
    assert_any_message(out.splitlines(), "`lost/all`")


def test_each_fault_of_a_plan_is_explained_once() -> None:
    page = explanation_page("mail.send.1=lost,crm.add_note.1=503,mail.send.2=lost")
    assert [line for line in page.splitlines() if line.startswith("# ")] == ["# lost", "# 503"]


def test_every_fault_has_a_page_that_says_when_it_is_tried() -> None:
    for name, fault in FAULTS.items():
        page = explanation_page(name)
        assert fault.meaning in page, name
        assert "- Injected: " in page, name


@pytest.mark.parametrize("plan", ["saga-1.step.2=switch", "request.end.1=redelivered"])
def test_the_page_of_a_choice_names_no_call_and_no_exclusion(plan: str) -> None:
    page = explanation_page(plan)
    assert_any_message(page.splitlines(), "`faults=`")
    assert "It affects" not in page
    assert "exclude" not in page


@pytest.mark.parametrize("written", ["lots", "mail.send.1=", "mail.send.1=lost,mail.send.2=lots"])
def test_an_unknown_fault_is_not_explained(written: str) -> None:
    with pytest.raises(UsageError, match=re.escape(repr(written))):
        explanation_page(written)


def test_each_check_is_explained_in_words() -> None:
    for slug, one in explanations().items():
        assert one.effect.endswith("."), slug
        assert one.exactly, slug
        assert one.applies.startswith(
            ("Applies if ", "Applies only to runs ", "Applies only if ", "Applies to every saga.")
        ), slug
        assert " ever " not in one.applies, slug
        assert one.judged, slug
        assert "(O" not in one.exactly, slug


def test_a_check_that_compares_runs_says_so() -> None:
    judged = {slug: one.judged for slug, one in explanations().items()}
    assert judged[SLUG] == "each run"
    assert_message(judged["undo-tries-as-hard"])
    assert_message(judged["retry-budgets"])


def test_a_check_of_the_user_has_no_page() -> None:
    assert explain_command("no-mail") == effect_of("no-mail") == ""


@pytest.fixture(scope="module")
def report() -> Report:
    @explore(faults=1, families=["rejection"], systems=["crm"])
    def lies(world: World) -> str:
        world.crm.add_ticket("9104")
        try:
            world.direct.crm.set_ticket_priority(ticket_id="9104", priority="low")
        except ToolError:
            return "escalated"
        return "completed"

    with pytest.raises(CampaignFailed) as failed:
        lies()  # type: ignore[call-arg]  # the world is made for it
    assert "\n   explain sagaproof explain false-outcome\n   replay  " in str(failed.value)
    assert failed.value.campaign is not None
    return build([Outcome(failed.value.campaign)])


def test_a_finding_in_json_says_how_to_read_more(report: Report) -> None:
    (finding,) = json.loads(as_json(report))["scenarios"][0]["findings"]
    assert finding["check"] == SLUG
    assert finding["help"] == f"sagaproof explain {SLUG}"


def test_a_finding_on_the_page_says_what_its_check_is_for(report: Report) -> None:
    html = as_html(report)
    assert f'<code title="{effect_of(SLUG)}">{SLUG}</code>' in html
    assert '<span class="slug">false-outcome</span>' in html
    assert not re.search(r"(?:href|src)=[\"'](?!#)", html), "only links into the page itself"
