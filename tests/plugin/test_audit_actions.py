"""The audit explores every call of a test into the application, and accounts for every call site."""

import textwrap

import pytest
from tests.plugin.audited import AUDIT, printed_command

ROOMS = """
    import asyncio
    import requests

    def send(path, **body):
        return requests.post(f"https://rooms.test{path}", json=body, timeout=5)

    def prepare():
        send("/names").raise_for_status()
        send("/sizes").raise_for_status()

    def change(is_final):
        if is_final:
            send("/closures")
        else:
            send("/drafts").raise_for_status()
        return "changed"
"""


def project_of(example, body, app="", before=""):
    test = f"""
import asyncio, pytest, requests_mock
import rooms

@pytest.fixture(autouse=True)
def mocks():
    with requests_mock.Mocker() as mocks:
        mocks.post(requests_mock.ANY, json={{}})
        yield mocks
{textwrap.dedent(before)}
def test_room(mocks):
{textwrap.indent(textwrap.dedent(body), "    ")}
"""
    return example({"rooms": textwrap.dedent(ROOMS) + textwrap.dedent(app), "test_rooms": test})


THREE_CALLS = "rooms.prepare()\nrooms.change(False)\nrooms.change(True)"


def test_each_call_is_explored_and_its_problem_replays(example):
    project = project_of(example, THREE_CALLS)
    ran = project.run(*AUDIT).came_to(1, passed=1).audited(problems=1, sites=4, unexplored=0)
    replay = printed_command(ran, "pytest")
    assert "--saga-action=change:2" in replay
    project.run(*replay).came_to(1, passed=1).says("[ignored-failure]")
    project.run(*replay, "--saga-action=change:3").came_to(4, passed=1).prints_line("change:3", "change:2")


def keeps_its_problem(project):
    created = project.command(*printed_command(project.run(*AUDIT), "sagaproof"))
    kept = list(project.path.glob("test_rooms_saga_*.py"))
    assert len(kept) == 1, created.output + created.errors
    project.run(kept[0].name, apart=True).came_to(1, failed=1).says("[ignored-failure]")


@pytest.mark.integration
def test_the_problem_of_a_later_call_can_be_kept(example):
    keeps_its_problem(project_of(example, THREE_CALLS))


@pytest.mark.parametrize("number", [0, 2, "'1'"])
def test_a_call_that_the_test_does_not_make_is_an_error(example, number):
    before = f"from sagaproof import explore\n@explore(saga=rooms.prepare, saga_call={number})"
    project_of(example, "rooms.prepare()", before=before).run().reports_error(f"saga_call={number}")


def test_each_request_of_a_test_client_is_an_action(example):
    app = """
        import flask

        def create_app():
            app = flask.Flask(__name__)
            app.post("/rooms/<int:stage>")(lambda stage: change(stage > 1))
            return app
    """
    body = 'client = rooms.create_app().test_client()\nclient.post("/rooms/1")\nclient.post("/rooms/2")'
    project = project_of(example, body, app)
    ran = project.run(*AUDIT).audited(problems=1, sites=2, unexplored=0)
    project.run(*printed_command(ran, "pytest")).came_to(1, passed=1)


def test_the_tasks_of_one_call_are_one_action(example):
    app = """
        async def name():
            send("/names").raise_for_status()

        async def size():
            send("/sizes").raise_for_status()

        async def both():
            await asyncio.gather(name(), size())
    """
    ran = project_of(example, "asyncio.run(rooms.both())", app).run(*AUDIT)
    ran.audited(sites=2, unexplored=0).says(" both: if ")


def test_an_action_whose_write_is_rejected_is_explored(example):
    app = """
        def book():
            if send("/bookings").status_code == 409:
                send("/waiting")
            return "noted"
    """
    body = 'mocks.post("https://rooms.test/bookings", status_code=409)\nrooms.book()'
    ran = project_of(example, body, app).run(*AUDIT).came_to(1, passed=1)
    ran.audited(sites=2, unexplored=0).says('send("/waiting")')


def test_every_site_gets_one_fault_before_any_gets_a_second(example):
    app = """
        def send(path):
            response = requests.post(f"https://rooms.test{path}", timeout=5)
            if not response.ok:
                FAILED.append(path)
            return response

        FAILED = []
    """
    before = """
        @pytest.fixture(scope="session", autouse=True)
        def log():
            yield
            print("first faults:", sorted(rooms.FAILED[:4]))
    """
    ran = project_of(example, THREE_CALLS, app, before).run(*AUDIT, "-s")
    ran.says("first faults: ['/closures', '/drafts', '/names', '/sizes']")


def test_each_site_that_is_not_explored_is_counted_with_its_reason(example):
    app = """
        def listener():
            return lambda: requests.post("https://rooms.test/events", timeout=5)

        def look_up():
            send("/graphql", query="{ rooms }")
            send("/search")
    """
    before = """
        @pytest.fixture(autouse=True)
        def room(mocks):
            rooms.prepare()
            yield
            rooms.change(True)
    """
    body = "rooms.change(False)\nrooms.listener()()\nrooms.look_up()"
    ran = project_of(example, body, app, before).run(*AUDIT).audited(sites=1, unexplored=5)
    ran.prints_line("3 ", "fixtures").prints_line("1 ", "reads").prints_line("1 ", "repeated")
    ran.prints_line("assumed: 1 read")


@pytest.mark.parametrize(
    ("statement", "fault"),
    [
        ("with suppress(requests.ConnectionError): send('/a').raise_for_status()", "refused"),
        ("with suppress(ValueError): assert 'error' not in send('/a').json()", "503-html"),
        ("(send('/a') if (one := send('/a')).status_code == 500 else one).raise_for_status()", "500-applied"),
    ],
)
def test_a_mistake_that_only_one_form_of_failure_shows(example, statement, fault):
    app = f"from contextlib import suppress\ndef run():\n    {statement}\n    return 'done'"
    project_of(example, "rooms.run()", app).run(*AUDIT).came_to(1, passed=1).says(f".1={fault}")


def test_the_subtests_of_repeated_runs_are_not_reported(example):
    before = """
        import unittest

        class TestRooms(unittest.TestCase):
            def test_each(self):
                with self.subTest("one"):
                    rooms.prepare()
    """
    project = project_of(example, "pass", before=before)
    plain, ran = project.run("-q"), project.run(*AUDIT).audited(sites=2)
    assert (ran.result.ret, ran.result.parseoutcomes()) == (0, plain.result.parseoutcomes())


# Random test data ---------------------------------------------------------------------------------------

GUESTS = """
    def check_in(name, wishes):
        send(f"/guests/{name}/stays", **wishes)
        return "checked in"
"""
RANDOM_GUESTS = {
    "random": "import random\nname, flip = random.choice(['ada', 'bob']), lambda: random.random() < 0.5",
    "faker": "import faker\nfake = faker.Faker()\nname, flip = fake.first_name().lower(), fake.boolean",
    "unseeded": "import secrets\nname, flip = ''.join(secrets.choice('abcdefgh') for _ in range(12)), bool",
}
CHECK_IN = "\nrooms.check_in(name, {wish: flip() for wish in 'abcdefghijklmnop'})"


@pytest.mark.parametrize("source", RANDOM_GUESTS)
def test_random_data_stops_neither_the_audit_nor_its_replay(example, source):
    project = project_of(example, RANDOM_GUESTS[source] + CHECK_IN, GUESTS)
    ran = project.run(*AUDIT).came_to(1, passed=1).audited(problems=1, sites=1)
    project.run(*printed_command(ran, "pytest")).came_to(1, passed=1).says("[ignored-failure]")


@pytest.mark.integration
@pytest.mark.parametrize("source", ["faker", "unseeded"])
def test_a_problem_with_random_data_can_be_kept(example, source):
    keeps_its_problem(project_of(example, RANDOM_GUESTS[source] + CHECK_IN, GUESTS))


def test_a_test_that_needs_new_data_in_each_run_gets_it(example):
    body = """
        code = FAKE.sha1()
        assert code not in TAKEN
        TAKEN.add(code)
        rooms.check_in("ada", {"code": code})
    """
    project = project_of(example, body, GUESTS, "import faker\nFAKE, TAKEN = faker.Faker(), set()")
    project.run(*AUDIT).came_to(1, passed=1).audited(problems=1, sites=1)


def test_an_action_without_a_verdict_keeps_its_rows_and_its_baseline(example):
    project = project_of(
        example, "rooms.prepare()\nrooms.change(True)", "def prepare():\n    send('/a')\n    send('/b')"
    )
    known = project.run(*AUDIT, "--saga-write-baseline=known.toml").text("known.toml")
    known = known.replace('reason = ""', 'reason = "accepted"')
    conftest = """
        import pytest
        from sagaproof._audit.rounds import Rounds

        def pytest_configure(config):
            patch = pytest.MonkeyPatch()
            patch.setattr(Rounds, "_second_round", lambda *_: None)  # as if the time had run out
            config.add_cleanup(patch.undo)
    """
    project = example({"known.toml": known, "conftest": conftest})
    ran = project.run(
        *AUDIT, "--saga-baseline=known.toml", "--saga-write-baseline=known.toml", "--saga-report=out"
    )
    ran.came_to(5, passed=1).audited(sites=0, unexplored=3, leftovers=2).prints_line("3 ", "no verdict")
    assert "rooms.post_b.1=422" in ran.text("out/report.html")
    assert ran.text("known.toml").count('accepted"') == known.count('accepted"') == 2
