"""`pytest --saga-audit` on suites that declare nothing, and what `--saga-scan` makes of their mocks."""

import json
import re
import textwrap

import pytest
from tests.messages import assert_message
from tests.plugin.audited import AUDIT, printed_command, with_responses

IGNORES_STATUS = """
    import requests

    def subscribe(address):
        requests.post("https://news.test/members", json={"address": address}, timeout=5)
        return "subscribed"
"""
CHECKS_STATUS = IGNORES_STATUS.replace("timeout=5)", "timeout=5).raise_for_status()")
TEST_NEWS = """
    from unittest.mock import patch
    import news

    def test_subscribe():
        with patch("requests.post") as post:
            post.return_value.status_code = 201
            assert news.subscribe("ada@news.test") == "subscribed"
        post.assert_called_once()
"""

CLOUD = """
    class CloudClient:
        def create_disk(self, size):
            raise NotImplementedError

        def delete_disk(self, disk):
            raise NotImplementedError

        def attach_disk(self, disk):
            raise NotImplementedError
"""
LEAKS_DISK = """
    from cloud import CloudClient

    def provision():
        client = CloudClient()
        disk = client.create_disk(10)
        client.attach_disk(disk["id"])
"""
DELETES_DISK = """
    from cloud import CloudClient

    def provision():
        client = CloudClient()
        disk = client.create_disk(10)
        try:
            client.attach_disk(disk["id"])
        except Exception:
            client.delete_disk(disk["id"])
            raise
"""
TEST_DISKS = """
    from unittest.mock import patch
    import disks

    def test_provision():
        with patch("disks.CloudClient") as client:
            client.return_value.create_disk.return_value = {"id": "disk_1"}
            disks.provision()
"""

NEWS = {"news": IGNORES_STATUS, "test_news": TEST_NEWS}
DISKS = {"cloud": CLOUD, "disks": LEAKS_DISK, "test_disks": TEST_DISKS}


def files_of(project):
    paths = (path for path in project.path.rglob("*") if path.is_file() and "__pycache__" not in path.parts)
    return {path: path.read_bytes() for path in paths}


# Problems -----------------------------------------------------------------------------------------------


def test_an_ignored_status_is_found_without_any_edit(example):
    project = example(NEWS)
    before = files_of(project)
    ran = project.run(*AUDIT).came_to(1, passed=1)
    ran.says("news.py:4").audited(problems=1, guessed=0, known=0, sites=1, unexplored=0)
    assert files_of(project) == before


def test_code_that_checks_the_status_passes(example):
    ran = example({**NEWS, "news": CHECKS_STATUS}).run(*AUDIT).came_to(0, passed=1)
    ran.audited(problems=0, known=0, sites=1, unexplored=0)


def test_a_problem_states_its_guess_and_ranks_last(example):
    ran = example({**NEWS, **DISKS}).run(*AUDIT).came_to(1, passed=2)
    ran.audited(problems=2, guessed=1).prints_line("guess", "cloud_client")
    assert ran.output.index("news.py:4") < ran.output.index(" disks.py:5")


def test_a_draft_that_cannot_be_confirmed_may_stay(example):
    files = {name: text.replace("attach_disk", "confirm_disk") for name, text in DISKS.items()}
    example(files).run(*AUDIT).came_to(0, passed=1).audited(sites=2, warnings=1)


def test_an_undo_that_is_called_is_no_problem(example):
    ran = example({**DISKS, "disks": DELETES_DISK}).run(*AUDIT).came_to(0, passed=1)
    ran.audited(problems=0, sites=2)


@pytest.mark.parametrize(
    ("reaction", "status"), [('return "not subscribed"', 0), ('logging.warning("no")', 1), ("pass", 1)]
)
def test_a_failure_of_the_only_write_has_to_change_the_result(example, reaction, status):
    news = f"""
        import logging
        import requests

        def subscribe(address):
            try:
                requests.post("https://news.test/members", json=[address], timeout=5).raise_for_status()
            except requests.RequestException:
                {reaction}
            return "subscribed"
    """
    example({**NEWS, "news": news}).run(*AUDIT).came_to(status, passed=1).audited(sites=1)


@pytest.mark.parametrize(("on_failure", "status"), [('return "Please try again"', 0), ("pass", 1)])
def test_an_error_page_in_place_of_a_redirect_reports_the_failure(example, on_failure, status):
    web = f"""
        import flask
        import requests

        app = flask.Flask(__name__)

        @app.post("/join")
        def join():
            if not requests.post("https://news.test/members", timeout=5).ok:
                {on_failure}
            return flask.redirect("/done")
    """
    test = """
        from unittest.mock import patch
        import web

        def test_join():
            with patch("requests.post"):
                assert web.app.test_client().post("/join").status_code == 302
    """
    example({"web": web, "test_web": test}).run(*AUDIT).came_to(status, passed=1).audited(sites=1)


@pytest.mark.parametrize(("check", "status"), [("pass", 1), ("response.raise_for_status()", 0)])
def test_a_success_that_is_stored_before_an_exception_is_a_claim(example, check, status):
    orders = f"""
        import requests

        def pay(order):
            response = requests.post("https://pay.test/charges", json=[order.total], timeout=5)
            {check}
            order.status = "paid"
            order.charge = response.json()["id"]
    """
    test = """
        from types import SimpleNamespace
        from unittest.mock import patch
        import orders

        def test_pay():
            order = SimpleNamespace(status="open", total=300)
            with patch("requests.post") as post:
                post.return_value.json.return_value = {"id": "ch_1"}
                orders.pay(order)
            assert (order.status, order.charge) == ("paid", "ch_1")
    """
    ran = example({"orders": orders, "test_orders": test}).run(*AUDIT).came_to(status, passed=1)
    ran.audited(sites=1)
    assert ('order.status == "paid" records a success' in ran.output) == bool(status), ran.output


# The commands on a card ---------------------------------------------------------------------------------


def test_the_printed_replay_reproduces_the_problem_until_it_is_fixed(example):
    replay = printed_command(example(NEWS).run(*AUDIT), "pytest")
    plan = next(word for word in replay if word.startswith("--saga-plan=")).partition("=")[2]
    example(NEWS).run(*replay).came_to(1, passed=1).says("news.py:4").replayed(plan, problems=1)
    fixed = example({**NEWS, "news": CHECKS_STATUS})
    fixed.run(*replay).came_to(0, passed=1).replayed(plan, problems=0)


@pytest.mark.integration
@pytest.mark.parametrize(
    ("files", "fix", "place"),
    [(NEWS, {"news": CHECKS_STATUS}, "news.py:4"), (DISKS, {"disks": DELETES_DISK}, " disks.py:5")],
    ids=["status", "undo"],
)
def test_the_printed_init_command_keeps_the_problem_as_a_test(example, files, fix, place):
    project = example(files)
    before = files_of(project)
    command = printed_command(project.run(*AUDIT), "sagaproof")
    created = project.command(*command)
    written = [path for path in files_of(project).keys() - before.keys() if path.name.startswith("test_")]
    assert len(written) == 1, created.output + created.errors
    project.run(str(written[0]), apart=True).came_to(1, failed=1).says(place)
    # A compensation that the fix adds has to be declared, with the text that the test's error suggests.
    declared = 'write("create_disk", undo="delete_disk", by="disk")'
    written[0].write_text(written[0].read_text().replace('write("create_disk")', declared))
    example(fix).run(str(written[0]), apart=True).came_to(0, passed=1)


# Choosing tests -----------------------------------------------------------------------------------------

TEN_TESTS = TEST_NEWS.replace("import news", "import news, pytest").replace(
    "def test_subscribe():", '@pytest.mark.parametrize("number", range(10))\n    def test_subscribe(number):'
)


def test_ten_tests_of_one_call_site_are_explored_once(example):
    runs = example(NEWS).run(*AUDIT).audited(sites=1).audit_runs
    ran = example({**NEWS, "test_news": TEN_TESTS}).run("--saga-audit", "-v").came_to(1, passed=10)
    ran.audited(problems=1, guessed=0, known=0, sites=1, runs=runs)
    assert len(re.findall(r"test_subscribe\[\d\]: \d+ runs", ran.output)) == 1


def test_a_test_that_passes_only_once_costs_one_line(example):
    once = textwrap.dedent(TEST_DISKS) + "    runs.append(1)\n    assert len(runs) == 1\n\nruns = []\n"
    ran = example({**NEWS, **DISKS, "test_disks": once}).run(*AUDIT).came_to(1, passed=2)
    ran.says("news.py:4").audited(unexplored=2).prints_line("2 in tests").does_not_say("Traceback")
    assert len(re.findall(r"(?m)^gap: test_disks.py::test_provision: ", ran.output)) == 1


def test_the_totals_say_why_sites_were_not_explored(example):
    failing = textwrap.dedent(TEST_DISKS) + "    assert False\n"
    ran = example({**NEWS, **DISKS, "news": CHECKS_STATUS, "test_disks": failing}).run(*AUDIT)
    ran.came_to(1, passed=1, failed=1).audited(problems=0, sites=1, unexplored=2)
    ran.prints_line("2 reached")


def test_sites_that_the_time_does_not_reach_are_counted(example):
    ran = example({**NEWS, **DISKS}).run(*AUDIT, "--saga-seconds=0.000001").came_to(5, passed=2)
    ran.audited(sites=0).prints_line(3, "--saga-seconds")


@pytest.mark.integration
def test_a_slow_test_gets_the_faults_that_fit_into_its_time(example):
    # This clock moves only when a run begins, so that the speed of the machine does not matter.
    conftest = """
        import pytest
        from sagaproof._sandbox import real_time

        NOW = [0.0]

        @pytest.fixture(autouse=True)
        def slow():
            NOW[0] += 10

        def pytest_configure(config):
            patch = pytest.MonkeyPatch()
            patch.setattr(real_time, "monotonic", lambda: NOW[0])
            config.add_cleanup(patch.undo)
    """
    ran = example({**DISKS, "conftest": conftest}).run(*AUDIT, "--saga-seconds=100").came_to(1, passed=1)
    ran.says("[missing-compensation]").audited(sites=2)
    ran.prints_line("gap:", "faults", varying=r"\d+")


def test_an_audit_that_explores_nothing_does_not_pass(example):
    example({"test_sum": "def test_sum(): assert 1 + 1 == 2"}).run(*AUDIT).came_to(5, passed=1)


def test_workers_share_the_call_sites(example):
    ran = example({**NEWS, **DISKS, "test_news": TEN_TESTS}).run("--saga-audit", "-v", "-n2", apart=True)
    ran.came_to(1, passed=11).audited(problems=2, guessed=1, sites=3)
    assert len(re.findall(r"test_subscribe\[\d\]: \d+ runs", ran.output)) == 1


# Files --------------------------------------------------------------------------------------------------


def test_a_baseline_hides_only_the_problems_in_it(example):
    project = example(NEWS)
    written = project.run(*AUDIT, "--saga-write-baseline=known.toml").says("baseline: 1 new")
    accepted = written.text("known.toml").replace('reason = ""', 'reason = "accepted"')
    (project.path / "known.toml").write_text(accepted, encoding="utf-8")
    known = example(NEWS).run(*AUDIT, "--saga-baseline=known.toml").came_to(0, passed=1)
    known.audited(problems=0, known=1)
    ran = example(DISKS).run(*AUDIT, "--saga-baseline=known.toml").came_to(1, passed=2)
    ran.says(" disks.py:5").audited(known=1).does_not_say("news.py:4")


def test_the_report_has_the_guesses_and_the_command_that_keeps_a_problem(example):
    ran = example({**NEWS, **DISKS}).run(*AUDIT, "--saga-report=out").came_to(1, passed=2)
    scenarios = json.loads(ran.text("out/report.json"))["scenarios"]
    problems = [problem for scenario in scenarios for problem in scenario["problems"]]
    guesses = {problem["keep"]: " ".join(problem.get("guesses", ())) for problem in problems}
    assert guesses.pop("sagaproof init --from-test test_news.py::test_subscribe") == ""
    assumed = guesses.pop("sagaproof init --from-test test_disks.py::test_provision")
    assert_message(assumed, "cloud_client", "ToolError")
    assert not guesses


def test_a_connection_off_loopback_is_blocked(example):
    # The audit event of a name look-up, without the look-up.
    test = """
        import sys

        def test_remote():
            sys.audit("socket.getaddrinfo", "real.test", 443, 0, 0, 0)

        def test_loopback():
            sys.audit("socket.getaddrinfo", "127.0.0.1", 443, 0, 0, 0)
    """
    project = example({"test_hosts": test})
    project.run().came_to(0, passed=2)
    ran = project.run(*AUDIT).came_to(1, passed=1, failed=1)
    ran.says("FAILED test_hosts.py::test_remote").prints_line("connections", "real.test", "blocked")


def test_a_test_that_does_without_a_blocked_host_is_explored(example):
    body = """
        import contextlib, sys

        def run():
            with contextlib.suppress(OSError):
                sys.audit("socket.getaddrinfo", "real.test", 443, 0, 0, 0)
            requests.post(f"{URL}/orders", timeout=5)
    """
    ran = with_responses(example, body).run(*AUDIT).came_to(1, passed=1)
    ran.says("[ignored-failure]").prints_line("connections", "real.test", "blocked")


def test_mail_for_a_real_server_is_dropped_and_gets_faults(example):
    # Like the `emails` package, this client sends the commands itself.
    welcome = """
        import smtplib

        def greet(address):
            with smtplib.SMTP("mail.invalid", 25, "app.test", timeout=5) as server:
                server.ehlo()
                server.mail("shop@app.test")
                server.rcpt(address)
                server.data("Subject: Welcome\\n\\nHello")
            return "sent"
    """
    test = "import welcome\ndef test_greet(): assert welcome.greet('ada@app.test') == 'sent'"
    ran = example({"welcome": welcome, "test_welcome": test}).run(*AUDIT).came_to(1, passed=1)
    ran.prints_line("[ignored-failure]", "smtp.send").audited(sites=1).does_not_say("blocked")


@pytest.mark.integration
def test_a_django_test_case_is_explored(example):
    test = """
        from unittest.mock import patch
        from django.test import SimpleTestCase
        import news

        class News(SimpleTestCase):
            def test_subscribe(self):
                with patch("requests.post"):
                    self.assertEqual(news.subscribe("ada@example.com"), "subscribed")
    """
    files = {
        "news": IGNORES_STATUS,
        "test_news": test,
        "settings": "SECRET_KEY = 'made-up'",
        "pytest.ini": "[pytest]\nDJANGO_SETTINGS_MODULE = settings\npythonpath = .",
    }
    ran = example(files).run(*AUDIT, apart=True, all_plugins=True).came_to(1, passed=1)
    ran.says("[ignored-failure]").audited(sites=1)


# The scan -----------------------------------------------------------------------------------------------


def test_the_scan_lists_patched_sdk_functions_and_mocks_with_a_spec(example):
    billing = """
        import stripe

        def sign_up():
            customer = stripe.Customer.create(name="Ada")
            stripe.Subscription.create(customer=customer.id)

        def look_up():
            stripe.Customer.retrieve("cus_1")
            stripe.Customer.list()

        def provision(service):
            service.attach_disk(service.create_disk(10))
    """
    test = """
        from unittest.mock import Mock, patch
        import billing, cloud

        def test_sdk():
            with patch("stripe.Customer.create"), patch("stripe.Subscription.create"):
                billing.sign_up()

        def test_reads():
            with patch("stripe.Customer.retrieve"), patch("stripe.Customer.list"):
                billing.look_up()

        def test_spec():
            billing.provision(Mock(spec=cloud.CloudClient))
    """
    ran = example({"billing": billing, "cloud": CLOUD, "test_billing": test}).run("--saga-scan", "-q")
    ran.came_to(0, passed=3).says("::test_sdk: 2 writes", "Customer.create", "Subscription.create")
    ran.says("::test_spec: 2 writes", "create_disk", "attach_disk").does_not_say("test_reads")


def test_the_scan_counts_a_retried_request_once(example):
    news = """
        import requests

        def subscribe(*addresses):
            for address in addresses:
                for _ in range(3):
                    if requests.post("https://news.test/members", json=[address], timeout=5).ok:
                        break
    """
    test = """
        from unittest.mock import Mock, patch
        import news

        def test_retried():
            with patch("requests.post", side_effect=[Mock(ok=False, status_code=503), Mock(ok=True)]):
                news.subscribe("ada")

        def test_two_members():
            with patch("requests.post"):
                news.subscribe("ada", "bob")
    """
    ran = example({"news": news, "test_news": test}).run("--saga-scan", "-q").came_to(0, passed=2)
    ran.says("::test_two_members: 2 writes").does_not_say("test_retried")


def test_the_scan_names_calls_that_it_did_not_understand(example):
    test = """
        from unittest.mock import Mock
        import notes

        def test_keep():
            notes.keep(Mock(), Mock())
    """
    notes = """
        def keep(shelf, logger):
            shelf.create_entry("first")
            shelf.create_entry("second")
            logger.add_record("kept")
    """
    ran = example({"notes": notes, "test_notes": test}).run("--saga-scan", "-q").came_to(0, passed=1)
    ran.shows("assumed .*create_entry")
    ran.says("::test_keep: 2 writes").does_not_say("add_record")


def test_a_problem_is_located_outside_the_helpers_that_the_suite_shares(example):
    app = """
        import requests

        def request(path):
            return requests.post("https://shop.test" + path, json={"amount": 5})

        def post(path):
            return request(path)

        def pay():
            post("/charges")

        def ship():
            post("/parcels").raise_for_status()

        def ping():
            request("/pings").raise_for_status()
    """
    test = """
        import app, pytest, responses

        @responses.activate
        @pytest.mark.parametrize("action", [app.pay, app.ship, app.ping])
        def test_action(action):
            for path in ("charges", "parcels", "pings"):
                responses.post(f"https://shop.test/{path}", json={"id": "x_1"})
            action()
    """
    ran = example({"app": app, "test_app": test}).run(*AUDIT)
    assert re.findall(r"--> app.py:\d+ +(.*)", ran.output) == ['post("/charges")']
