"""The failures that the audit takes to be accepted on purpose, and its guesses about databases."""

import textwrap

import pytest
from tests.plugin.audited import AUDIT, printed_command, with_responses

from sagaproof._audit.results import no_result
from sagaproof._audit.summary import _warning_lines

# What the code accepts ----------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("result", "status"),
    [("response.status_code", 0), ("[('order', response.text)]", 1), ("'order'", 1)],
)
def test_a_status_that_is_passed_on_in_the_result_reports_the_failure(example, result, status):
    body = f"""
        def run():
            response = requests.post(f"{{URL}}/orders", timeout=5)
            return {result}
    """
    with_responses(example, body).run(*AUDIT).came_to(status, passed=1).audited(sites=1)


@pytest.mark.parametrize(("argument", "status"), [("response.content", 0), ("b'<order/>'", 1)])
def test_a_failed_response_that_a_mock_parses_is_a_warning(example, argument, status):
    body = f"""
        from xml.etree.ElementTree import fromstring

        def run():
            response = requests.post(f"{{URL}}/orders", timeout=5)
            fromstring({argument})
    """
    ran = with_responses(example, body, "with patch('app.fromstring'): app.run()").run("--saga-audit", "-v")
    ran.came_to(status, passed=1)
    if status == 0:
        ran.prints_line(" mock ")
    else:
        ran.says("[ignored-failure]")


def test_a_warning_is_shown_without_verbose_output(example):
    body = """
        def run():
            requests.post(f"{URL}/orders").raise_for_status()
    """
    with_responses(example, body).run(*AUDIT).came_to(0, passed=1).prints_line("warning:", "timeout")


def test_each_warning_is_shown_once_and_the_most_common_first():
    tests = [no_result("test") | {"warnings": list(texts)} for texts in ("abcde", "de", "e")]
    assert _warning_lines(tests) == [f"warning: {text}" for text in "edabc"]


def test_a_job_that_marks_an_item_as_failed_and_goes_on_has_handled_it(example):
    body = """
        def mark(item, status):
            requests.post(f"{URL}/states", json=[item, status], timeout=5).raise_for_status()

        def run():
            for item in "ab":
                try:
                    requests.post(f"{URL}/parcels", json=[item], timeout=5).raise_for_status()
                    mark(item, "sent")
                except requests.RequestException:
                    logging.exception("not sent")
                    mark(item, "failed")
    """
    ran = with_responses(example, body).run(*AUDIT).audited(sites=2)
    ran.does_not_say("[ignored-failure]").does_not_say("[false-outcome]")


def test_raising_after_a_successful_retry_is_blamed_on_that_call(example):
    body = """
        def run():
            requests.post(f"{URL}/drafts/7/update", timeout=5).raise_for_status()
            try:
                requests.post(f"{URL}/reports/7/close", timeout=5).raise_for_status()
            except requests.HTTPError:
                requests.post(f"{URL}/reports/7/close", timeout=5).raise_for_status()
                raise
            requests.post(f"{URL}/mail", timeout=5).raise_for_status()
    """
    ran = with_responses(example, body).run(*AUDIT).came_to(1, passed=1).audited(problems=1, guessed=0)
    ran.prints_line("[", "shop.post_reports_close")


def test_a_write_that_is_repeated_without_a_fault_is_no_duplicate(example):
    body = """
        def run():
            for _ in range(2):
                requests.post(f"{URL}/orders", timeout=5).raise_for_status()
    """
    ran = with_responses(example, body).run("--saga-audit", "-v").came_to(0, passed=1)
    ran.audited(problems=0, warnings=0, sites=1)


def test_a_later_exception_does_not_hide_that_a_failure_was_handled(example):
    body = """
        def run():
            try:
                requests.post(f"{URL}/orders", timeout=5).raise_for_status()
            except requests.RequestException:
                print("no order")
            requests.post(f"{URL}/visits", timeout=5).raise_for_status()
            try:
                int("one")
            except ValueError:
                return
    """
    with_responses(example, body).run(*AUDIT).came_to(0, passed=1).audited(problems=0, sites=2)


@pytest.mark.parametrize(
    ("unchecked", "status"),
    [
        ('post(f"{URL}/mail"', 0),
        ('delete(f"{URL}/orders/draft"', 0),
        ('delete(f"{URL}/carts/draft"', 1),
        ('post(f"{URL}/carts"', 1),
    ],
)
def test_only_notifications_and_removals_before_a_creation_may_go_unchecked(example, unchecked, status):
    body = f"""
        def run():
            requests.{unchecked}, timeout=5)
            requests.post(f"{{URL}}/orders", timeout=5).raise_for_status()
    """
    ran = with_responses(example, body).run(*AUDIT).audited(sites=2).came_to(status, passed=1)
    assert "[ignored-failure]" in ran.output, "what is no problem is still a warning"


@pytest.mark.parametrize(
    ("function", "path", "status"),
    [
        ("create_order", "orders", 1),
        ("update_order", "charges", 1),
        ("update_order", "orders/7/transitions", 0),
        ("fetch_orders", "orders/filter", 0),
        ("check_orders", "orders/filter", 0),
        ("check_out_order", "orders", 1),
        ("run", "api/users.list", 5),
        ("add", "orders/7/labels", 0),
        ("tell", "sms", 0),
    ],
)
def test_a_retry_is_a_duplicate_only_if_it_creates_something(example, function, path, status):
    body = f"""
        def {function}():
            try:
                requests.post(f"{{URL}}/{path}", timeout=5).raise_for_status()
            except requests.Timeout:
                requests.post(f"{{URL}}/{path}", timeout=5).raise_for_status()
    """
    ran = with_responses(example, body, f"app.{function}()").run(*AUDIT).came_to(status, passed=1)
    if status == 0:
        ran.audited(problems=0, warnings=1)
    elif status == 1:
        ran.says("[duplicate-write]")
    else:
        ran.prints_line("1 watched")


@pytest.mark.parametrize("comment", ["See {key}", "Done"])
def test_an_object_is_orphaned_if_a_later_write_is_rejected(example, comment):
    body = f"""
        def run():
            response = requests.post(f"{{URL}}/issues", timeout=5)
            response.raise_for_status()
            key = response.json()["key"]
            requests.post("https://hub.test/c", json={{"body": f"{comment}"}}, timeout=5).raise_for_status()
    """
    project = with_responses(
        example, body, "post.return_value.json.return_value = {'key': 'A-17'}; app.run()"
    )
    project.run(*AUDIT).came_to(1, passed=1).says("[missing-compensation]")


# Databases ----------------------------------------------------------------------------------------------

STORE = """
    import logging
    import requests

    def store(db, sql):
        with db:
            db.execute(sql)

    def ship():
        requests.post("https://post.test/parcels", timeout=5).raise_for_status()

    def order(db):
"""
TEST_STORE = """
    import sqlite3
    from unittest.mock import patch
    import pytest
    import store

    @pytest.fixture
    def db(tmp_path):
        db = sqlite3.connect(tmp_path / "shop.db")
        db.executescript("CREATE TABLE orders (status); CREATE TABLE audit_log (status)")
        yield db
        db.close()

    def test_order(db):
        with patch("requests.post"):
            store.order(db)

    def test_only_commits(db):
        store.store(db, "INSERT INTO orders VALUES ('new')")
        store.store(db, "INSERT INTO orders VALUES ('old')")
"""
IN_TRANSACTION = "with db: db.execute('INSERT INTO orders VALUES (1)'); ship()"


def with_database(example, body):
    return example(
        {"store": textwrap.dedent(STORE) + textwrap.indent(body, "    "), "test_store": TEST_STORE}
    )


def test_a_call_inside_a_transaction_is_a_problem_that_init_keeps(example):
    project = with_database(example, IN_TRANSACTION)
    ran = project.run(*AUDIT).came_to(1, passed=2).prints_line("guess", "orders")
    project.command(*printed_command(ran, "sagaproof"))
    assert 'database(business=["orders"])' in (project.path / "test_store_saga_order.py").read_text()
    project.run("test_store_saga_order.py", apart=True).came_to(1, failed=1)


@pytest.mark.parametrize(
    "body",
    [
        IN_TRANSACTION.replace("orders", "audit_log"),
        "store(db, 'INSERT INTO orders VALUES (1)'); store(db, 'INSERT INTO orders VALUES (2)'); ship()",
        "ship()\ntry: store(db, 'INSERT INTO orders VALUES (1)')\nexcept Exception:\n  print('not stored')",
    ],
    ids=["a log", "earlier commits", "a handled commit"],
)
def test_rows_that_may_stay_and_handled_commits_are_no_problem(example, body):
    ran = with_database(example, body).run("--saga-audit", "-v").came_to(0, passed=2)
    ran.audited(sites=1).does_not_say("left out")


@pytest.mark.integration
def test_an_eager_task_is_not_inside_the_transaction_that_enqueues_it(example):
    body = "import celery\ntask = celery.Celery().task(ship)\n" + IN_TRANSACTION.replace(
        "ship()", "task.apply().get()"
    )
    ran = with_database(example, body).run(*AUDIT, apart=True).came_to(0, passed=2)
    ran.audited(sites=1)


def test_a_database_that_cannot_be_declared_is_left_out(example):
    project = with_database(
        example,
        f"{IN_TRANSACTION}\ndb.execute('INSERT INTO orders VALUES (2)')  # never committed",
    )
    project.run("--saga-audit", "-v").came_to(0, passed=2).prints_line(
        "gap:", "database", "left out", varying=r"(?<=because ).*"
    ).audited(sites=1)
    project.run(*AUDIT).prints_line("gap:", "database writes", "1 test")
    project.command("init", "--from-test", "test_store.py::test_order")
    project.run("test_store_saga_order.py", apart=True).came_to(0, passed=1)


def test_the_scan_counts_commits_beside_an_external_write(example):
    ran = with_database(example, IN_TRANSACTION).run("--saga-scan", "-q").came_to(0, passed=2)
    ran.says("test_order: 2 writes", "database commit").prints_line("1 test", "scanned)")


# Requests that are no writes, and URLs that are not HTTP ------------------------------------------------


@pytest.mark.parametrize(
    ("path", "field", "status"),
    [
        ("/authn/login", "user", 0),
        ("/issue", "grant_type", 0),
        ("/issue", "user", 1),
        ("/create_login", "user", 1),
    ],
)
def test_authenticating_is_no_write(example, path, field, status):
    body = f"""
        def run():
            requests.post(f"{{URL}}{path}", data={{"{field}": "x"}}, timeout=5)
            requests.post(f"{{URL}}/orders", timeout=5).raise_for_status()
    """
    ran = with_responses(example, body).run(*AUDIT).came_to(status, passed=1)
    assert ("[ignored-failure]" in ran.output) == bool(status)


def test_a_saga_that_only_fetches_a_token_is_not_explored(example):
    body = """
        def run():
            requests.post(f"{URL}/issue", data={"grant_type": "password"}, timeout=5)
    """
    with_responses(example, body).run(*AUDIT).came_to(5, passed=1).does_not_say("Error")


@pytest.mark.parametrize(("check", "status"), [("", 1), ("response.raise_for_status()", 0)])
def test_the_made_up_scheme_of_requests_mock_gets_faults(example, check, status):
    app = f"""
        import requests

        def run(url):
            response = requests.post(url, json={{}}, timeout=5)
            assert response.url == response.request.url == url
            {check}
    """
    test = """
        import app, requests_mock

        def test_run():
            with requests_mock.Mocker() as mock:
                mock.post("mock://shop.test/orders", json={"id": "o1"})
                app.run("mock://shop.test/orders")
    """
    ran = example({"app": app, "test_app": test}).run(*AUDIT).came_to(status, passed=1)
    assert ("[ignored-failure]" in ran.output) == bool(status)


def test_a_problem_in_a_shared_client_names_every_operation_that_has_it(example):
    app = """
        import requests

        def request(path):
            requests.post(f"https://shop.test{path}", timeout=5)

        def post(path):
            request(path)

        def order():
            post("/orders")

        def ship():
            post("/parcels")
    """
    test = """
        from unittest.mock import patch
        import app, pytest

        @pytest.mark.parametrize("name", ["order", "ship"])
        def test_it(name):
            with patch("requests.post") as post:
                post.return_value.status_code = 200
                getattr(app, name)()
    """
    project = example({"app": app, "test_app": test})

    ran = project.run(*AUDIT).says("shop.post_orders").shows(r"also +shop.post_parcels \(app.py:13\)")
    assert ran.output.count("[ignored-failure]") == 1
    project.run("--saga-audit", "-v").shows(
        r"also +shop.post_parcels \(app.py:13\): .*--from-test .*\[ship\]"
    )


@pytest.mark.parametrize(("check", "status"), [("", 1), (".raise_for_status()", 0)])
def test_a_route_with_a_parameter_does_not_stand_for_the_undo(example, check, status):
    body = f"""
        def run():
            hold = requests.post(URL + "/holds", timeout=5)
            hold.raise_for_status()
            seat = requests.post(URL + "/77", timeout=5)
            if seat.status_code == 422:
                requests.post(URL + "/releases", json=hold.json(), timeout=5){check}
            seat.raise_for_status()
    """
    test = 'post.return_value.json.return_value = {"id": "ho_1"}; app.run()'
    ran = with_responses(example, body, test).run(*AUDIT).came_to(status, passed=1)
    assert ("[silent-compensation-failure]" in ran.output) == bool(status)


# A capture in place of its authorization ----------------------------------------------------------------

PAYMENTS = """
    import requests

    def post(path):
        response = requests.post(f"https://shop.test{path}", timeout=5)
        response.raise_for_status()
        return response.json()["id"]

    def undo(path):
        try:
            post(path)
        except requests.RequestException as error:
            raise RuntimeError(f"could not roll back: {path}") from error

    def pay():
        payment = post("/authorizations")
        try:
            post(f"/payments/{payment}/capture")
        except Exception:
            undo(f"/payments/{payment}/void")
            raise
        return payment
"""
TEST_OF_PAYMENTS = """
    import re
    import app, requests_mock

    def test_run():
        with requests_mock.Mocker() as shop:
            shop.post(re.compile("/authorizations|/payments/"), json={"id": "payment_1"})
            shop.post(re.compile("/seats"), json={"id": "seat_1"})
            app.run()
"""


def with_payments(example, body):
    app = textwrap.dedent(PAYMENTS) + textwrap.dedent(body)
    return example({"app": app, "test_app": TEST_OF_PAYMENTS})


def test_one_void_serves_an_authorization_and_its_lost_capture(example):
    body = """
        def run():
            seat = post("/seats")
            try:
                pay()
            except Exception:
                undo(f"/seats/{seat}/cancel")
                raise
    """
    plan = "--saga-plan=shop.post_payments_capture.1=lost,shop.post_seats_cancel.1=503"
    with_payments(example, body).run("--saga-audit", "test_app.py::test_run", plan).says("0 problems")


@pytest.mark.parametrize(("refunded", "is_stray"), [("payment_999", True), ("payment_1", False)])
def test_a_refund_with_an_unknown_id_is_meant_for_the_capture(example, refunded, is_stray):
    body = f"""
        def run():
            pay()
            try:
                post("/seats")
            except Exception:
                undo("/payments/{refunded}/refund")
                raise
    """
    ran = with_payments(example, body).run(*AUDIT).audited(sites=3)
    assert ("[ineffective-compensation]" in ran.output) == is_stray, ran.output


def test_the_failures_of_a_repeated_call_are_told_apart(example):
    body = """
        def run():
            seat = post("/seats")
            try:
                post("/authorizations")
            except Exception:
                undo(f"/seats/{seat}/cancel")
                raise
            post("/authorizations")
    """
    ran = with_payments(example, body).run(*AUDIT, "-v")
    ran.shows(r"stays\s+if\s+shop.post_authorizations\s+#2\s+fails")
