"""The rules that compare runs: each with a mistake, its fix, and the test that keeps it."""

import json
import re
import textwrap
from unittest.mock import patch

import pytest
from tests.plugin.audited import AUDIT, printed_command

from sagaproof._checks.rules.catalogue import RULES, Ruling

HEAD = """
import io, logging, requests
from botocore.exceptions import ClientError

class VendorError(Exception): ...
class Taken(Exception): ...

def ask(method, path, **body):
    return requests.request(method, f"https://{path}", json=body, timeout=5)

def send(method, path, **body):
    response = ask(method, path, **body)
    response.raise_for_status()
    return response.json()

def store(db, sql):
    with db:
        db.execute(sql)

def run(client, db):
"""
TEST = """
import sqlite3
from unittest.mock import Mock
import pytest, requests_mock
import app

@pytest.fixture
def db():
    db = sqlite3.connect(":memory:")
    db.executescript("CREATE TABLE lockers (id PRIMARY KEY, done); INSERT INTO lockers VALUES ('lk_9', 0)")
    yield db
    db.close()

def test_run(db):
    with requests_mock.Mocker() as mocks:
        mocks.register_uri(requests_mock.ANY, requests_mock.ANY, json={})
        mocks.post("https://gym.test/lockers", status_code=201, json={"id": "lk_1"})
        mocks.get("https://gym.test/members", json=["ada"])
        app.run(Mock(), db)
"""
RENT = """
locker = send("POST", "gym.test/lockers")["id"]
try:
    send("PUT", "doors.test/keys/ada", opens=f"hall-{locker}")
except requests.RequestException:
    HERE
    raise
"""
DELETION = 'send("DELETE", f"gym.test/lockers/{locker}")'
SWALLOW = """
send("PUT", "doors.test/keys/ada")
try:
    send("POST", "gym.test/towels")
except requests.RequestException:
    HERE
"""
RETRY = """
for attempt in range(2):
    try:
        return HERE
    except OSError:
        if attempt:
            raise
"""
KEYED = 'requests.post("https://gym.test/lockers", headers={"Idempotency-Key": %s}, timeout=5)'
MARK = 'store(db, "UPDATE lockers SET done = 1")'
CLEAN = 'send("POST", "gym.test/cleanings")'

# For each rule: the body of the action, and what stands for HERE in the wrong and in the right form.
MISTAKES = {
    "orphan": (RENT, "pass", DELETION),
    "skipped-undo": (
        RENT.replace("HERE", DELETION).replace("RequestException", "HERE"),
        "HTTPError",
        "RequestException",
    ),
    "uneven-tolerance": (
        SWALLOW.replace("HERE", "logging.warning('none')").replace("RequestException", "HERE"),
        "HTTPError",
        "RequestException",
    ),
    "crashing-handler": (
        f"try: {CLEAN}\nexcept OSError as error:\n    raise VendorError(HERE)",
        "error.response.text",
        "error",
    ),
    "unchecked-failure": ('HERE("POST", "gym.test/towels")', "ask", "send"),
    "failure-as-data": ('return ask("POST", "gym.test/towels")HERE', ".json()", ""),
    "false-success": (
        f"try: {CLEAN}\nexcept OSError:\n    logging.exception('no')\n    HERE\nreturn 0",
        "pass",
        "return 1",
    ),
    "lost-work": (
        'if db.execute("SELECT NOT done FROM lockers").fetchone()[0]:\n    HERE',
        f"{MARK}; {CLEAN}",
        f"{CLEAN}; {MARK}",
    ),
    "repeated-creation": (RETRY, KEYED % "str(attempt)", KEYED % "'rent-1'"),
    "early-removal": (
        "HERE",
        "client.delete_pin('ada', 'old'); client.save_pin('ada', 'new')",
        "client.save_pin('ada', 'new'); client.delete_pin('ada', 'older')",
    ),
    "emptied-retry": (
        "photo = io.BytesIO(b'face')"
        + RETRY.replace("HERE", 'requests.put("https://gym.test/photo", files={"f": HERE}, timeout=5)'),
        "photo",
        "photo.getvalue()",
    ),
    "failed-read": (
        """
try:
    members = send("GET", "gym.test/members")
except OSError:
    logging.exception("no members")
    HERE
send("PUT" if "ada" in members else "DELETE", "doors.test/keys/ada")
""",
        "members = []",
        "raise",
    ),
    "silent-clean-up": (
        RENT.replace("HERE", "try: client.release_locker(locker)\n    except Exception: HERE"),
        "pass",
        "logging.exception('still rented')",
    ),
}


def project_of(example, body, here=""):
    body = textwrap.dedent(body).strip().replace("HERE", here)
    return example({"app": HEAD + textwrap.indent(body, "    "), "test_app": TEST})


def verdict(project, *arguments, apart=False):
    """Return the rules or checks behind the problems, and the rules behind the warnings."""
    # A warning names its problem, which several rules share.
    text_of = Ruling.warning.fget
    with patch.object(Ruling, "warning", property(lambda one: f"{text_of(one)} [{one.rule.slug}]")):
        ran = project.run(*(arguments or AUDIT), "--saga-report=out", apart=apart)
    [scenario] = json.loads(ran.text("out/report.json"))["scenarios"]
    problems = [problem["example"]["check"] for problem in scenario["problems"]]
    assert ran.result.ret == bool(problems), ran.output
    warnings = (text for row in scenario["failures"] for text in row.get("warnings", ()))
    return problems, sorted({re.search(r"\[([\w-]+)]$", text)[1] for text in warnings})


@pytest.mark.parametrize("rule", RULES)
def test_a_rule_reports_its_mistake_and_not_the_fix(example, rule):
    body, wrong, right = MISTAKES[rule]
    assert verdict(project_of(example, body, wrong))[0] == [rule]
    # Python takes a file of the same size and second for the one that it has compiled.
    body += "\n# " + "fixed " * 20
    assert verdict(project_of(example, body, right)) == ([], [])


@pytest.mark.integration
@pytest.mark.parametrize("rule", RULES)
def test_the_replay_and_the_kept_test_show_the_same_problem(example, rule):
    body, wrong, _ = MISTAKES[rule]
    project = project_of(example, body, wrong)
    ran = project.run(*AUDIT)
    _, *plan = replay = printed_command(ran, "pytest")
    assert verdict(project, *replay)[0] == [rule]
    project.command(*printed_command(ran, "sagaproof"))
    assert verdict(project, "test_app_saga_run.py", apart=True)[0] == [rule]
    assert verdict(project, "test_app_saga_run.py", *plan, apart=True)[0] == [rule]


@pytest.mark.parametrize(
    "handler",
    [
        "logging.error('%s is unused', locker)",
        "raise VendorError(locker)",
        "return {'ok': False, 'locker': locker}",
        'store(db, f"INSERT INTO lockers VALUES ({locker!r}, 0)")',
    ],
)
def test_an_object_whose_id_is_known_is_no_orphan(example, handler):
    body = f'{RENT}store(db, "DELETE FROM lockers")'
    assert verdict(project_of(example, body, handler))[0] == []


@pytest.mark.parametrize(
    ("creation", "is_message"),
    [
        ("client.create_message('ada')", True),
        ('send("POST", "gym.test/tickets/7/replies")', True),
        ('send("POST", "gym.test/messages")', True),
        ('send("POST", "gym.test/tickets/7/notes")', False),
    ],
)
def test_what_the_audit_takes_for_irreversible_need_not_be_deleted(example, creation, is_message):
    test = TEST.replace('"https://gym.test/lockers"', "requests_mock.ANY")  # every POST creates something
    project = example({"app": f"{HEAD}    {creation}\n    {CLEAN}\n", "test_app": test})

    assert verdict(project) == (([], ["orphan"]) if is_message else (["orphan"], []))


def test_a_reply_that_is_sent_again_after_a_failed_read_is_a_problem(example):
    body = """
        try: has_replied = send("GET", "gym.test/replies")
        except OSError:
            logging.exception("no replies")
            has_replied = False
        if not has_replied: send("POST", "gym.test/replies")
        send("PUT", "doors.test/keys/ada")
    """
    test = TEST.replace("gym.test/lockers", "gym.test/replies").replace("/members", "/replies")
    app = HEAD + textwrap.indent(textwrap.dedent(body), "    ")

    assert verdict(example({"app": app, "test_app": test}))[0] == ["failed-read"]


def test_a_notification_about_a_reply_is_optional(example):
    body = """
        send("POST", "gym.test/replies")
        try: send("POST", "gym.test/sms")
        except OSError: pass
    """
    assert verdict(project_of(example, body)) == ([], ["false-success"])


def test_a_log_record_without_the_id_does_not_excuse_an_orphan(example):
    assert verdict(project_of(example, RENT, "logging.error('no key')"))[0] == ["orphan"]


@pytest.mark.parametrize(
    ("handler", "problems"),
    [
        ("except ClientError: raise", ["orphan"]),
        ("except ClientError as e:\n    if e.response['Error']['Code'] != 'TeamExists': raise", []),
        ("except client.exceptions.TeamExists: pass", []),
    ],
)
def test_a_creation_that_survives_a_conflict_is_picked_up_again(example, handler, problems):
    body = "try: client.create_team('red')\nHERE\nclient.add_player('red', 'ada')"
    assert verdict(project_of(example, body, handler))[0] == problems


@pytest.mark.parametrize(
    ("handler", "problems"),
    [
        ("raise RuntimeError", ["orphan"]),
        ("client.delete_team('red'); raise", []),
        ("logging.error(mesage)", ["crashing-handler"]),
    ],
)
def test_a_mock_also_raises_what_its_handler_names(example, handler, problems):
    body = "client.create_team('red')\ntry: client.add_player('red', 'ada')\nexcept VendorError:\n    HERE"
    assert verdict(project_of(example, body, handler))[0][-1:] == problems


def test_a_status_that_the_code_compares_with_is_injected(example):
    body = """
        response = ask("POST", "gym.test/towels")
        if response.status_code == 429:
            time.sleep(1)
        response.raise_for_status()
    """
    assert verdict(project_of(example, body))[0] == ["crashing-handler"]


def test_a_handler_may_expect_the_error_fields_of_its_vendor(example):
    body = (
        f"try: {CLEAN}\nexcept requests.HTTPError as e:\n    raise VendorError(e.response.json()['faults'])"
    )
    assert verdict(project_of(example, body)) == ([], [])


@pytest.mark.parametrize(
    ("handler", "problems"),
    [
        ("towel = dict()  # see report()", ["false-success"]),
        ("import time; time.sleep(1)", ["false-success"]),
        ("print('no towel')", []),
        ("logging.debug('no towel')", []),
        ("client.has_towel = False", []),
        ("return 'without towel'", []),
    ],
)
def test_only_evidence_shows_that_a_failure_is_handled(example, handler, problems):
    assert verdict(project_of(example, SWALLOW, handler))[0] == problems


@pytest.mark.parametrize(
    ("call", "is_problem"),
    [
        ('send("POST", "gym.test/mechanisms")', True),
        ('send("POST", "gym.test/gift_labels", cents=90)', True),
        ("client.start_transfer('ada', cents=90)", True),
        ('send("POST", "gym.test/sms")', False),
        ('send("POST", "gym.test/labels")', False),
        ('send("POST", "gym.test/towels/edit/blue")', False),
        ('send("POST", "gym.test/edit/towels/create/blue")', True),
        ("client.start_sauna('ada')", False),
    ],
)
def test_a_name_softens_a_duplicate_but_never_hides_it(example, call, is_problem):
    found = ["repeated-creation"]
    assert verdict(project_of(example, RETRY, call)) == ((found, []) if is_problem else ([], found))


@pytest.mark.parametrize(("handler", "problems"), [("print('stays')", ["early-removal"]), ("raise", [])])
def test_the_only_record_of_an_object_outlives_it(example, handler, problems):
    body = """
        try: send("DELETE", "gym.test/lockers/lk_9")
        except OSError: HERE
        store(db, "DELETE FROM lockers")
    """
    assert verdict(project_of(example, body, handler))[0] == problems


@pytest.mark.parametrize(("argument", "problems"), [("{'id': 7}", ["crashing-handler"]), ("error", [])])
def test_a_handler_crashes_if_a_helper_rejects_its_argument(example, argument, problems):
    body = f"""
        def give_up(what):
            raise ValueError("no such job")
        try: {CLEAN}
        except OSError as error: give_up(HERE)
    """
    assert verdict(project_of(example, body, argument))[0] == problems


def test_a_commit_does_not_make_up_for_the_only_external_write(example):
    body = f"if not ask('POST', 'gym.test/towels').ok: logging.error('no')\n{MARK}\nreturn True"
    assert verdict(project_of(example, body))[0] == ["false-success"]


@pytest.mark.parametrize(("stored", "problems"), [("red-team", []), ("blue-team", ["orphan"])])
def test_a_row_with_its_name_leads_to_an_object(example, stored, problems):
    body = """
        store(db, "REPLACE INTO lockers VALUES ('HERE', 0)")
        client.create_team("red-team")
        client.add_player("red-team", "ada")
    """
    assert verdict(project_of(example, body, stored))[0] == problems


@pytest.mark.parametrize(("key", "problems"), [("'rent-1'", []), ("uuid.uuid4().hex", ["orphan"])])
def test_only_the_same_key_lets_a_second_attempt_pick_an_object_up(example, key, problems):
    body = f"import uuid\n{KEYED % key}.raise_for_status()\n{CLEAN}"
    assert verdict(project_of(example, body))[0] == problems


def test_a_part_goes_away_with_its_object(example):
    part = 'send("POST", f"gym.test/lockers/{locker}/shelves"); send("PUT"'
    assert verdict(project_of(example, RENT.replace('send("PUT"', part), DELETION)) == ([], [])


def test_a_rollback_may_wait_while_the_outcome_is_unknown(example):
    handler = f"if getattr(e.response, 'status_code', 500) < 500: {DELETION}\n    logging.error(locker)"
    assert verdict(project_of(example, RENT.replace("Exception:", "Exception as e:"), handler))[0] == []


@pytest.mark.parametrize("ending", ["raise", "logging.warning('no locker')"])
def test_a_failed_undo_is_checked_however_the_action_ends(example, ending):
    body = RENT.replace("raise", ending)
    problems, _ = verdict(project_of(example, body, f"try: {DELETION}\n    except OSError: pass"))
    assert problems == ["no-silent-undo-failure"]


KEPT = """
from sagaproof import explore, observed, write
import app
from test_app import db, test_run as original

GYM = observed("https://gym.test", writes=[write("POST /towels", WRITE)])
DOORS = observed("https://doors.test", writes=[write("PUT /keys/ada")])
test_run = explore(saga=app.run, systems=[GYM, DOORS], compare_runs=True, OPTION)(original)
"""


@pytest.mark.parametrize(
    ("write", "option", "problems"),
    [
        ("", "", ["false-success"]),
        ("", "best_effort=['gym.post_towels']", []),
        ("name='lend'", "best_effort=['gym.lend']", []),
        ("", "exclude={'gym.post_towels=*': 'later'}", []),
    ],
)
def test_the_declarations_of_a_kept_test_apply_to_the_rules(example, write, option, problems):
    project_of(example, SWALLOW, "pass")
    project = example({"test_kept": KEPT.replace("WRITE", write).replace("OPTION", option)})
    assert verdict(project, "test_kept.py")[0] == problems


def test_above_basic_a_kept_test_has_to_declare_its_optional_steps(example):
    project_of(example, SWALLOW + "return db.total_changes", "logging.warning('no towel')")
    project = example({"test_kept": KEPT.replace("WRITE", "").replace("OPTION", "")})
    assert verdict(project, "test_kept.py")[0] == []
    project.run("test_kept.py", "--saga-level=standard").came_to(1, failed=1).says("[ignored-failure]")


def test_the_rules_refuse_a_system_that_they_cannot_record(example):
    project_of(example, SWALLOW, "raise")
    kept = KEPT.replace("WRITE", "").replace("OPTION", "").replace("DOORS]", "DOORS, 'billing']")
    ran = example({"test_kept": kept}).run("test_kept.py")
    ran.came_to(1, failed=1).says("compare_runs=", "'billing'")


@pytest.mark.parametrize(("status", "warnings"), [(201, ["orphan"]), (200, [])])
def test_a_status_outranks_a_path_that_is_named_like_a_read(example, status, warnings):
    project_of(example, f'send("POST", "gym.test/quotes"); {CLEAN}')
    quote = f'mocks.post("https://gym.test/quotes", status_code={status}, json={{"id": "qt_1"}}); app.run('
    assert verdict(example({"test_app": TEST.replace("app.run(", quote)})) == ([], warnings)


def test_the_name_of_a_table_softens_an_open_transaction_but_never_hides_it(example):
    body = """
        db.execute("CREATE TABLE HERE (id)")
        with db:
            db.execute("INSERT INTO HERE VALUES (1)")
            send("POST", "gym.test/sms")
    """
    assert verdict(project_of(example, body, "bookings"))[0]
    project_of(example, body, "jobs").run(*AUDIT).audited(problems=0).says("warning: rows of jobs")


@pytest.mark.parametrize(
    ("earlier", "severity"), [("", "medium"), ('send("PUT", "doors.test/keys/ada")', "high")]
)
def test_a_crashing_handler_ranks_by_what_it_leaves_behind(example, earlier, severity):
    body = f"{earlier}\ntry: {CLEAN}\nexcept OSError: logging.error(mesage)"
    project_of(example, body).run(*AUDIT).audited(problems=1).says(f" {severity}: the code that handles")


@pytest.mark.parametrize(("key", "is_repeated"), [("'rent-1'", False), ("str(attempt)", True)])
def test_a_row_counts_a_retry_with_the_same_key_once(example, key, is_repeated):
    body = 'send("PUT", "doors.test/keys/ada")' + RETRY
    ran = project_of(example, body, KEYED % key).run("--saga-audit", "-v")
    assert ("gym.post_lockers (2 times)" in ran.output) == is_repeated, ran.output


WHOLE_RETRY = """
for attempt in range(2):
    try:
        HERE
        return send("PUT", "doors.test/keys/ada")
    except requests.RequestException as error:
        logging.error("lk_1")
        if attempt or getattr(error.response, "status_code", 0) != 503:
            raise
"""


@pytest.mark.parametrize(
    ("first", "expected"),
    [
        ('send("POST", "gym.test/lockers")', (["repeated-creation"], [])),
        ('send("POST", "gym.test/sms")', ([], ["repeated-creation"])),
        (KEYED % "'rent-1'" + ".raise_for_status()", ([], [])),
        ('send("PUT", "gym.test/lockers/lk_1")', ([], [])),
    ],
)
def test_a_retry_of_several_steps_repeats_those_that_have_succeeded(example, first, expected):
    assert verdict(project_of(example, WHOLE_RETRY, first)) == expected


def test_a_retry_that_starts_at_the_second_call_of_an_operation_repeats_that(example):
    first = 'send("POST", "gym.test/lockers", size="small")\n'
    body = first + textwrap.dedent(WHOLE_RETRY).replace(
        "HERE", 'send("POST", "gym.test/lockers", size="big")'
    )
    assert "repeated-creation" in verdict(project_of(example, body))[0]


STAMPED_LOOP = """
import uuid
for item in (uuid.uuid4(), uuid.uuid4()):
    for attempt in range(HERE):
        try:
            send("POST", "gym.test/lockers", item=str(item), nonce=str(uuid.uuid4()))
            break
        except OSError:
            logging.exception("no locker for %s", item)
"""


@pytest.mark.parametrize(("attempts", "is_repeated"), [("1", False), ("2", True)])
def test_a_retry_is_told_from_the_next_item_if_both_differ_only_in_random_values(
    example, attempts, is_repeated
):
    problems, _ = verdict(project_of(example, STAMPED_LOOP, attempts))
    assert ("repeated-creation" in problems) is is_repeated


TWO_UPDATES = """
def assign(name):
    send("PUT", "gym.test/lockers/lk_9/owner", name=name)

assign("cy")
try:
    send("POST", "gym.test/towels")
except OSError:
    assign("ada")
    raise
try:
    assign("ada")
except OSError:
    HERE
    raise
"""


@pytest.mark.parametrize(("handler", "is_skipped"), [("pass", True), ('assign("ada")', False)])
def test_a_restore_that_equals_the_failed_request_counts_only_if_it_is_sent(example, handler, is_skipped):
    problems, warnings = verdict(project_of(example, TWO_UPDATES, handler))
    assert ("skipped-undo" in problems + warnings) is is_skipped


@pytest.mark.parametrize(
    ("body", "expected"),
    [
        ("client.create_topic(name)", (["orphan"], [])),
        ("if not client.topic_exists(name): client.create_topic(name)", ([], ["orphan"])),
        ("try: client.create_topic(name)\n    except AlreadyExists: pass", ([], ["orphan"])),
    ],
)
def test_the_source_of_a_mocked_creation_shows_that_it_can_be_repeated(example, body, expected):
    app = f"""
def create_topic(client, name):
    requests.post("https://gym.test/ping", timeout=5).raise_for_status()
    {body}

def run(client):
    create_topic(client, "news")
    client.add_member("news", "ada")
"""
    test = "import app\nfrom unittest.mock import *\n@patch('app.create_topic')\ndef test(_): app.run(Mock())"
    assert verdict(example({"app": f"import requests\n{app}", "test_app": test})) == expected


@pytest.mark.parametrize(("arguments", "expected"), [("'ada'", (["orphan"], [])), ("", ([], ["orphan"]))])
def test_a_call_that_sends_nothing_is_no_evidence_of_another_system(example, arguments, expected):
    app = f"def run(client, order):\n    client.create_locker('ada')\n    order.save({arguments})"
    test = "import app\nfrom unittest.mock import Mock\ndef test_run(): app.run(Mock(), Mock())"
    assert verdict(example({"app": app, "test_app": test})) == expected


@pytest.mark.parametrize(
    ("body", "is_problem"), [({"ok": True}, True), ({"id": "re_1"}, True), ({"expires": "soon"}, False)]
)
def test_a_response_with_data_but_no_new_id_softens_a_duplicate(example, body, is_problem):
    project_of(example, RETRY, 'send("POST", "gym.test/renewal")')
    test = TEST.replace("app.run(", f'mocks.post("https://gym.test/renewal", json={body}); app.run(')
    found = ["repeated-creation"]
    assert verdict(example({"test_app": test})) == ((found, []) if is_problem else ([], found))


@pytest.mark.integration
@pytest.mark.parametrize(
    ("steps", "problems"), [(("DELETE", "STORE"), ["lost-work"]), (("STORE", "DELETE"), [])]
)
def test_work_whose_input_is_removed_is_lost_although_the_job_goes_on(example, steps, problems):
    lines = {
        "DELETE": 's3.delete_object(Bucket="gym", Key=item["Key"])',
        "STORE": 'requests.put("https://gym.test/visits/1", timeout=5).raise_for_status()',
    }
    app = f"""
        import logging, requests

        def run(s3):
            for item in s3.list_objects_v2(Bucket="gym").get("Contents", []):
                try:
                    {lines[steps[0]]}
                    {lines[steps[1]]}
                except Exception:
                    logging.exception("skipped")
            requests.put("https://gym.test/last-run", timeout=5).raise_for_status()
    """
    test = """
        import app, boto3, moto, requests_mock

        def test_run():
            with moto.mock_aws(), requests_mock.Mocker() as mocks:
                mocks.put(requests_mock.ANY, json={})
                s3 = boto3.client("s3", region_name="us-east-1")
                s3.create_bucket(Bucket="gym")
                s3.put_object(Bucket="gym", Key="visit", Body=b"ada")
                app.run(s3)
    """
    assert verdict(example({"app": app, "test_app": test}), apart=True)[0] == problems


@pytest.mark.parametrize(("rest", "is_problem"), [(CLEAN, True), ("", False)])
def test_an_escaping_connection_error_is_a_problem_only_if_it_has_a_consequence(example, rest, is_problem):
    body = "try: send('PUT', 'doors.test/keys/ada')\nexcept requests.HTTPError: logging.error('no')\nHERE"
    problems, warnings = verdict(project_of(example, body, rest))
    assert "uneven-tolerance" in (problems if is_problem else warnings)
    assert bool(problems) == is_problem
