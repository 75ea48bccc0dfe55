"""What a machine has learned reaches all its runs and tests, is shown, and changes no verdict."""

import json
import sys
from types import ModuleType

import httpx
import pytest
from tests.messages import assert_any_message, assert_message, raises_message
from tests.rest.learning import discovered, machine_of, result_of
from tests.rest.support import HTTP, URL, send

from sagaproof import AgentMachine, Script, ToolCall, rest
from sagaproof._machine.learning.rest_fakes import RestFakes
from sagaproof._machine.run_script import Found
from sagaproof._model.event import ToolReturned
from sagaproof._model.plan import Plan
from sagaproof._search.parallel.executor import Run
from sagaproof.errors import UsageError
from sagaproof.machine import recorded

CREATE = Script("create", (ToolCall("create_ticket", {"subject": "Help"}, "c1"),))
SOURCE_LINE = r"at \S+\.py:\d+"


def create_ticket(subject: str):
    queue = send("GET", "/queues")[0]["id"]
    try:
        ticket = send("POST", "/tickets", subject=subject, queue=queue)
    except httpx.TimeoutException:
        ticket = send("POST", "/tickets", subject=subject, queue=queue)
    return ticket["permalink"]


def create_note(text: str):
    return send("POST", "/notes", text=text)["author"]


def problems_of(result):
    return {finding["problem"] for finding in result.as_json()["findings"]}


def notes_of(result):
    return [notice.text for notice in result.session.trials.runner.env.notices()]


def test_problem_behind_a_learned_response_is_found_and_the_guess_is_named():
    result = result_of(machine_of(create_ticket))
    assert "duplicate-write" in problems_of(result)
    assert_any_message(notes_of(result), "GET /queues", "POST /tickets", "respond=")


def test_machine_learns_the_same_each_time():
    assert discovered(create_ticket, create_note) == discovered(create_ticket, create_note)


def test_kept_test_fails_with_its_own_lessons(monkeypatch):
    module = ModuleType("learning_agent")
    module.Machine = machine_of(create_ticket, create_note, __module__=module.__name__)
    monkeypatch.setitem(sys.modules, module.__name__, module)
    (kept,) = result_of(module.Machine).tests_to_keep()
    assert_message(kept["program"], "learned=learned", "permalink")
    assert "/notes" not in kept["program"]

    monkeypatch.setattr(module.Machine, "_discover", lambda _trials: None)
    namespace = {}
    exec(kept["program"], namespace)
    with pytest.raises(Found, match="duplicate-write"):
        namespace["test_duplicate_write"]()


@pytest.mark.parametrize("learned", [None, {"shop": [("GET /queues", "content", (), "list")]}])
def test_replay_learns_what_it_is_not_given(learned):
    with pytest.raises(Found, match="duplicate-write"):
        machine_of(create_ticket).replay(CREATE, "shop.create_ticket.1=lost", learned=learned)


@pytest.mark.parametrize("learned", [{"shop": [("GET /queues", "sort")]}, {"shop": [()]}, ["shop"]])
def test_replay_rejects_other_lessons(learned):
    with raises_message(UsageError, "learned="):
        machine_of(create_ticket).replay(CREATE, learned=learned)


def test_credential_in_a_route_is_in_no_lesson():
    token = "bot4711:Zx81kQw7Lm2Pd93Rt5Vb6Nc4Hs0Yf"

    def send_message(text: str):
        return send("POST", f"/{token}/messages", text=text)["permalink"]

    working, lessons = discovered(send_message)
    assert "send_message" in working
    assert token.partition(":")[2] not in repr(lessons)


@pytest.mark.sampled(1)
@pytest.mark.parametrize("workers", [{"workers": 2}, {"executor": "concurrent.futures:ThreadPoolExecutor"}])
def test_workers_have_the_lessons(workers, monkeypatch, request):
    monkeypatch.syspath_prepend(request.config.rootpath)  # an executor's workers import the agent
    monkeypatch.setattr("sagaproof._machine.systematic_runs._FORK_RUNS_MIN", 1)
    monkeypatch.setattr("sagaproof._machine.systematic_runs._EXECUTOR_RUNS_MIN", 1)

    def create_ticket(subject: str):
        return send("POST", "/tickets", subject=subject)["permalink"]

    machine = machine_of(create_ticket, options={"level": "basic", **workers})
    with machine._new_session() as session:
        runs = [Run(CREATE, Plan.parse("shop.create_ticket.1=slow"))]
        made = list(session.runs._in_workers(runs))
        assert made, session.trials.runner.env.notices()
    (history,) = made
    assert [event.outcome for event in history.of(ToolReturned)] == ["ok"]


def test_failure_under_a_fault_teaches_nothing():
    def create_ticket(subject: str):
        body = HTTP.post("/tickets", json={"subject": subject}).json()  # whatever the status
        return {"created": True, "link": body.get("permalink") if "error" in body else body["permalink"]}

    result = result_of(machine_of(create_ticket))
    assert problems_of(result) & {"agent-misinformed", "ignored-failure", "false-success"}
    assert discovered(create_ticket)[1] == RestFakes(result.session.trials.runner.world.state).lessons["shop"]


def test_response_that_the_user_has_shaped_is_left_alone():
    def respond(request, body):
        return {"id": body["id"]} if request.path == "/notes" else None

    working, lessons = discovered(create_ticket, create_note, systems=[rest(URL, respond=respond)])
    assert list(working) == ["create_ticket"]
    assert "POST /notes" not in {lesson.route for lesson in lessons}


def test_documented_response_is_left_alone(tmp_path):
    schema = {"type": "object", "properties": {"id": {"type": "string"}}}
    responses = {"201": {"description": "", "content": {"application/json": {"schema": schema}}}}
    paths = {"/notes": {"post": {"responses": responses}}}
    document = tmp_path / "shop.json"
    document.write_text(
        json.dumps({"openapi": "3.0.0", "info": {"title": "", "version": "1"}, "paths": paths})
    )
    working, lessons = discovered(create_ticket, create_note, systems=[rest(URL, openapi=document)])
    assert list(working) == ["create_ticket"]
    assert "POST /notes" not in {lesson.route for lesson in lessons}


def test_tool_that_still_fails_shows_its_own_exception():
    def delete_note(note_id: str):
        author = send("GET", f"/notes/{note_id}")["author"]
        return len(author, note_id)

    def create_draft(text: str):
        return send("POST", "/drafts", text=text)["id"] + 1 / 0

    def create_tag(text: str):
        return send("POST", "/tags", text=text)["id"]

    gaps = result_of(machine_of(delete_note, create_draft, create_tag)).as_json()["unchecked"]
    assert_message(gaps["the tool delete_note"], "TypeError: len() takes exactly one", varying=SOURCE_LINE)
    assert_message(gaps["the tool create_draft"], "ZeroDivisionError", varying=SOURCE_LINE)


def prioritizing(*, restores):
    class Dispatcher:
        def __init__(self):
            self.before = []

        def call(self, _tool, _args, _call_id):
            ticket = send("GET", "/tickets/101")
            self.before.append({"priority": ticket["priority"], "phase": ticket["phase"]["name"]})
            return send("PATCH", "/tickets/101", priority="high")["id"]

        def give_up(self):
            while self.before:
                priority = self.before.pop()["priority"]
                send("PATCH", "/tickets/101", priority=priority if restores else "low")
            return "compensated"

        def finish(self):
            return "completed"

    options = {"level": "basic", "faults": 0}
    body = {"agent": Dispatcher, "systems": [rest(URL)], "tools": {"update_ticket": {}}, "options": options}
    return type("Machine", (AgentMachine,), {**body, "call_after_end": None})


@pytest.mark.parametrize("restores", [True, False])
def test_undo_that_restores_a_learned_field_is_judged_by_its_value(restores):
    result = result_of(prioritizing(restores=restores))
    assert result.session.tables.effects
    assert bool(problems_of(result)) != restores


def test_response_to_an_undo_is_learned():
    class Dispatcher:
        def __init__(self):
            self.created = []

        def call(self, _tool, _args, _call_id):
            self.created.append(send("POST", "/tickets", subject="Help")["id"])

        def give_up(self):
            while self.created:
                if HTTP.delete(f"/tickets/{self.created.pop()}").status_code != 204:
                    raise RuntimeError("the ticket is still there")
            return "compensated"

        def finish(self):
            return "completed"

    options = {"level": "basic", "faults": 0}
    body = {"agent": Dispatcher, "systems": [rest(URL)], "tools": {"create_ticket": {}}, "options": options}
    result = result_of(
        type("Machine", (AgentMachine,), {**body, "repeat_call": None, "call_after_end": None})
    )
    assert not problems_of(result)
    assert_any_message(notes_of(result), "DELETE /tickets/{id}")
    result.machine.replay(Script("undone", (ToolCall("create_ticket", {}, "c1"),), give_up_after=1))


def test_later_call_of_a_recorded_run_is_learned():
    def open_case(subject: str):
        return {"case": f"CASE-{send('POST', '/cases', subject=subject)['id']}"}

    def close_case(case: str):
        return send("PATCH", f"/cases/{case.split('-')[1]}", phase="closed")["closed_by"]

    calls = [
        {"tool": "open_case", "args": {"subject": "Help"}, "call_id": "c1"},
        {"tool": "close_case", "args": {"case": {"$answer": "c1", "field": "case"}}, "call_id": "c2"},
    ]
    _, lessons = discovered(open_case, close_case, scripts=[recorded(calls)])
    assert [(lesson.route, lesson.path) for lesson in lessons] == [("PATCH /cases/{id}", ("closed_by",))]


def test_measuring_coverage_changes_no_lesson():
    options = {"level": "basic", "coverage": True}
    assert discovered(create_ticket, options=options) == discovered(create_ticket)
