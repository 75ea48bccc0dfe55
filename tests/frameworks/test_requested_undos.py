"""A deletion or update that the model asks for is a step of its task, also when a fault hits it."""

import httpx
import pytest
from tests.campaigns import explored, problems
from tests.frameworks.test_models import server
from tests.rest.support import URL, send

from sagaproof import Answer, Script, ToolCall, agents, explore, observed, rest, write
from sagaproof.machine import IfFailed

ADD = ToolCall("add", {"title": "draft"}, "c1")
REMOVE = ToolCall("remove", {"pin": Answer("c1", "id")}, "c2")
REMOVE_OLD = ToolCall("remove", {"pin": "pin_900"}, "c3")
ADD_OTHER = ToolCall("add", {"title": "final"}, "c4")


def board():  # noqa: C901  # a list of tools
    pins, deleted = [], set()

    def respond(request):
        if request.method == "POST":
            pins.append({"id": f"pin_{len(pins) + 1}", "slug": f"slug_{len(pins) + 1}"})
            return httpx.Response(200, json=pins[-1])
        if request.method == "PUT":
            return httpx.Response(200, json={"id": request.url.path.rpartition("/")[2]})
        status = 404 if request.url.path in deleted else 200
        deleted.add(request.url.path)
        return httpx.Response(status, json={})

    client = httpx.Client(base_url="https://board.test", transport=httpx.MockTransport(respond))

    async def add_now(title: str) -> dict:
        return add(title)

    async def remove_now(pin: str) -> dict:
        return remove(pin)

    def add(title: str) -> dict:
        return client.post("/pins", json={"title": title}).raise_for_status().json()

    def remove(pin: str) -> dict:
        return client.delete(f"/pins/{pin}").raise_for_status().json()

    def remove_quietly(pin: str) -> dict:
        client.delete(f"/pins/{pin}")
        return {}

    def replace(pin: str) -> dict:
        remove(pin)
        return add("replacement")

    def archive(wall: str) -> dict:
        return client.put(f"/walls/{wall}").raise_for_status().json()

    def listing() -> dict:
        return {"pins": list(pins)}

    return server([add, remove, remove_quietly, replace, listing, add_now, remove_now, archive])


def campaign_of(*calls, plan=None, give_up_after=None, ref="id", level="basic", **options):
    writes = [
        write("POST /pins", undo="DELETE /pins/{id}", ref=ref),
        write("PUT /walls/{id}", idempotent=True),
    ]
    service = observed("https://board.test", writes=writes)
    script = Script("task", calls, give_up_after=give_up_after, is_cut=False)

    @explore(agent=agents.mcp(board), systems=[service], scripts=[script], level=level, faults=1, **options)
    def test():
        pass

    return explored(test, plan)


@pytest.mark.parametrize("fault", ["503", "lost"])
def test_a_deletion_that_the_model_retries_begins_no_rollback(fault):
    retried = REMOVE._replace(if_failed=(REMOVE._replace(call_id="again", if_failed=IfFailed.GO_ON),))
    campaign = campaign_of(ADD, retried, ADD_OTHER, plan=f"board.delete_pins.1={fault}", give_up_after=3)
    assert campaign.replayed.undo_calls == []
    assert problems(campaign) == set()


@pytest.mark.parametrize(
    "plan", ["board.delete_pins.1=503", "board.delete_pins.1=lost", "agent.mcp_result.2=result-lost"]
)
def test_the_model_may_continue_after_a_deletion_that_reports_its_failure(plan):
    tolerated = REMOVE._replace(if_failed=IfFailed.GO_ON)
    assert problems(campaign_of(ADD, tolerated, plan=plan)) == set()


@pytest.mark.parametrize(
    ("tool", "plan"), [("remove_quietly", "board.delete_pins.1=503"), ("replace", "board.post_pins.2=503")]
)
def test_a_tool_that_hides_the_failure_or_stops_halfway_has_a_problem(tool, plan):
    call = REMOVE._replace(tool=tool, if_failed=IfFailed.GO_ON)
    assert len(problems(campaign_of(ADD, call, plan=plan))) == 1


@pytest.mark.parametrize(("level", "expected"), [("basic", set()), ("standard", {"repeated-tool-call"})])
@pytest.mark.parametrize("calls", [(ADD,), (ADD, REMOVE)], ids=len)
def test_a_duplicate_has_the_same_verdict_if_the_model_deletes_the_copy_it_knows(calls, level, expected):
    assert problems(campaign_of(*calls, plan="agent.mcp_result.1=result-lost", level=level)) == expected


@pytest.mark.sampled(1)
@pytest.mark.parametrize("options", [{}, {"workers": 2}], ids=str)
@pytest.mark.parametrize(("ref", "count"), [("id", 0), ("slug", 1)])
def test_an_unknown_object_is_a_warning_only_if_the_undo_never_matches(ref, count, options):
    campaign = campaign_of(ADD, REMOVE_OLD, REMOVE, ref=ref, **options)
    assert sum("ref=" in note for note in campaign.notes) == count


def test_the_failure_of_a_parallel_tool_makes_no_compensation_of_a_deletion():
    failing = ToolCall("add_now", {"title": "beside"}, "c5", IfFailed.GO_ON)
    turn = (failing, REMOVE._replace(tool="remove_now"))
    campaign = campaign_of(ADD, turn, ADD_OTHER, plan="board.post_pins.2=503", give_up_after=3)
    assert [call.ok for call in campaign.replayed.calls] == [True, False, True, True]
    assert problems(campaign) == set()


RETRIED = ADD_OTHER._replace(if_failed=(ADD_OTHER._replace(call_id="again"),))


@pytest.mark.parametrize("step", ["c1", 3])
def test_the_run_for_comparison_deletes_its_own_object_if_a_retry_has_shifted_the_ids(step):
    remove = ToolCall("remove", {"pin": Answer(step, "id")}, "c2")
    calls = (RETRIED, ADD, ToolCall("add", {"title": "last"}, "c6"), remove)
    campaign = campaign_of(*calls, plan="board.post_pins.1=lost")
    assert [effect.args["title"] for effect in campaign.replayed.twin.standing] == ["final", "last"]
    assert problems(campaign) == {"repeated-tool-call"}


def test_a_result_that_only_the_fault_produces_is_passed_on_as_it_is():
    remove_second = ToolCall("remove", {"pin": Answer("list", "pins.1.id")}, "c2")
    careful = ADD._replace(
        if_failed=(ADD._replace(call_id="again"), ToolCall("listing", {}, "list"), remove_second)
    )
    campaign = campaign_of(careful, plan="board.post_pins.1=lost")
    assert campaign.replayed.twin.script.calls[-1].args == {"pin": "pin_2"}
    assert problems(campaign) == set()


@pytest.mark.parametrize("title", ["unrelated", "wall_7", "for wall_7"])
def test_a_late_update_of_an_older_object_does_not_change_the_requests_that_name_it(title):
    calls = (
        ToolCall("add", {"title": title}, "c1"),
        ToolCall("archive", {"wall": "wall_7"}, "c2", IfFailed.GO_ON),
    )
    campaign = campaign_of(*calls, plan="board.put_walls.1=late", level="standard")
    assert not campaign.errors
    assert problems(campaign) == set()  # the tool has told the model that the outcome is unknown


@pytest.mark.parametrize("later", [(), (ADD_OTHER,)], ids=len)
def test_a_deletion_that_is_applied_after_its_tool_has_returned_is_still_wanted(later):
    tolerated = REMOVE._replace(if_failed=IfFailed.GO_ON)
    campaign = campaign_of(ADD, tolerated, *later, plan="board.delete_pins.1=late", level="standard")
    assert problems(campaign) == set()


def cancelling(plan, *, cleans_up_wrongly=False):
    def cancel(booking: str) -> dict:
        return send("POST", f"/bookings/{booking}/cancel")

    def book() -> dict:
        booking = send("POST", "/bookings", name="Kim")
        try:
            return send("POST", "/emails", to="kim@acme.test")
        except httpx.HTTPError:
            cancel("102" if cleans_up_wrongly else booking["id"])
            raise

    calls = (ToolCall("cancel", {"booking": "101"}, "c1", IfFailed.GO_ON), ToolCall("book", {}, "c2"))

    @explore(agent=agents.mcp(server([cancel, book])), systems=[rest(URL)], scripts=[Script("task", calls)])
    def test():
        pass

    return {finding.check for finding in explored(test, plan).findings}


@pytest.mark.parametrize("fault", ["late", "late-end", "lost"])
def test_a_requested_cancellation_of_an_older_object_is_a_step(fault):
    assert "own-effects-only" not in cancelling(f"shop.cancel_booking.1={fault}")


def test_the_clean_up_of_a_tool_is_still_a_compensation():
    plan = "shop.cancel_booking.1=422,shop.create_email.1=422"
    assert "own-effects-only" in cancelling(plan, cleans_up_wrongly=True)
    assert "own-effects-only" not in cancelling(plan)
