"""The audit says "unknown" where its evidence is missing, and its table and its problems agree."""

import json
import textwrap

import pytest
from tests.plugin.audited import AUDIT
from tests.plugin.test_audit_rules import HEAD, TEST, project_of, verdict
from tests.plugin.test_failure_table import row_of, rows_of

REPORTED = (*AUDIT, "--saga-report=out")
WITH_MOCK = """
from unittest.mock import Mock
import app

def test_run():
    client = Mock()
    {}
    app.run(client, None)
"""


def with_mock(example, body, arrangement="pass", before=""):
    app = HEAD.replace("def run(", f"{before}\ndef run(") + textwrap.indent(textwrap.dedent(body), "    ")
    return example({"app": app, "test_app": WITH_MOCK.format(arrangement)})


def warning_lines(ran):
    return [line for line in ran.output.splitlines() if line.startswith("warning: ")]


def problems_of(ran):
    return [one for part in json.loads(ran.text("out/report.json"))["scenarios"] for one in part["problems"]]


# Threads ------------------------------------------------------------------------------------------------

THREADS = """
import queue, threading
from concurrent.futures import ThreadPoolExecutor

POOL, JOBS = ThreadPoolExecutor(1), queue.Queue()

def lend():
    if not ask("POST", "gym.test/towels").ok:
        HERE

def in_new_thread():
    thread = threading.Thread(target=lend)
    thread.start()
    thread.join()

def in_old_pool():
    POOL.submit(lend).result()

def run("""


@pytest.mark.parametrize("start", ["in_new_thread()", "in_old_pool()"])
@pytest.mark.parametrize(
    ("handler", "expected"), [("print('no towel')", ([], [])), ("pass", (["false-success"], []))]
)
def test_a_handler_in_another_thread_is_seen(example, start, handler, expected):
    head = HEAD.replace("def run(", THREADS.replace("HERE", handler))
    app = f'{head}    send("PUT", "doors.test/keys/ada")\n    {start}'
    assert verdict(example({"app": app, "test_app": TEST})) == expected


def test_the_reaction_in_a_thread_that_cannot_be_traced_is_unknown(example):
    head = HEAD.replace("def run(", THREADS.replace("HERE", "print('no towel')"))
    app = f"{head}    JOBS.put(lend)\n    JOBS.join()"
    consumer = """
import threading

def consume():
    for job in iter(app.JOBS.get, None):
        try: job()
        except OSError: pass
        app.JOBS.task_done()

threading.Thread(target=consume, daemon=True).start()
"""
    ran = example({"app": app, "test_app": TEST + consumer}).run(*AUDIT, apart=True).audited(problems=0)
    [line] = [line for line in warning_lines(ran) if "[ignored-failure]" in line]
    assert "is unknown" in line
    assert "thread" in line


@pytest.mark.integration
@pytest.mark.parametrize("prefix", ["async ", ""])
@pytest.mark.parametrize(("check", "problems"), [(".raise_for_status()", 0), ("", 1)])
def test_a_route_behind_a_route_class_of_the_project_is_traced(example, prefix, check, problems):
    app = f"""
        import fastapi, requests

        class Timed(fastapi.routing.APIRoute):
            def get_route_handler(self):
                handler = super().get_route_handler()
                async def timed(request):
                    return await handler(request)
                return timed

        api = fastapi.FastAPI()
        api.router.route_class = Timed

        @api.post("/towels")
        {prefix}def lend():
            try:
                response = requests.post("https://gym.test/towels", timeout=5)
                response{check}
            except requests.RequestException as error:
                reason = getattr(error.response, "text", "")
                return fastapi.responses.JSONResponse({{"reason": reason}}, 400)
            return {{"towel": response.text}}
    """
    test = """
        import app, fastapi.testclient, requests_mock

        def test_lend():
            with requests_mock.Mocker() as mocks:
                mocks.post("https://gym.test/towels", text="blue")
                fastapi.testclient.TestClient(app.api).post("/towels")
    """
    ran = example({"app": app, "test_app": test}).run(*AUDIT, apart=True)
    ran.audited(problems=problems, warnings=0, sites=1)


# Failures of the test itself ----------------------------------------------------------------------------

ENROL = """
    try:
        client.update_member("ada", level=2)
        client.HERE("ada")
        client.update_card("ada", level=2)
    except Exception:
        print("not enrolled")
        return False
    return True
"""


@pytest.mark.parametrize("call", ["create_locker", "get_locker"])
def test_a_handler_that_the_test_runs_too_is_not_overlooked(example, call):
    body = ENROL.replace("HERE", call)
    project = with_mock(example, body, f"client.{call}.side_effect = RuntimeError")
    assert verdict(project)[0] == []


def test_an_answer_that_the_test_raises_does_not_hide_a_later_mistake(example):
    body = """
        try: client.get_locker("ada")
        except KeyError: client.update_member("ada", level=2)
        try: client.update_card("ada", level=2)
        except Exception: pass
    """
    project = with_mock(example, body, "client.get_locker.side_effect = KeyError")
    assert verdict(project)[0] == ["false-success"]


# The second attempt -------------------------------------------------------------------------------------

RESUMING = """
    if HERE:
        rented["ada"] = client.request("POST", "/lockers", {})["id"]
    code = client.request("GET", "/codes")["next"]
    client.request("PUT", "/keys/ada", {"code": code})
"""
IN_ORDER = "app.rented.clear(); client.request.side_effect = [{'id': 'lk_1'}, {'next': 4}, {}]"


@pytest.mark.parametrize(
    ("condition", "expected"), [("not rented", ([], ["orphan"])), ("True", (["orphan"], []))]
)
def test_a_second_attempt_that_a_list_of_responses_misleads_is_unknown(example, condition, expected):
    project = with_mock(example, RESUMING.replace("HERE", condition), IN_ORDER, "rented = {}")
    assert verdict(project) == expected


def test_the_row_of_a_read_does_not_blame_the_code_for_a_misplaced_response(example):
    ran = with_mock(example, RESUMING.replace("HERE", "not rented"), IN_ORDER, "rented = {}").run(*REPORTED)
    assert row_of(ran, "client GET /codes", "422")["second"]["ending"].startswith("unknown")


def test_a_rejection_is_not_called_ignored_if_the_run_of_an_outage_is_stopped(example):
    body = """
        response = ask("POST", "gym.test/towels")
        if response.status_code >= 500:
            import os; os.remove(__file__)
    """
    assert verdict(project_of(example, body)) == ([], [])


# Objects ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        ('send("DELETE", "gym.test/keys/17"); send("PATCH", "gym.test/keys/23", floor=2)', ([], [])),
        ("client.delete_key('17'); client.update_key('23', floor=2)", ([], [])),
        ("client.delete_key('hall', '17'); client.update_key('hall', '23', 2)", ([], ["early-removal"])),
        ('send("DELETE", "gym.test/keys/17"); send("PUT", "gym.test/keys/23")', (["early-removal"], [])),
        ('send("DELETE", "gym.test/keys/17"); send("POST", "gym.test/keys", n=2)', (["early-removal"], [])),
    ],
)
def test_an_update_of_another_object_replaces_nothing(example, body, expected):
    assert verdict(project_of(example, body)) == expected


@pytest.mark.parametrize(
    ("creation", "removal", "is_undone"),
    [
        ("client.get_desk().fees.create(pin=pin)", "client.get_desk().doors.remove_pin(pin)", False),
        ("client.create_pin_fee(pin)", "client.remove_pin(pin)", False),
        ("client.create_pin_fee('p_1')", "client.remove_pin('p_1')", False),
        ("client.get_desk().pins.create(pin)", "client.get_desk().doors.remove_pin(pin)", True),
        ("client.create_pin_for_door('p_1')", "client.remove_pin('p_1')", True),
    ],
)
def test_a_removal_reverses_only_the_creation_of_its_own_object(example, creation, removal, is_undone):
    body = f"pin = client.pin\n{creation}\n{removal}\nclient.send_note('ada')"
    row = row_of(with_mock(example, body).run(*REPORTED), "client.send_note", "422")
    assert (len(row["undone"]), len(row["stays"])) == ((1, 0) if is_undone else (0, 2))


def test_a_method_that_makes_no_request_gets_no_fault(example):
    app = """
        import requests

        class Locker:
            def __init__(self):
                self.session = requests.Session()

            def update_owner(self, name):
                self.owner = name.title()

            def get_label(self):
                return self.owner.upper()

            def create_key(self):
                return self.session.get("https://gym.test/keys/new", timeout=5)

        def run(locker, out):
            locker.update_owner("ada")
            locker.get_label()
            out.write("renting")
            out.flush()
            locker.create_key()
            locker.create_key()
    """
    test = """
        from unittest.mock import Mock, create_autospec
        import app

        def test_run():
            app.run(create_autospec(app.Locker, instance=True), Mock())
    """
    ran = example({"app": app, "test_app": test}).run(*REPORTED)
    assert {row["fails"] for row in rows_of(ran)} == {"locker.create_key", "locker.create_key #2"}


# Commits ------------------------------------------------------------------------------------------------

RENAME = """store(db, "UPDATE lockers SET done = 'taken'")"""
RANDOM = TEST.replace(
    "    yield db", "    with db: db.execute('UPDATE lockers SET done = hex(randomblob(8))')\n    yield db"
)
LEND = 'try: send("POST", "gym.test/towels")\nexcept OSError:\n    HERE\n    raise'
COMMIT = "db.commit (lockers)"


@pytest.mark.parametrize(
    ("step", "handler", "stays", "undone"),
    [
        (RENAME, "pass", [COMMIT], []),
        (RENAME, """store(db, f"UPDATE lockers SET done = '{old}'")""", [], []),
        (
            """store(db, "INSERT INTO lockers VALUES ('lk_2', 0)")""",
            """store(db, "DELETE FROM lockers WHERE id = 'lk_2'")""",
            [],
            [f"{COMMIT} (2 times)"],
        ),
    ],
    ids=["no reversal", "a reversal that cannot be seen", "a deletion"],
)
def test_a_commit_is_undone_only_if_its_rows_show_that(example, step, handler, stays, undone):
    project_of(example, f'[(old,)] = db.execute("SELECT done FROM lockers")\n{step}\n{LEND}', handler)
    row = row_of(example({"test_app": RANDOM}).run(*REPORTED), "gym.post_towels", "422")
    assert (row["stays"], row["undone"]) == (stays, undone)


# One answer about undos ---------------------------------------------------------------------------------

TWO_OBJECTS = """
    send("POST", "gym.test/members")
    send("POST", "gym.test/cards")
    try: send("POST", "gym.test/messages")
    except OSError:
        HERE
        raise
"""
SAME_IDS = TEST.replace('"https://gym.test/lockers"', "requests_mock.ANY").replace('"lk_1"', '"10417"')


@pytest.mark.parametrize(
    ("handler", "undone"),
    [
        ('send("DELETE", "gym.test/members/10417")', ["gym.post_members"]),
        ('send("DELETE", "gym.test/cards/10417")', ["gym.post_cards"]),
        ('send("PATCH", "gym.test/cards/10417", status="cancelled")', ["gym.post_cards"]),
        ('send("PATCH", "gym.test/cards/10417", remark="no mail")', []),
        ('send("POST", "gym.test/cards/10417/stamps")', []),
    ],
)
def test_a_problem_has_the_same_undos_as_the_row_of_its_run(example, handler, undone):
    project_of(example, TWO_OBJECTS, f"{handler}; logging.error(mesage)")
    ran = example({"test_app": SAME_IDS}).run(*REPORTED)
    assert row_of(ran, "gym.post_messages", "422")["undone"] == undone
    examples = [one["example"] for one in problems_of(ran) if one["plan"].startswith("gym.post_messages.1=")]
    assert "crashing-handler" in [one["check"] for one in examples]
    assert len(examples) > 1 or not undone, "a check has one too"
    for one in examples:
        names = {step.get("number"): step.get("operation") for step in one["timeline"]}
        assert [names[step["undoes"]] for step in one["timeline"] if step.get("undoes")] == undone
        assert not {left["operation"] for left in one["residue"]} & set(undone)


@pytest.mark.parametrize("clean_up", ['send("POST", "gym.test/towels/tw_1/return")', "client.delete_towel()"])
def test_an_unexplained_write_of_a_rollback_is_no_problem(example, clean_up):
    body = """
        locker = send("POST", "gym.test/lockers")["id"]
        try: send("PUT", "doors.test/keys/ada")
        except OSError:
            send("DELETE", f"gym.test/lockers/{locker}")
            HERE
            raise
    """
    assert verdict(project_of(example, body, clean_up))[0] == []


# Reports ------------------------------------------------------------------------------------------------


def test_each_warning_has_one_line(example):
    names = ["sms", "emails", "notifications", "members/sms", "coaches/sms"]
    body = "\n".join(['send("PUT", "doors.test/keys/ada")', *(f'ask("POST", "gym.test/{n}")' for n in names)])
    ran = project_of(example, body).run(*REPORTED)
    texts = {text for row in rows_of(ran) for text in row.get("warnings", ())}
    ran.audited(warnings=len(texts))
    assert len(texts) == len(warning_lines(ran)) > 3
    assert all(ran.output.count(text) == 1 for text in texts)
    assert all(line.startswith("warning: app.py:") for line in warning_lines(ran))


@pytest.mark.parametrize(("options", "has_checks"), [((), False), (("--saga-coverage",), True)])
def test_the_page_names_a_level_only_if_its_checks_have_run(example, options, has_checks):
    ran = (
        project_of(example, 'send("PUT", "doors.test/keys/ada")')
        .run(*REPORTED, *options)
        .came_to(0, passed=1)
    )
    page = ran.text("out/report.html")
    assert ("Passed at level" in page, '"chip">level ' in page) == (has_checks, has_checks)
    shown = page.partition("<body>")[2]
    assert ("passed" in shown.lower(), "Audit rules only" in shown) == (has_checks, not has_checks)
