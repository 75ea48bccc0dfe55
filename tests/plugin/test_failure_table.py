"""The failure table of explored tests, its replays and diffs, and `no_leftovers=`."""

import json
import shlex
import textwrap

import pytest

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
UNDO = 'undo="DELETE /invoices/{id}"'


def with_handler(statement):
    start, mail = ORDER.rstrip().rsplit("\n", 1)
    return (
        f"{start}\n    try:\n    {mail}\n    except requests.HTTPError:\n        {statement}\n        raise\n"
    )


def project_of(example, app=ORDER, *, test):
    return example({"app": CLIENT + textwrap.dedent(app), "test_app": test})


def explored(arguments, undo=""):
    return f"""{TEST}
from sagaproof import explore, observed, write

BILLING = [write("POST /invoices", {undo}), write("POST /invoices/{{id}}/notes", effect="convergent")]
SYSTEMS = [
    observed("https://crm.test", writes=[write("PATCH /orders/{{id}}", idempotent=True)]),
    observed("https://billing.test", writes=BILLING),
    observed("https://mail.test", writes=[write("POST /messages", effect="irreversible")]),
]
test_run = explore(saga=app.run, systems=SYSTEMS, {arguments})(test_run)
"""


def run(example, app=ORDER, test=None):
    return project_of(example, app, test=test or explored("")).run(
        "--saga-report=out", "--saga-markdown=out.md"
    )


def rows_of(ran):
    return [row for part in json.loads(ran.text("out/report.json"))["scenarios"] for row in part["failures"]]


def row_of(ran, fails, fault):
    [row] = [row for row in rows_of(ran) if row["fails"] == fails and fault in row["faults"]]
    return row


def test_the_table_has_a_row_for_each_outcome_in_every_report(example):
    ran = run(example).came_to(0, passed=1)
    rejected, applied = ["422", "503", "timeout"], ["lost"]
    assert [(row["fails"], row["faults"], row["state"], row["stays"]) for row in rows_of(ran)] == [
        (ORDERED, rejected, "clean", []),
        (ORDERED, applied, "unconfirmed", [ORDERED]),
        (INVOICE, rejected, "left", [ORDERED]),
        (INVOICE, applied, "left", [ORDERED, INVOICE]),
        (MAIL, rejected, "left", [ORDERED, INVOICE]),
        (MAIL, applied, "left", [ORDERED, INVOICE, MAIL]),
    ]
    row = row_of(ran, MAIL, "422")
    assert (row["caller"], row["errors"]) == ("raises", ["HTTPError", "ReadTimeout"])
    for name in ("out.md", "out/report.html"):
        assert all(row["plan"] in ran.text(name) for row in rows_of(ran))


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    ("handler", "stays", "undone"),
    [
        (DELETION, [ORDERED], [INVOICE]),
        ('send("PATCH", "crm.test/orders/7", note="no mail")', [f"{ORDERED} (2 times)", INVOICE], []),
        ('send("DELETE", "billing.test/invoices/in_9")', [ORDERED, INVOICE], []),
        ('send("POST", f"billing.test/invoices/{invoice}/notes")', [ORDERED, INVOICE], []),
    ],
)
def test_only_a_call_that_reverses_a_write_takes_it_off_the_row(example, handler, stays, undone):
    row = row_of(run(example, with_handler(handler), explored("", UNDO)), MAIL, "422")
    assert (row["stays"], row["undone"]) == (stays, undone)


def test_the_replay_of_a_row_shows_that_row_and_passes(example):
    row = row_of(run(example), MAIL, "422")
    replayed = project_of(example, test=explored("")).run(*shlex.split(row["replay"])[1:])
    replayed.came_to(0, passed=1).says(ORDERED, INVOICE)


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
    test = explored("redeliver=True").replace("app.run()", fake)
    second = row_of(run(example, app, test), MAIL, "422")["second"]
    assert (second["duplicates"], second["skips"]) == ([], [MAIL])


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
    test = explored("redeliver=True").replace("run()", "run(db)").replace("write\n", "write, database\n")
    test = test.replace("systems=SYSTEMS", "systems=[*SYSTEMS, database()]")
    row = row_of(run(example, app, test + fixture), MAIL, "422")
    assert (row["stays"], row["second"]["skips"]) == (["db.commit (loans)"], [MAIL])


def test_a_failure_that_is_logged_still_has_its_row(example):
    app = with_handler('logging.exception("no mail"); return').replace("HTTPError", "RequestException")
    row = row_of(run(example, app), MAIL, "422")
    assert (row["stays"], row["missing"], row["is_logged"]) == ([ORDERED, INVOICE], [MAIL], True)


def test_a_diff_has_the_rows_that_a_change_adds_or_fixes(example):
    def report(app, undo=""):
        return from_json(run(example, app, explored("", undo)).text("out/report.json"), where="report")

    naive, moved, fixed = report(ORDER), report(f"\n\n{ORDER}"), report(with_handler(DELETION), UNDO)
    assert list(diff_lines(difference(naive, moved))) == ["no difference"]
    rows = [(one.row.fails, one.row.faults) for one in difference(naive, fixed).fixed_rows]
    assert rows == [(MAIL, ("422", "503"))]
    back = difference(fixed, naive)
    assert not back.fixed_rows
    assert [one.row.fails for one in back.new_rows] == [MAIL]
    assert back.new_rows[0].row.replay in "\n".join(diff_lines(back))
    assert not difference(naive, naive.model_copy(update={"scenarios": ()})).fixed_rows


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
    fixed = explored(arguments, UNDO)
    project_of(example, with_handler(DELETION), test=fixed).run().came_to(0, passed=1)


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
    test = explored("redeliver=True").replace("=BILLING", '=[*BILLING, write("DELETE /invoices/{id}")]')
    ran = run(example, app, test)
    row = row_of(ran, INVOICE, "422")
    assert (row["second"]["repeats"], row["is_logged"]) == (["billing.delete_invoices"], False)
    assert row_of(ran, "billing.read", "422")["stays"] == []
    assert row_of(ran, "billing.read #2", "422")["stays"] == ["billing.delete_invoices"]
