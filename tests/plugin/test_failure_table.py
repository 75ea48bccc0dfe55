"""The failure table of the audit and of explored tests, its replays and diffs, and `no_leftovers=`."""

import json
import shlex
import textwrap

import pytest
from tests.plugin.audited import AUDIT

from sagaproof._report.diff import diff_lines, difference
from sagaproof._report.json_file import from_json

CLIENT = """
import logging
import requests

def send(method, url, **body):
    response = requests.request(method, f"https://{url}", json=body, timeout=5)
    response.raise_for_status()
    return response.json()
"""
ORDER = """
def run():
    send("PATCH", "crm.test/orders/7", status="confirmed")
    invoice = send("POST", "billing.test/invoices", order=7)["id"]
    send("POST", "mail.test/messages", order=7)
"""
TEST = """
import requests_mock
import app

def test_run():
    with requests_mock.Mocker() as mocks:
        mocks.register_uri(requests_mock.ANY, requests_mock.ANY, json={})
        mocks.post("https://billing.test/invoices", json={"id": "in_1"})
        app.run()
"""
ORDERED, INVOICE, MAIL = "crm.patch_orders", "billing.post_invoices", "mail.post_messages"
DELETION = 'send("DELETE", f"billing.test/invoices/{invoice}")'


def with_handler(statement):
    start, mail = ORDER.rstrip().rsplit("\n", 1)
    return (
        f"{start}\n    try:\n    {mail}\n    except requests.HTTPError:\n        {statement}\n        raise\n"
    )


def project_of(example, app=ORDER, test=TEST):
    return example({"app": CLIENT + textwrap.dedent(app), "test_app": test})


def audit(example, app=ORDER, test=TEST):
    return project_of(example, app, test).run(*AUDIT, "--saga-report=out", "--saga-markdown=out.md")


def rows_of(ran):
    return [row for part in json.loads(ran.text("out/report.json"))["scenarios"] for row in part["failures"]]


def row_of(ran, fails, fault):
    [row] = [row for row in rows_of(ran) if row["fails"] == fails and fault in row["faults"]]
    return row


def test_the_table_has_a_row_for_each_outcome_in_every_report(example):
    ran = audit(example).came_to(1, passed=1).audited(problems=1, leftovers=5)
    rejected, applied = ["422", "503"], ["500-applied", "lost"]
    assert [(row["fails"], row["faults"], row["state"], row["stays"]) for row in rows_of(ran)] == [
        (ORDERED, rejected, "clean", []),
        (ORDERED, applied, "unconfirmed", [ORDERED]),
        (INVOICE, rejected, "left", [ORDERED]),
        (INVOICE, applied, "left", [ORDERED, INVOICE]),
        (MAIL, rejected, "left", [ORDERED, INVOICE]),
        (MAIL, applied, "left", [ORDERED, INVOICE, MAIL]),
    ]
    row = row_of(ran, MAIL, "422")
    assert (row["caller"], row["errors"]) == ("raises", ["HTTPError"])
    second = row["second"]
    assert (second["duplicates"], second["repeats"], second["is_canned"]) == ([INVOICE], [ORDERED], True)
    for name in ("out.md", "out/report.html"):
        assert all(row["plan"] in ran.text(name) for row in rows_of(ran))
    ran.shows(f"-v\n run: if {MAIL} .*\n +stays .*{INVOICE}\n.*\n.*creates another with {INVOICE}.*canned")


def test_the_summary_of_many_actions_fits_one_screen(example):
    order = with_handler("logging.error(invoice)").replace("HTTPError", "RequestException")
    app = "".join(order.replace("run()", f"run_{number}()") for number in range(4))
    test = TEST.replace("app.run()", "; ".join(f"app.run_{number}()" for number in range(4)))
    ran = project_of(example, app, test).run(*AUDIT).audited(problems=0, leftovers=20, sites=12)
    assert len(ran.output.partition("sagaproof audit")[2].splitlines()) <= 24


@pytest.mark.parametrize(
    ("handler", "stays", "undone"),
    [
        (DELETION, [ORDERED], [INVOICE]),
        ('send("POST", f"billing.test/invoices/{invoice}/cancel")', [ORDERED], [INVOICE]),
        ('send("PATCH", "crm.test/orders/7", status="open")', [INVOICE], [ORDERED]),
        ('send("PATCH", "crm.test/orders/7", note="no mail")', [ORDERED, INVOICE], []),
        ('send("DELETE", "billing.test/invoices/in_9")', [ORDERED, INVOICE], []),
        ('send("DELETE", f"billing.test/invoices/{invoice}/lines/3")', [ORDERED, INVOICE], []),
        ('send("POST", f"billing.test/invoices/{invoice}/notes")', [ORDERED, INVOICE], []),
    ],
)
def test_only_a_call_that_reverses_a_write_takes_it_off_the_row(example, handler, stays, undone):
    row = row_of(audit(example, with_handler(handler)), MAIL, "422")
    assert (row["stays"], row["undone"], len(row["afterwards"])) == (stays, undone, 1)


def test_the_replay_of_each_row_shows_that_row_and_passes(example):
    app = with_handler(DELETION)
    ran = project_of(example, app).run("--saga-audit", "-v")
    lines = ran.output.splitlines()
    rows = [lines[at - 3 : at + 1] for at, line in enumerate(lines) if line.endswith("=redelivered")]
    assert len(rows) > 6
    for stays, _, second, replay in rows:
        project_of(example, app).run(*shlex.split(replay)[2:]).came_to(0, passed=1).says(stays, second)


def test_a_second_attempt_sees_the_state_of_a_fake_that_keeps_it(example):
    app = """
        def run():
            if not send("GET", "billing.test/invoices"):
                send("POST", "billing.test/invoices", order=7)
                send("POST", "mail.test/messages", order=7)
    """
    fake = """invoices = []
        mocks.get("https://billing.test/invoices", json=lambda *_: invoices)
        mocks.post("https://billing.test/invoices", json=lambda *_: invoices.append(7) or {"id": "in_1"})
        app.run()"""
    second = row_of(audit(example, app, TEST.replace("app.run()", fake)), MAIL, "422")["second"]
    assert (second["duplicates"], second["skips"], second["is_canned"]) == ([], [MAIL], False)


def test_a_list_of_responses_starts_over_for_the_second_attempt(example):
    test = """
        from unittest.mock import patch
        import app

        def test_run():
            with patch("requests.request") as request:
                request.return_value.json.side_effect = [{}, {"id": "in_1"}, {}]
                app.run()
    """
    second = row_of(audit(example, test=test), MAIL, "422")["second"]
    assert (second["ending"].split()[0], second["skips"], second["is_canned"]) == ("returns", [], True)


def test_a_commit_counts_as_a_write_and_can_block_the_second_attempt(example):
    app = """
        def run(db):
            if db.execute("UPDATE loans SET reminded = 1 WHERE NOT reminded").rowcount:
                db.commit()
                send("POST", "mail.test/messages", loan=7)
    """
    fixture = """
import sqlite3, pytest

@pytest.fixture
def db(tmp_path):
    db = sqlite3.connect(tmp_path / "library.db")
    db.executescript("CREATE TABLE loans (id INTEGER PRIMARY KEY, reminded); INSERT INTO loans VALUES (7, 0)")
    yield db
    db.close()
"""
    row = row_of(audit(example, app, TEST.replace("run()", "run(db)") + fixture), MAIL, "422")
    assert (row["stays"], row["second"]["skips"]) == (["db.commit (loans)"], [MAIL])


def test_a_failure_that_is_logged_still_has_its_row(example):
    app = with_handler('logging.exception("no mail"); return').replace("HTTPError", "RequestException")
    row = row_of(audit(example, app).came_to(0, passed=1), MAIL, "422")
    assert (row["stays"], row["missing"], row["is_logged"]) == ([ORDERED, INVOICE], [MAIL], True)


def test_a_diff_has_the_rows_that_a_change_adds_or_fixes(example):
    def report(app):
        return from_json(audit(example, app).text("out/report.json"), where="report")

    naive, moved, fixed = report(ORDER), report(f"\n\n{ORDER}"), report(with_handler(DELETION))
    assert list(diff_lines(difference(naive, moved))) == ["no difference"]
    rows = [(one.row.fails, one.row.faults) for one in difference(naive, fixed).fixed_rows]
    assert rows == [(MAIL, ("422", "503")), (MAIL, ("500-applied",))]
    back = difference(fixed, naive)
    assert not back.fixed_rows
    assert (MAIL, ("422", "503")) in [(one.row.fails, one.row.faults) for one in back.new_rows]
    assert back.new_rows[0].row.replay in "\n".join(diff_lines(back))
    assert not difference(naive, naive.model_copy(update={"scenarios": ()})).fixed_rows


# Explored tests -----------------------------------------------------------------------------------------


def explored(arguments, undo=""):
    return f"""{TEST}
from sagaproof import explore, observed, write

SYSTEMS = [
    observed("https://crm.test", writes=[write("PATCH /orders/{{id}}", idempotent=True)]),
    observed("https://billing.test", writes=[write("POST /invoices", {undo})]),
    observed("https://mail.test", writes=[write("POST /messages", effect="irreversible")]),
]
test_run = explore(saga=app.run, systems=SYSTEMS, {arguments})(test_run)
"""


def test_an_explored_test_has_a_table_with_second_attempts_if_it_is_redelivered(example):
    ran = project_of(example, test=explored("")).run("--saga-report=out").came_to(0, passed=1)
    row = row_of(ran, MAIL, "422")
    assert (row["stays"], row["second"]) == ([ORDERED, INVOICE], None)
    ran = project_of(example, test=explored("redeliver=True")).run("--saga-report=out")
    assert row_of(ran, MAIL, "422")["second"]["duplicates"] == [INVOICE]


@pytest.mark.parametrize("more", ["", 'exclude={"mail.*=*": "handled"}', 'best_effort=["billing.*"]'])
def test_a_forbidden_leftover_fails_until_it_is_compensated(example, more):
    arguments = f'families=["rejection"], no_leftovers={{"{MAIL}.1=422": ["{INVOICE}"]}}, {more}'
    project_of(example, test=explored(arguments)).run().came_to(1, failed=1).says("[no-leftovers]")
    fixed = explored(arguments, undo='undo="DELETE /invoices/{id}"')
    project_of(example, with_handler(DELETION), fixed).run().came_to(0, passed=1)


@pytest.mark.parametrize(
    ("entry", "value"),
    [
        (f'"{MAIL}.2=422": ["{INVOICE}"]', f"{MAIL}.2"),
        (f'"{MAIL}.1=422": ["billing.post_invoice"]', "billing.post_invoice"),
        (f'"{MAIL}.1=422": "{INVOICE}"', INVOICE),
    ],
)
def test_an_entry_that_could_never_fail_is_an_error(example, entry, value):
    ran = project_of(example, test=explored(f"no_leftovers={{{entry}}}")).run().reports_error(value)
    assert ran.result.ret != 0


@pytest.mark.integration
def test_one_edited_line_of_a_kept_test_makes_its_row_fail(example):
    app = with_handler("logging.error(invoice)").replace("HTTPError", "RequestException")
    project = project_of(example, app)
    project.command("init", "--from-test", "test_app.py::test_run")
    kept = project.path / "test_app_saga_run.py"
    project.run(kept.name, apart=True).came_to(0, passed=1)
    kept.write_text(kept.read_text().replace(f'# "{MAIL}.1=422"', f'"{MAIL}.1=422"'))
    project.run(kept.name, apart=True).came_to(1, failed=1).says("[no-leftovers]", INVOICE)


# Cells --------------------------------------------------------------------------------------------------


def test_a_repeated_deletion_is_listed_and_a_usual_log_record_is_not(example):
    app = """
        def run():
            logging.error("an unrelated record")
            send("GET", "billing.test/invoices")
            send("DELETE", "billing.test/invoices/in_0")
            send("GET", "billing.test/invoices")
            send("POST", "billing.test/invoices", order=7)
    """
    ran = audit(example, app)
    row = row_of(ran, INVOICE, "422")
    assert (row["second"]["repeats"], row["is_logged"]) == (["billing.delete_invoices"], False)
    assert row_of(ran, "billing GET /invoices", "422")["stays"] == []
    assert row_of(ran, "billing GET /invoices #2", "422")["stays"] == ["billing.delete_invoices"]


def test_a_status_that_the_error_path_sets_does_not_stand_for_the_step(example):
    app = """
        def run():
            send("POST", "billing.test/invoices", order=7)
            try:
                send("PATCH", "crm.test/orders/7", status="billed")
            except requests.HTTPError:
                send("PATCH", "crm.test/orders/7", status="failed")
    """
    row = row_of(audit(example, app), ORDERED, "422")
    assert (row["state"], row["missing"], row["afterwards"]) == ("left", [ORDERED], [ORDERED])


def test_a_row_says_what_it_assumes_about_mocks(example):
    app = "def run(shelf, client):\n    shelf.tidy(7)\n    client.create_disk(7)\n    client.send_note(7)"
    test = "from unittest.mock import Mock\nimport app\ndef test_run(): app.run(Mock(), Mock())"
    ran = audit(example, app, test).says("shelf.tidy (if it writes), client.create_disk\n")
    assert row_of(ran, "client.send_note", "422")["mocked_as"] == ["raises ToolError"]
    ran.says("repeats shelf.tidy (if it writes)")


def test_a_row_replays_under_another_login_name(example, monkeypatch):
    app = """
        import getpass

        def run():
            send("POST", "billing.test/invoices", order=7)
            send("POST", f"crm.test/user/{getpass.getuser()}/notes", order=7)
    """
    monkeypatch.setenv("LOGNAME", "author")
    row = row_of(audit(example, app), "crm.post_user_notes", "422")
    monkeypatch.setenv("LOGNAME", "colleague")
    ran = project_of(example, app).run(*shlex.split(row["replay"])[1:])
    ran.came_to(0, passed=1).prints_line("stays", INVOICE)
