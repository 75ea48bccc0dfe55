"""`sagaproof list`."""

import json
import re

import pytest
from tests.harness.cli.till import RIGHT, Register, Till
from tests.messages import assert_any_message

from sagaproof import invariant
from sagaproof._cli import listing
from sagaproof._cli import main as cli
from sagaproof._model.fault_table import FAULTS


def test_list_shows_scenarios_systems_and_checks_with_their_meaning(
    register: Register, capsys: pytest.CaptureFixture[str]
) -> None:
    register(RIGHT)

    assert cli.main(["list"]) == 0
    out = capsys.readouterr().out
    for text in (
        "till-right",
        "Looks into the till.",
        "system till (till.test)",
        "  compensable; undoes sell",
    ):
        assert text in out
    assert "compensated-is-clean" in out
    assert max(map(len, out.splitlines())) <= 80


def test_list_of_faults_is_data_too(register: Register, capsys: pytest.CaptureFixture[str]) -> None:
    register(RIGHT)

    assert cli.main(["list", "--faults", "--json"]) == 0
    found = json.loads(capsys.readouterr().out)
    by_name = {one["operation"]: one for one in found["systems"][0]["operations"]}
    assert "lost" in by_name["till.sell"]["faults"]["forward"]
    assert "lost" not in by_name["till.look"]["faults"]["forward"]
    assert "again" in by_name["till.void"]["faults"]["undo"]
    (journal,) = found["writes"]
    assert journal["operation"] == "journal.append"
    assert {"crash-before", "crash-after", "disk-full", "lost-record"} < set(journal["faults"]["journal"])
    assert not {"lost", "crash-late"} & set(journal["faults"]["journal"])
    at_commits = ["commit-fails", "commit-lost", "crash-before", "crash-after", "pause"]
    assert found["commits"] == [
        {"operation": "db.commit", "faults": {"forward": at_commits, "undo": at_commits}}
    ]
    assert found["systems"][0]["sends"] == found["events"] == []


def test_list_of_faults_says_when_each_is_tried(
    register: Register, capsys: pytest.CaptureFixture[str]
) -> None:
    register(RIGHT)

    assert cli.main(["list", "--faults", "--json"]) == 0
    found = {one["fault"]: one for one in json.loads(capsys.readouterr().out)["faults"]}
    assert found.keys() == FAULTS.keys()
    assert {name: one["tried"] for name, one in found.items() if name in TRIED} == TRIED
    opt_in = {one["family"] for one in found.values() if one["opt_in"]}
    assert opt_in == {
        "activity",
        "early event",
        "error page",
        "lie",
        "overlap",
        "pause",
        "redelivery",
        "redirect",
        "schedule",
    }
    assert (found["auth-expired"]["reaches"], found["removed"]["reaches"]) == ("system", "operation")
    assert found["500"]["stands_for_it"] == "503"


TRIED = {
    "503": "always",
    "activity-timeout": "in a Temporal workflow",
    "500": "with statuses=all",
    "rounded": 'only with families=["lie"]',
    "crash-late": "with recover= or redeliver=",
    "disk-full": "with recover= or redeliver=",
    "commit-fails": "with database()",
    "commit-lost": "with database()",
    "event-early": 'with database() or families=["+early event"]',
    "event-before-commit": "with database()",
    "held": "with concurrent calls",
    "switch": "with world.together()",
    "redelivered": "with redeliver=",
    "read-only": "with statuses=all",
    "cancel-next": "if the saga is asynchronous",
}


def test_list_of_faults_is_by_family_and_has_operations_that_are_alike_together(
    register: Register, capsys: pytest.CaptureFixture[str]
) -> None:
    register(RIGHT)

    assert cli.main(["list", "--faults"]) == 0
    out = capsys.readouterr().out
    assert max(map(len, out.splitlines())) <= 80
    for title in {fault.family for fault in FAULTS.values()}:
        assert f"\nfaults, {title}" in out
    assert_any_message(out.splitlines(), "faults, lie: ", 'families=["lie"]')
    assert_any_message(out.splitlines(), "faults, cancel: ")
    assert re.search(r"\n  500 +not applied, 500 \(with statuses=all\) *\n", out)
    forward = out.partition("applicable faults by operation, forward\n")[2].partition("\napplicable faults")[
        0
    ]
    fits = {
        name: " ".join(said.split())
        for group in forward.strip().split("\n\n")
        for names, _, said in [group.partition("\n      ")]
        for name in names.replace("\n", " ").replace(",", " ").split()
    }
    assert "silence, lost answer, soft failure" in fits["till.sell"]
    assert "silence, lost answer (garbage empty), soft failure" in fits["till.look"]
    assert (
        "by operation, journal\n  journal.append\n      crash (crash-before crash-after), "
        "pause, store\n" in out
    )


def test_list_of_faults_has_the_events_that_systems_send(capsys: pytest.CaptureFixture[str]) -> None:
    assert cli.main(["list", "--faults", "--json"]) == 0
    found = json.loads(capsys.readouterr().out)
    sends = {one["name"]: one["sends"] for one in found["systems"]}
    assert sends["desk"] == ["case.resolved"]
    at_events = {one["operation"]: one["faults"] for one in found["events"]}
    assert at_events.keys() == {f"{name}.events" for name, types in sends.items() if types}
    assert all(name.startswith("event-") for faults in at_events.values() for name in faults["event"])


def described(name, capsys, *flags):
    assert cli.main(["list", name, "--json", *flags]) == 0
    data = json.loads(capsys.readouterr().out)
    assert data["schema"] == "sagaproof-list/1"
    (system,) = data["systems"]
    return system, {one["operation"]: one for one in system["operations"]}


def test_a_name_selects_one_fake_with_its_set_up_and_arguments(capsys):
    system, operations = described("mail", capsys)

    assert [one["method"] for one in system["set_up"]] == ["add_draft", "bounce"]
    assert system["set_up"][0]["parameters"] == "(draft_id, *, to, subject, body='')"
    assert "messages" in system["tables"]
    assert operations["mail.send"]["arguments"] == ["body", "corrects", "subject", "to"]
    assert operations["mail.send"]["required"] == ["body", "subject", "to"]


def test_a_dialect_has_the_vendors_routes_and_the_fakes_set_up(capsys):
    native, _ = described("billing", capsys)
    system, operations = described("stripe", capsys, "--faults")

    assert (system["hosts"], system["set_up"]) == (["api.stripe.com"], native["set_up"])
    assert "charge.refunded" in system["sends"]
    assert operations["billing.refund_payment"]["route"] == "POST /v1/refunds"
    assert "lost" in operations["billing.refund_payment"]["faults"]["undo"]
    assert "reverses" not in operations["billing.adjust_balance"]["arguments"]


def test_every_listed_dialect_can_be_described(capsys):
    assert cli.main(["list", "--json"]) == 0
    dialects = json.loads(capsys.readouterr().out)["dialects"]

    assert {"name": "hubspot", "system": "crm"} in dialects
    for dialect in dialects:
        assert cli.main(["list", dialect["name"]]) == 0
        assert f"operations of {dialect['system']} " in capsys.readouterr().out


def test_a_description_marks_optional_arguments_and_offers_no_undo_of_a_mail(capsys):
    assert cli.main(["list", "mail", "--faults"]) == 0
    out = capsys.readouterr().out

    assert "body, subject, to, [corrects]" in out
    assert "forward faults: 503" in out
    assert "undoes send" not in out


def test_an_unknown_name_gets_the_nearest_one(capsys):
    assert cli.main(["list", "strpe"]) == 3
    assert "'stripe'" in capsys.readouterr().err


def test_the_faults_of_an_agent_say_what_enables_them(capsys):
    assert cli.main(["list", "--faults", "--json"]) == 0
    tried = {one["fault"]: one["tried"] for one in json.loads(capsys.readouterr().out)["faults"]}

    assert "sagaproof.agents" in tried["model-fails"]
    assert "model_api" in tried["stream-cut"]


@pytest.mark.parametrize(
    ("name", "count"), [("crm", 4), ("billing", 8), ("ledger", 8), ("mail", 1), ("desk", 1)]
)
def test_each_invariant_of_a_bundled_fake_is_listed_with_a_sentence(capsys, name, count):
    system, _ = described(name, capsys)
    assert len(system["invariants"]) == count
    assert all(one["says"].endswith(".") for one in system["invariants"])

    for arguments in ([name], []):
        assert cli.main(["list", *arguments]) == 0
        out = " ".join(capsys.readouterr().out.split())
        assert [one for one in system["invariants"] if f"{one['invariant']} {one['says']}" not in out] == []


def test_a_dialect_has_the_invariants_of_its_fake(capsys):
    assert cli.main(["list", "--json"]) == 0
    data = json.loads(capsys.readouterr().out)
    native = {one["name"]: one["invariants"] for one in data["systems"]}

    for dialect in data["dialects"]:
        assert described(dialect["name"], capsys)[0]["invariants"] == native[dialect["system"]] != []


class AuditedTill(Till):
    @invariant
    def sales_are_positive(self):
        """Every sale has a [positive] amount.

        A refund voids the sale instead.
        """

    @invariant
    def _undocumented(self):
        pass


def test_a_fake_of_your_own_lists_its_invariants_with_or_without_a_docstring(capsys, monkeypatch):
    monkeypatch.setattr(listing, "systems", lambda: {"till": AuditedTill()})
    system, _ = described("till", capsys)
    assert system["invariants"] == [
        {"invariant": "_undocumented", "says": ""},
        {"invariant": "sales_are_positive", "says": "Every sale has a [positive] amount."},
    ]
    assert system["set_up"] == []

    assert cli.main(["list", "till"]) == 0
    shown = "  _undocumented\n  sales_are_positive\n      Every sale has a [positive] amount.\n\n"
    assert shown in capsys.readouterr().out


def test_only_the_description_of_a_fake_says_that_it_has_no_invariants(register, capsys):
    register(RIGHT)

    assert cli.main(["list", "till"]) == 0
    assert re.search(r"\ninvariants of till.*\n  none\n", capsys.readouterr().out)
    assert cli.main(["list"]) == 0
    assert "invariants of till" not in capsys.readouterr().out
