"""The examples in the manual run, and print what the pages show."""

import io
import re
import runpy
import shutil
from contextlib import redirect_stdout
from pathlib import Path

import pytest
from tests.messages import assert_any_message
from tests.rest.support import serving
from tests.snapshot import require_kept
from tests.verdict_snapshot import require_verdicts

from sagaproof import rest, write

integration = pytest.mark.integration

REFUND = Path(__file__).parents[2] / "docs" / "examples" / "refund.py"


def last_version(page, name):
    return [block for block in page.of("python") if block.name == name][-1]


@pytest.mark.parametrize(
    "name",
    [
        "README",
        "guides/existing-tests",
        "guides/first-test",
        "guides/levels",
        "guides/ci",
        "guides/services",
        pytest.param("guides/crashes", marks=integration),
        "guides/databases",
        "guides/concurrency",
        pytest.param("guides/engines", marks=integration),
        pytest.param("guides/extending", marks=integration),
        pytest.param("runtime/guide", marks=integration),
        "reference/fakes",
        pytest.param("reference/stripe", marks=integration),
    ],
)
def test_transcripts_and_their_run_counts(page, walk, name):
    """The pages elide run counts. The snapshots of this test are the one place that pins them."""
    if name == "guides/engines":
        # Import them here: a nested pytest run would load a second copy of DBOS.
        pytest.importorskip("dbos", reason="needs dbos")
        pytest.importorskip("sagaproof._drivers.engines.dbos.process")
        pytest.importorskip("sagaproof._drivers.engines.temporal.hosted")
        pytest.importorskip("temporalio.testing")
    walk.take(page(f"docs/{name}.md"))
    assert walk.transcript
    require_kept(f"docs/{name}", "\n".join(walk.transcript))
    require_verdicts(f"manual/{name}", walk.verdicts())


@pytest.fixture
def tutorial(page, walk):
    walk.is_isolated = True
    return page("docs/tutorial.md")


@integration
def test_the_draft_of_the_tutorial_fails_the_kept_tests_and_its_fix_passes_them(tutorial, walk):
    walk.take(tutorial, only=tutorial.of("console")[0])
    require_verdicts("manual/tutorial/draft", walk.verdicts())

    kept = (walk.pytester.path / "test_regressions.py").read_text(encoding="utf-8")
    assert tutorial.of("py")[0].text in kept
    problems = re.findall(r"^\| `([\w-]+)` \|", tutorial.text, re.MULTILINE)
    assert len(problems) == 5
    assert [one for one in problems if f"def test_{one.replace('-', '_')}(" not in kept] == []
    assert f" {kept.count('def test_')} passed in " in walk.pytest("test_regressions.py")
    assert "gate not passed" in walk.pytest("test_support.py", "--saga-fail-under=100", "--saga-runs=20")
    walk.write(next(block for block in tutorial.blocks if block.name == "support.py"))
    assert f" {kept.count('def test_')} failed in " in walk.pytest("test_regressions.py")


@integration
def test_the_fix_of_the_tutorial_passes_its_gate(tutorial, walk):
    walk.take(tutorial, only=tutorial.of("console")[-1])
    require_verdicts("manual/tutorial/fix", walk.verdicts())
    assert 'class="grid"' in (walk.pytester.path / "reports/report.html").read_text(encoding="utf-8")


@pytest.mark.soak
def test_the_whole_tutorial(tutorial, walk):
    walk.take(tutorial)
    require_kept("docs/tutorial", "\n".join(walk.transcript))


@integration
def test_the_refund_that_passes(page, walk):
    walk.write(last_version(page("docs/reference/fakes.md"), "test_refund.py"))
    shutil.copy(REFUND, walk.pytester.path)
    walk.check("1 explored test: 1 clean; <n> runs, 0 problems", walk.pytest())
    require_kept("docs/examples/refund", "\n".join(walk.transcript))
    require_verdicts("manual/examples/refund", walk.verdicts())


@integration
def test_readme(page, walk):
    walk.is_isolated = True
    walk.take(page("README.md"))
    assert len(walk.transcript) == len(page("README.md").of("console")) == 3
    assert 'class="grid"' in (walk.pytester.path / "report/report.html").read_text(encoding="utf-8")
    require_verdicts("readme", walk.verdicts())


@integration
def test_the_agent_guide(page, walk):
    walk.take(page("docs/guides/agents.md"))
    walk.is_isolated = True
    walk.pytest("test_support_agent.py")
    require_verdicts("manual/guides/agents", walk.verdicts())


def test_every_python_block_of_a_guide_is_a_file(page):
    guides = {path.stem for path in (page("README.md").path.parent / "docs" / "guides").iterdir()}
    guides -= {"extending", "rest"}  # their other blocks have tests of their own
    for name in (
        "README",
        "tutorial",
        "runtime/guide",
        "reference/machine",
        *(f"guides/{guide}" for guide in guides),
    ):
        assert [block.text for block in page(f"docs/{name}.md").of("python") if not block.name] == []


@integration
def test_the_server_of_the_rest_guide(page, walk):
    for block in page("docs/guides/rest.md").of("python"):
        if block.name:
            walk.write(block)
    walk.is_isolated = True
    output = walk.pytest("test_desk_server.py")
    (shown,) = page("docs/guides/rest.md").of("console")
    table = [line for line in shown.text.splitlines() if line.startswith("  ")]
    assert len(table) == 2
    assert set(table) <= set(output.splitlines())
    require_verdicts("manual/guides/rest", walk.verdicts())


def test_the_fragments_of_the_rest_guide(page, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    (tmp_path / "specs").mkdir()
    (tmp_path / "specs/xero_accounting.yaml").write_text("{openapi: 3.0.0, paths: {/Invoices: {}}}")
    fragments = [block.text for block in page("docs/guides/rest.md").of("python") if not block.name]
    assert fragments
    with serving(rest("https://api.helpdesk.example")) as world:
        world.helpdesk.add("tickets", subject="Late")
        for fragment in fragments:
            exec(fragment, {"rest": rest, "write": write, "world": world})
        assert [one["email"] for one in world.helpdesk.all("customers")] == ["kim@acme.test"]


def test_custom_checks(page, walk):
    shutil.copy(REFUND, walk.pytester.path)
    for name in ("test_invariant.py", "test_check.py"):
        walk.write(last_version(page("docs/guides/extending.md"), name))
    assert_any_message(walk.pytest("-q").splitlines(), "2 clean", varying=r"\d+(?= runs)")
    require_verdicts("manual/guides/extending/checks", walk.verdicts())


def test_pyproject(page, walk):
    walk.take(page("docs/reference/options.md"))
    test = "from sagaproof import explore\n\n@explore\ndef test_it(world):\n"
    walk.pytester.makepyfile(test_it=test + "    world.direct.desk.open_case(title='x', package={})")
    assert_any_message(walk.pytest("-v").splitlines(), "test_it.py::test_it  ", "1 fault", varying=r"\d+")


@integration
def test_machine_and_recorded_run(page, walk):
    walk.take(page("docs/reference/machine.md"))
    assert re.search(r"1 explored test: .*\d+ runs, [1-9]\d* problems?", walk.pytest("-q", "test_around.py"))
    walk.is_isolated = True
    assert "state.within_budget()" in walk.pytest("test_budget.py")
    require_verdicts("manual/reference/machine", walk.verdicts())


def test_runtime_deployment(page, walk, monkeypatch):
    for block in page("docs/runtime/guide.md").of("python"):
        walk.write(block)
    walk.pytester.syspathinsert()
    monkeypatch.chdir(walk.pytester.path)
    runpy.run_path("main.py")
    assert Path("sagas.db").stat().st_size > 0


def run_blocks(page, walk):
    """Run the Python blocks in one namespace, and compare each text block with what was printed last."""
    names, printed, compared = {"__name__": "example"}, "", 0
    for block in page.blocks:
        if block.language == "python":
            with redirect_stdout(io.StringIO()) as out:
                exec(compile(block.text, str(page.path), "exec"), names)
            printed = out.getvalue()
        elif block.language == "text":
            walk.check(block.text, printed)
            compared += 1
    return names, compared


@pytest.mark.parametrize("name", ["runtime/operations", "runtime/reference"])
def test_printed_output(page, walk, name):
    _, compared = run_blocks(page(f"docs/{name}.md"), walk)
    assert compared == 1


def test_a_count_matches_only_a_number(walk):
    walk.check("<n> runs", "12 runs")
    assert walk.transcript == ["12 runs"]
    with pytest.raises(pytest.fail.Exception):
        walk.check("<n> runs", "no runs")
