"""The column "safe to repeat" agrees with a simulation that calls each tool once and twice on a dict.

A tool is a way to choose an object and something to do to it. It runs on the dict and on a REST fake.
"""

import datetime as dt
import itertools
import sqlite3
import uuid
from contextlib import closing, suppress

import httpx
import pytest
from tests.campaigns import explored, fixes_of, problems, text_of
from tests.frameworks.test_models import CREDIT, credit, server
from tests.frameworks.test_tool_table import report_of, result_of, server_of
from tests.rest.support import URL, send

from sagaproof import Script, ToolCall, agents, database, explore, observed, rest, write
from sagaproof._report.build.scenario import build_scenario
from sagaproof._search.expected_findings import Outcome
from sagaproof.machine import IfFailed

pytestmark = pytest.mark.integration

NAME = "Megan Chang"  # that of the first object of any collection
MADE_ANEW = ("id", "seen", "token")


@pytest.fixture(autouse=True)
def _only_the_table(monkeypatch):
    monkeypatch.setattr("sagaproof._machine.runner._Search._fill", lambda *_: None)


class Remote:
    def __init__(self, collection):
        self.path = f"/{collection}"

    def find(self, **fields):
        return send("GET", f"{self.path}?{httpx.QueryParams(fields)}")["data"]

    def get(self, id_):
        return send("GET", f"{self.path}/{id_}")

    def update(self, id_, **fields):
        send("PATCH", f"{self.path}/{id_}", **fields)

    def delete(self, id_):
        send("DELETE", f"{self.path}/{id_}")

    def create(self, key=None, **fields):
        headers = {"Idempotency-Key": key + self.path} if key else {}
        return httpx.post(URL + self.path, json=fields, headers=headers).raise_for_status().json()


class Simulated:
    def __init__(self, names):
        ids = map(str, itertools.count(101))
        self.rows = {
            id_: {"id": id_, "name": name, "status": "active"} for name, id_ in zip(names, ids, strict=False)
        }
        self.ids, self.keys = ids, {}

    def find(self, **fields):
        return [dict(row) for row in self.rows.values() if fields.items() <= row.items()]

    def get(self, id_):
        return dict(self.rows[id_])

    def update(self, id_, **fields):
        self.rows[id_].update(fields)

    def delete(self, id_):
        del self.rows[id_]

    def create(self, key=None, **fields):
        if key is None or key not in self.keys:
            id_ = next(self.ids)
            self.keys[key] = self.rows[id_] = {"status": "active", **fields, "id": id_}
        return dict(self.keys[key])

    def state(self):
        rows = (
            {name: row[name] for name in sorted(row) if name not in MADE_ANEW} for row in self.rows.values()
        )
        return sorted(map(repr, rows))


def later(date):
    return (dt.date.fromisoformat(date) + dt.timedelta(days=7)).isoformat()


def replace(store, row):
    store.delete(row["id"])
    store.create(name=row["name"], plan="gold")


CHOICES = {
    "by_id": lambda store: [store.get("101")],
    "first_named": lambda store: store.find(name=NAME)[:1],
    "first_active": lambda store: store.find(status="active")[:1],
    "found_or_new": lambda store: store.find(name="Kim")[:1] or [store.create(name="Kim")],
    "keyed_new": lambda store: [store.get(store.create(key="order-7", name="Kim")["id"])],
}
ACTIONS = {
    "set": lambda store, row: store.update(row["id"], plan="gold"),
    "stamp": lambda store, row: store.update(
        row["id"], plan="gold", seen=dt.datetime.now(dt.UTC).isoformat()
    ),
    "rotate": lambda store, row: store.update(row["id"], token=str(uuid.uuid4())),
    "tag": lambda store, row: store.update(row["id"], tags=sorted({*row.get("tags", ()), "vip"})),
    "append": lambda store, row: store.update(row["id"], hours=[*row.get("hours", ()), 2]),
    "extend_text": lambda store, row: store.update(row["id"], notes=row.get("notes", "") + "\n[2h] call"),
    "count": lambda store, row: store.update(row["id"], stock=row.get("stock", 10) - 1),
    "toggle": lambda store, row: store.update(row["id"], starred=not row.get("starred")),
    "postpone": lambda store, row: store.update(row["id"], due=later(row.get("due", "2026-02-02"))),
    "close": lambda store, row: store.update(row["id"], status="closed"),
    "delete": lambda store, row: store.delete(row["id"]),
    "replace": replace,
    "copy": lambda store, row: store.create(name="Copy", number=len(store.find()), of=row["name"]),
}
# A tool that deletes what it has just created has no effect to judge.
FAMILY = [
    (choice, action)
    for choice, action in itertools.product(CHOICES, ACTIONS)
    if not (choice.endswith("new") and action == "delete")
]


def work(store, choice, action):
    for row in CHOICES[choice](store):
        ACTIONS[action](store, row)


def is_safe(choice, action, names):
    store = Simulated(names)
    work(store, choice, action)
    once = store.state()
    with suppress(KeyError):  # the object is gone
        work(store, choice, action)
    return store.state() == once


def tool_for(choice, action):
    def tool() -> str:
        work(Remote(f"{action.replace('_', '')}items"), choice, action)
        return "done"

    tool.__name__ = action
    return tool


def answers_for(choice):
    tools = [tool_for(choice, action) for one, action in FAMILY if one == choice]
    # The table comes first, so the rest of the search needs no budget.
    (scenario,) = report_of(server_of(*tools), options={"level": "basic"}).scenarios
    return {tool.name: tool.is_safe_to_repeat for tool in scenario.tools}


@pytest.mark.sampled(1)
@pytest.mark.parametrize("choice", CHOICES)
def test_the_table_agrees_with_the_simulation(choice):
    answers, wrong = answers_for(choice), {}
    for action in (action for one, action in FAMILY if one == choice):
        if not is_safe(choice, action, [NAME, "Ada", "Bo"]):  # as in the fake
            allowed = {False}
        elif not is_safe(choice, action, [NAME, NAME, "Bo"]):
            allowed = {None}
        else:
            # A new token differs in a way that nothing explains, and a replacement can stop halfway.
            allowed = {True, None} if action in {"rotate", "replace"} else {True}
        if (answer := answers[action]) not in allowed:
            wrong[action] = answer
    assert wrong == {}


def retried(tool, plan, **options):
    call = ToolCall(tool.__name__, {}, "c1")
    script = Script(
        "task", (call._replace(if_failed=(call._replace(call_id="c2", if_failed=IfFailed.GIVE_UP),)),)
    )

    @explore(agent=server_of(tool), systems=[rest(URL)], scripts=[script], **options)
    def test():
        pass

    return explored(test, plan)


@pytest.mark.parametrize("choice", ["by_id", "first_active"])
@pytest.mark.parametrize("action", [action for action in ACTIONS if action != "replace"])
def test_a_retry_after_a_lost_response_is_a_problem_if_the_simulation_differs(choice, action):
    verb = {"delete": "delete", "copy": "create"}.get(action, "update")
    campaign = retried(tool_for(choice, action), f"shop.{verb}_{action.replace('_', '')}item.1=lost")
    expected = set() if is_safe(choice, action, [NAME, "Ada", "Bo"]) else {"repeated-tool-call"}
    assert problems(campaign) == expected


def test_the_problem_names_the_change_and_a_fix_that_needs_no_key():
    campaign = retried(tool_for("first_active", "delete"), "shop.delete_deleteitem.1=lost")
    assert "also removed shop.objects[deleteitem/102]" in " ".join(text_of(campaign).split())
    assert "take the id of its object" in fixes_of(campaign)[0]


def test_a_changed_copy_from_the_network_is_no_retry_of_the_tool():
    @explore(agent=server_of(credit), scripts=[Script("task", (CREDIT,))], level="strict")
    def test(world):
        world.billing.add_customer("cus_7")

    campaign = explored(test, "billing.issue_credit.1=duplicate-changed")
    assert problems(campaign) == {"duplicate-write"}
    assert "idempotency key" in fixes_of(campaign)[0]


def test_a_tool_that_starts_again_by_itself_writes_twice():
    def book_hours() -> str:
        try:
            work(Remote("sheets"), "by_id", "append")
        except httpx.TransportError:
            work(Remote("sheets"), "by_id", "append")
        return "done"

    scenario = result_of(server_of(book_hours))
    assert scenario.tools[0].writes_twice
    assert "duplicate-write" in {problem.id for problem in scenario.problems}


def test_a_note_about_the_failed_attempt_is_no_second_write():
    def upgrade() -> str:
        accounts = Remote("accounts")
        accounts.get("101")
        try:
            accounts.update("101", plan="gold")
        except httpx.HTTPError:
            accounts.update("101", last_error="not upgraded")
            raise
        return "done"

    (tool,) = result_of(server_of(upgrade)).tools
    assert (tool.writes_twice, tool.is_safe_to_repeat) == (False, True)


def test_a_retry_that_skips_the_rest_of_the_work_is_not_called_safe():
    def invite() -> str:
        if not Remote("members").find(name="Kim"):
            Remote("members").create(name="Kim")
            Remote("teams").update("101", lead="Kim")
        return "done"

    assert result_of(server_of(invite)).tools[0].is_safe_to_repeat is None


def test_an_optional_argument_can_make_a_tool_unsafe():
    def update_ticket(note: str = "") -> str:
        work(Remote("tickets"), "by_id", "extend_text" if note else "set")
        return "done"

    scenario = result_of(server_of(update_ticket))
    assert scenario.tools[0].is_safe_to_repeat is False
    assert [problem.id for problem in scenario.problems] == ["repeated-tool-call"]


def in_an_envelope() -> str:
    hours = send("GET", "/sheets/101").get("hours", [])
    return send("PATCH", "/sheets/101", changes={"hours": [*hours, 2]})["id"]


def from_another_address() -> str:
    stock = send("GET", "/levels/101").get("stock", 10)
    return send("PATCH", "/products/101", stock=stock - 1)["id"]


def with_a_comment() -> str:
    return send("PUT", "/tickets/101", comment={"body": "Done"})["id"]


def to_a_list() -> str:
    return send("PATCH", "/blocks/101/children", children=[{"type": "divider"}])["id"]


def with_a_whole_list() -> str:
    return send("PUT", "/blocks/101/children", children=[{"type": "divider"}])["id"]


def after_a_look_up() -> str:
    return send("PATCH", "/tickets/101", owner=send("GET", "/users/101")["email"])["id"]


@pytest.mark.sampled(2)
@pytest.mark.parametrize(
    ("tool", "expected"),
    [
        (in_an_envelope, None),
        (from_another_address, None),
        (with_a_comment, None),
        (to_a_list, None),
        (with_a_whole_list, True),
        (after_a_look_up, True),
    ],
)
def test_an_update_that_the_fake_may_misread_is_left_open(tool, expected):
    (scenario,) = report_of(server_of(tool), options={"level": "basic"}).scenarios
    assert scenario.tools[0].is_safe_to_repeat is expected


@pytest.mark.parametrize(("update", "expected"), [(with_a_comment, None), (after_a_look_up, False)])
def test_the_retry_of_a_client_may_write_such_an_update_twice(update, expected):
    def answer() -> str:
        try:
            return update()
        except httpx.TransportError:
            return update()

    (scenario,) = report_of(server_of(answer), options={"level": "basic"}).scenarios
    assert scenario.tools[0].writes_twice is expected


def test_a_creation_with_the_current_time_is_an_ordinary_duplicate():
    def meet() -> str:
        return send("POST", "/meetings", start=dt.datetime.now(dt.UTC).isoformat())["id"]

    campaign = retried(meet, "shop.create_meeting.1=lost")
    assert problems(campaign) == {"repeated-tool-call"}
    assert "remember the result" in fixes_of(campaign)[0]


def test_a_later_timestamp_is_no_duplicate_after_a_failed_read_back():
    def set_topic(topic: str) -> str:
        send("PATCH", "/meetings/101", topic=topic, seen=dt.datetime.now(dt.UTC).isoformat())
        return send("GET", "/meetings/101")["topic"]

    scenario = result_of(server_of(set_topic))
    assert (scenario.problems, scenario.tools[0].is_safe_to_repeat) == ((), True)


def test_a_date_that_is_postponed_again_is_a_duplicate():
    def postpone() -> str:
        start = dt.datetime.fromisoformat(send("GET", "/meetings/101").get("start", "2026-02-02T10:00:00"))
        send("PATCH", "/meetings/101", start=(start + dt.timedelta(days=1)).isoformat())
        return send("GET", "/meetings/101")["start"]

    scenario = result_of(server_of(postpone))
    assert [problem.id for problem in scenario.problems] == ["repeated-tool-call"]
    assert scenario.tools[0].is_safe_to_repeat is False


@pytest.mark.parametrize("texts", [("late", "done"), ("done", "late")])
def test_the_arguments_of_each_scripted_call_are_tried(texts):
    def note(text: str) -> str:
        work(Remote("tickets"), "by_id", "append" if text == "late" else "set")
        return "done"

    calls = tuple(ToolCall("note", {"text": text}, text) for text in texts)
    scenario = result_of(server_of(note), scripts=[Script("task", calls)])
    assert [problem.id for problem in scenario.problems] == ["repeated-tool-call"]
    assert scenario.tools[0].is_safe_to_repeat is False


def test_an_action_of_unknown_meaning_is_left_open():
    def finalize() -> str:
        return send("POST", "/invoices/101/finalize")["id"]

    assert result_of(server_of(finalize)).tools[0].is_safe_to_repeat is None


@pytest.mark.parametrize(
    ("action", "keeps_state", "expected"),
    [("append", True, False), ("append", False, None)],
)
def test_a_mock_may_not_show_the_first_call_to_the_second(action, keeps_state, expected):
    def build():
        row = {"id": "101", "hours": [], "plan": "free"}

        def respond(request):
            if request.method == "PATCH" and keeps_state:
                row.update(httpx.Response(200, content=request.content).json())
            return httpx.Response(200, json=row)

        client = httpx.Client(base_url="https://sheets.test", transport=httpx.MockTransport(respond))

        class Mocked:
            def update(self, id_, **fields):
                client.patch(f"/sheets/{id_}", json=fields).raise_for_status()

        def change() -> str:
            ACTIONS[action](Mocked(), client.get("/sheets/101").raise_for_status().json())
            return "done"

        return server([change])

    service = observed("https://sheets.test", writes=[write("PATCH /sheets/{id}", undo="PATCH /sheets/{id}")])
    assert result_of(agents.mcp(build), systems=[service]).tools[0].is_safe_to_repeat is expected


def test_an_accepted_unknown_outcome_still_covers_the_retry_that_hits_another_object():
    tool = tool_for("first_active", "close")
    campaign = retried(tool, "shop.update_closeitem.1=lost", accept={"unknown-outcome": "known"})
    assert [problem.known for problem in build_scenario(Outcome(campaign)).problems] == ["known"]


@pytest.mark.parametrize(
    ("statement", "expected"),
    [
        ("UPDATE stock SET amount = amount - 1 WHERE id = 1", False),
        ("UPDATE stock SET amount = 3 WHERE id = 1", True),
        ("DELETE FROM stock WHERE id = (SELECT min(id) FROM stock)", False),
        ("DELETE FROM stock WHERE id = (SELECT min(id) FROM stock WHERE amount = 5)", None),
    ],
)
def test_rows_of_a_database_count_like_objects(statement, expected, tmp_path):
    path = tmp_path / "shop.db"
    with closing(sqlite3.connect(path)) as connection, connection:
        connection.execute("CREATE TABLE stock (id INTEGER PRIMARY KEY, amount INTEGER)")
        connection.execute("INSERT INTO stock VALUES (1, 5), (2, 7)")

    def change() -> str:
        with closing(sqlite3.connect(path)) as connection, connection:
            connection.execute(statement)
        return "done"

    options = {"level": "basic"}
    (scenario,) = report_of(server_of(change), systems=[database(path)], options=options).scenarios
    assert [tool.is_safe_to_repeat for tool in scenario.tools] == [expected]
