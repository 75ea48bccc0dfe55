"""The demonstration behind `./dev run`."""

from sagaproof._report.json_file import from_json
from sagaproof_scenarios import demo


def test_the_mail_fails_and_the_invoice_stays(tmp_path, capsys):
    assert demo.main([str(tmp_path)]) == 0

    naive, correct = from_json((tmp_path / "report.json").read_text(encoding="utf-8")).scenarios
    (problem,) = naive.problems
    assert problem.id == "silent-compensation-failure"
    assert problem.example.plan == "billing.delete_invoice.1=503,mail.send.1=503"
    assert correct.status == "clean"
    assert problem.example.replay in capsys.readouterr().out


def test_the_demo_fails_on_an_unexpected_status(monkeypatch):
    monkeypatch.setattr(demo, "EXPECTED_STATUS", {"order-pairs": "clean"})

    assert demo.main() == 1
