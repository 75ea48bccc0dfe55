"""The demonstration behind `./dev run`."""

from sagaproof._report.json_file import from_json
from sagaproof_scenarios import demo


def shown(folder, capsys):
    """Run the demonstration, and return what it prints and its scenarios."""
    assert demo.main([str(folder)]) == 0
    report = from_json((folder / "report.json").read_text(encoding="utf-8"))
    return capsys.readouterr().out, report.scenarios


def test_it_shows_a_problem_and_a_pass_of_a_saga_and_a_problem_of_a_machine(tmp_path, capsys, monkeypatch):
    monkeypatch.delitem(demo.EXPECTED_STATUS, "credit-runtime")

    printed, (naive, correct, naive_agent) = shown(tmp_path, capsys)

    (problem,) = naive.problems
    assert problem.id == "silent-compensation-failure"
    assert problem.example.plan == "billing.delete_invoice.1=503,mail.send.1=503"
    assert correct.status == "clean"
    assert problem.example.replay in printed

    shrunk = naive_agent.problems[0].example
    assert (shrunk.origin, shrunk.plan) == ("shrunk", "billing.reverse_credit.1=503")
    assert "> agent, step 1: issue_credit" in printed
    assert "> agent, step 2" not in printed


def test_it_shows_the_grid_of_a_machine_that_passes(tmp_path, capsys, monkeypatch):
    monkeypatch.setattr(demo, "EXPECTED_STATUS", {"order-pairs": "findings", "credit-runtime": "clean"})

    printed, (_, correct_agent) = shown(tmp_path, capsys)

    assert printed.count("✔") == correct_agent.cells.held == correct_agent.cells.coverable > 0


def test_the_demo_fails_on_an_unexpected_status(monkeypatch):
    monkeypatch.setattr(demo, "EXPECTED_STATUS", {"order-pairs": "clean"})

    assert demo.main() == 1
