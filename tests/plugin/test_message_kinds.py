"""By default there are problems, warnings and gaps. Everything else needs -v, and is always in the JSON."""

import re

import pytest

from sagaproof._checks import catalogue
from sagaproof._cli.explain import explanation_page
from sagaproof._report.json_file import from_json

TESTS = """
    import sqlite3
    from contextlib import closing

    import httpx
    from sagaproof import explore
    from shop import Shop, send

    options = dict(systems=[Shop], faults=1, skip_checks={"terminates": "known to end"})

    @explore(**options)
    def test_fails(world):
        send("POST", "/orders", {"amount": 1})
        send("POST", "/orders", {"amount": 2})

    @explore(level="basic", **options)
    def test_passes(world):
        with closing(sqlite3.connect(":memory:")) as undeclared, undeclared:
            undeclared.execute("create table stock (n)")
            undeclared.execute("insert into stock values (1)")
        httpx.post("https://shop.test/orders", json={"amount": 1}, timeout=None).raise_for_status()
"""
CHECKS = {check.slug for check in catalogue.ALL}


def labels(output):
    return set(re.findall(r"^ +([a-z]+): ", output, re.MULTILINE))


def words(output):
    return set(re.findall(r"[a-z][a-z-]+", output))


@pytest.fixture(params=["pytest", "sagaproof"])
def run(request, example):
    project = example({"test_it": TESTS})
    if request.param == "pytest":
        return lambda *args: project.run("--saga-report=out", *args)
    return lambda *args: project.command("run", "test_it.py", "--report=out", *args)


@pytest.mark.sampled(1)
def test_the_default_output_has_three_kinds_of_message(run):
    ran = run()

    assert labels(ran.output) == {"critical", "warning", "gap"}
    assert not words(ran.output) & {*CHECKS, "finding", "findings", "pruned", "plans", "sometimes"}
    failed, _ = from_json(ran.text("out/report.json")).scenarios
    assert failed.findings
    assert failed.tally
    assert failed.sometimes
    assert "detail" in {notice.kind for notice in failed.notices}


@pytest.mark.sampled(1)
def test_verbose_output_has_the_rest(run):
    ran = run("-v")

    failed, _ = from_json(ran.text("out/report.json")).scenarios
    assert labels(ran.output) >= {"critical", "warning", "gap", "note"}
    assert words(ran.output) >= {"plans", "sometimes", *(finding.check for finding in failed.findings)}


def test_each_id_of_a_report_can_be_explained(example):
    ran = example({"test_it": TESTS}).run("--saga-report=out")

    failed, _ = from_json(ran.text("out/report.json")).scenarios
    ids = [problem.id for problem in failed.problems]
    ids += [row.check for row in failed.checks]
    ids += [row.sometimes for row in failed.sometimes]
    for name in (*ids, failed.level):
        assert f"# {name}\n" in explanation_page(name)
