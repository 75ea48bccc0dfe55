"""The oracle is independent of the harness, and gives the verdicts that the manual describes."""

import ast
from pathlib import Path

import pytest
from tests.enumerated import oracle
from tests.enumerated.enumeration import every_program, sample
from tests.enumerated.oracle import verdict_of
from tests.enumerated.sagas import ASSIGNED, BUGGY_STYLES, CORRECT_STYLES, has_other_status
from tests.enumerated.simulation import Traits

ORACLE_MODULES = {"oracle", "simulation", "sagas"}
STANDARD_MODULES = {"contextlib", "dataclasses", "functools", "itertools"}


@pytest.mark.parametrize("module", sorted(ORACLE_MODULES))
def test_the_oracle_imports_only_itself_and_the_standard_library(module):
    nodes = list(ast.walk(ast.parse(Path(__file__).with_name(f"{module}.py").read_text(encoding="utf-8"))))
    imported = {node.module for node in nodes if isinstance(node, ast.ImportFrom)}
    imported |= {alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names}
    assert imported <= STANDARD_MODULES | {f"tests.enumerated.{name}" for name in ORACLE_MODULES}


@pytest.mark.parametrize(
    ("steps", "style", "allowed"),
    [
        ("pending solved open", "after", {oracle.PASS}),
        ("open", "none", {oracle.PASS}),
        ("pending open", "none", {oracle.MISSING}),
        ("pending solved", "forgets-first", {oracle.MISSING}),
        ("debit fee", "forgets-second", {oracle.MISSING}),
        ("pending solved", "oldest-first", {oracle.ORDER}),
        ("pending note", "oldest-first", {oracle.ORDER}),
        ("open note", "oldest-first", {oracle.PASS}),
        ("open pending", "oldest-first", {oracle.PASS}),
        ("debit debit", "oldest-first", {oracle.PASS}),
        ("debit fee", "oldest-first", {oracle.PASS, oracle.ORDER}),
        ("note", "swallows", {oracle.SILENT}),
        ("open", "swallows", {oracle.PASS, oracle.SILENT}),
        ("pending", "late-read", {oracle.INEFFECTIVE, oracle.INCOMPLETE}),
        ("open", "wrong-value", {oracle.INEFFECTIVE}),
        ("debit", "too-little", {oracle.INCOMPLETE}),
        ("debit", "other-account", {oracle.TARGET, oracle.INEFFECTIVE}),
        ("debit", "twice", {oracle.DOUBLE}),
        ("debit", "refused-too", {oracle.TARGET, oracle.NEEDLESS}),
        ("pending mail", "past-pivot", {oracle.PAST_PIVOT}),
        ("open mail", "past-pivot", {oracle.PASS}),
        ("mail note", "past-pivot", {oracle.PASS, oracle.PAST_PIVOT}),
        ("debit mail", "past-doubt", {oracle.PAST_PIVOT, oracle.UNKNOWN}),
        ("open other:solved", "after", {oracle.OVERWRITTEN}),
        ("pending other:solved", "after", {oracle.PASS, oracle.OVERWRITTEN}),
        ("pending other:open", "after", {oracle.PASS}),
        ("pending other:solved", "compares", {oracle.PASS}),
    ],
)
def test_the_verdict_on_an_agent_that_gives_up(steps, style, allowed):
    assert verdict_of(tuple(steps.split()), style, True, Traits()).allowed == allowed


def test_a_database_may_be_judged_without_the_writes_that_change_no_row():
    rows = Traits(has_rows=True)
    assert oracle.MISSING in verdict_of(("pending",), "late-read", True, rows).allowed
    assert verdict_of(("open", "note", "pending"), "once", True, rows).allowed == {oracle.PASS, oracle.ORDER}


def test_the_sample_shows_the_bug_of_each_buggy_style():
    assert {program.style for program in sample() if program.is_buggy} >= set(BUGGY_STYLES)


@pytest.mark.soak
@pytest.mark.enumeration
@pytest.mark.parametrize("style", CORRECT_STYLES)
def test_a_correct_style_breaks_no_rule_unless_it_overwrites_another_writer(style):
    for program in every_program():
        if program.style == style and program.form == "gives-up" and ASSIGNED not in program.steps:
            may_overwrite = has_other_status(program.steps)
            allowed = verdict_of(program.steps, style, True, Traits()).allowed
            assert allowed <= ({oracle.PASS, oracle.OVERWRITTEN} if may_overwrite else {oracle.PASS}), program
