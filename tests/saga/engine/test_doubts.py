"""A write that got no response may be applied after a later one. No ending and no pivot relies on a guess."""

import pytest
from tests.messages import assert_message

from sagaproof.saga import ABSENT, Call, Decision, Found, NotApplied, Retry, Runtime, Tool
from sagaproof.saga._engine import compensation, shared_fields
from sagaproof.saga._engine.ports import SyncPort


class Profile:
    """One field that several tools set. Each entry of `faults` applies to the next write or undo."""

    def __init__(self):
        self.tier, self.mailed = "original", []
        self.responses, self.fenced, self.late, self.faults = {}, set(), [], []

    def send(self, tier, key=None):
        def work():
            if key in self.fenced:
                return None
            if key is None or key not in self.responses:
                self.responses[key] = {"change": f"c{len(self.responses)}", "was": self.tier}
                self.tier = tier
            return self.responses[key]

        fault = self.faults.pop(0) if self.faults else None
        if fault == "rejected":
            raise NotApplied
        if fault == "late":
            self.late.append(work)
        response = work() if fault in {None, "response lost"} else None
        if fault:
            raise TimeoutError
        return response

    def arrive(self):
        while self.late:
            self.late.pop(0)()

    def promote(self, to: str, *, key: str):
        return self.send(to, key)

    def demote(self, level: str, *, key: str):
        return self.send(level, key)

    def without_key(self, to: str):
        return self.send(to)

    def restore(self, step, *, key):
        self.send(step.before or step.answer["was"], key)

    def restore_without_key(self, step):
        self.send(step.answer["was"])

    def restore_by_key(self, step):
        self.fenced.add(step.key)
        if step.key in self.responses:
            self.tier = self.responses[step.key]["was"]

    def lookup(self, step):
        return Found(self.responses[step.key]) if step.key in self.responses else ABSENT

    def still_stands(self, step):
        return self.tier in step.args.values()


@pytest.fixture
def profile():
    return Profile()


@pytest.fixture
def start(profile, world):
    def run(first="compensable", second="compensable", *, attempts=1, undo=profile.restore, **options):
        def declare(call, effect):
            undos = (
                {"undo": lambda step, *, key: undo(step, key=key)}
                if undo == profile.restore
                else {"undo": undo}
            )
            hooks = options | (undos if effect in {"reversible", "compensable"} else {})
            return Tool(call, effect=effect, retry=Retry(attempts, wait_s=0), ref="change", **hooks)

        tools = [declare(profile.promote, first), declare(profile.demote, second)]
        tools.append(declare(profile.without_key, "convergent"))
        tools.append(Tool(lambda: profile.mailed.append(profile.tier), name="mail", effect="irreversible"))
        tools.append(world.tool("charge", 4, undo=world.undo_by_ref))
        run.runtime = Runtime(tools, journal=world, desk=world)
        return run.runtime.start("s")

    return run


def a_then_b(saga, profile, fault):
    profile.faults = [fault]
    assert saga.call("promote", {"to": "A"}, "a").outcome == "unknown"
    assert saga.call("demote", {"level": "B"}, "b").ok


def repeat_a(saga):
    assert saga.call("promote", {"to": "A"}, "again").ok


EFFECTS = ["convergent", "reversible", "compensable"]


@pytest.mark.parametrize("first", EFFECTS)
@pytest.mark.parametrize("second", EFFECTS)
def test_a_call_that_arrives_after_a_later_one_stops_the_pivot_and_the_ending(start, profile, first, second):
    saga = start(first, second, lookup=profile.lookup)
    a_then_b(saga, profile, "late")
    profile.arrive()
    assert (saga.call("mail").outcome, profile.mailed) == ("failed, not applied", [])
    assert (saga.finish().status, profile.tier) == ("escalated", "A")


def test_the_refusal_and_the_case_name_the_calls(start, profile, world):
    saga = start(lookup=profile.lookup)
    a_then_b(saga, profile, "late")
    saga.call("charge", {"what": "fee"}, "c")
    profile.arrive()
    refusal, case = saga.call("mail").error, saga.finish().case
    assert_message("\n".join([refusal, case.cause, case.todo[-1]]), "demote (b)", "after a")
    [note] = [record.body for record in world.read("s") if record.kind == "note"]
    assert note["why"] == "overwritten: demote (b), charge (c)"


@pytest.mark.parametrize(
    ("fault", "end", "tier"), [("response lost", "finish", "B"), ("request lost", "give_up", "B")]
)
def test_a_repeat_after_a_call_of_another_tool_is_escalated(start, profile, fault, end, tier):
    saga = start()
    a_then_b(saga, profile, fault)
    repeat_a(saga)
    assert (getattr(saga, end)().status, profile.tier) == ("escalated", tier)


@pytest.mark.parametrize(
    ("fault", "end", "status", "tier"),
    [
        ("request lost", "finish", "completed", "A"),
        ("response lost", "finish", "escalated", "B"),
        ("response lost", "give_up", "compensated", "original"),
        ("request lost", "give_up", "escalated", "B"),
    ],
)
def test_still_stands_settles_a_doubt_only_if_the_state_is_right(start, profile, fault, end, status, tier):
    saga = start(still_stands=profile.still_stands)
    a_then_b(saga, profile, fault)
    repeat_a(saga)
    assert (getattr(saga, end)().status, profile.tier) == (status, tier)


def test_the_case_has_the_error_of_a_check_that_could_not_settle_a_doubt(start, profile):
    def still_stands(_step):
        raise ConnectionError("profiles are down")

    saga = start(still_stands=still_stands)
    a_then_b(saga, profile, "request lost")
    repeat_a(saga)
    assert "profiles are down" in saga.finish().case.text()


def test_a_lookup_that_shows_the_order_lets_the_pivot_pass(start, profile):
    saga = start("reversible", "compensable", lookup=profile.lookup)
    a_then_b(saga, profile, "request lost")
    repeat_a(saga)
    assert (saga.call("mail").ok, saga.finish().status, profile.mailed) == (True, "completed", ["A"])


def test_a_call_that_a_crash_left_open_can_be_overtaken(start, profile, crash, monkeypatch):
    def die(tier, key):
        profile.late.append(lambda: profile.send(tier, key))
        raise crash

    saga = start(lookup=profile.lookup)
    with monkeypatch.context() as patch, pytest.raises(crash):  # noqa: PT012
        patch.setattr(profile, "send", die)
        saga.call("promote", {"to": "A"}, "a")
    saga = start.runtime.resume("s")
    assert saga.call("demote", {"level": "B"}, "b").ok
    profile.arrive()
    assert (saga.finish().status, profile.tier) == ("escalated", "A")


@pytest.mark.parametrize(
    ("arrives", "status", "tier"), [(True, "escalated", "B"), (False, "compensated", "original")]
)
def test_an_undo_by_key_needs_the_order_too(start, profile, arrives, status, tier):
    saga = start(undo=profile.restore_by_key, undo_by_key=True, lookup=profile.lookup)
    a_then_b(saga, profile, "late")
    if arrives:
        profile.arrive()
    ending = saga.give_up()
    profile.arrive()
    assert (ending.status, profile.tier) == (status, tier)


def test_a_call_that_was_undone_by_its_key_cannot_overtake_another(start, profile):
    saga = start(undo=profile.restore_by_key, undo_by_key=True, lookup=profile.lookup)
    profile.faults = ["late", "late"]
    saga.call("promote", {"to": "A"})
    saga.call("demote", {"level": "B"})
    ending = saga.give_up()
    profile.arrive()
    assert (ending.status, profile.tier) == ("compensated", "original")


def test_an_undo_by_key_from_a_before_value_needs_no_order(start, profile):
    def undo(step):
        profile.tier = step.before

    looked_up = []
    saga = start(
        undo=undo,
        undo_by_key=True,
        before=lambda _: profile.tier,
        lookup=lambda step: looked_up.append(step) or ABSENT,
    )
    a_then_b(saga, profile, "response lost")
    assert (saga.give_up().status, profile.tier, len(looked_up)) == ("compensated", "original", 1)


@pytest.mark.parametrize(
    ("then", "status"),
    [
        (("demote", {"level": "B"}), "escalated"),
        (("without_key", {"to": "B"}), "escalated"),
        (("without_key", {"to": "A"}), "completed"),
        (("charge", {"what": "fee"}), "completed"),
    ],
    ids=str,
)
def test_the_lost_request_of_a_call_without_a_key_outlives_its_retry(start, profile, then, status):
    saga = start(attempts=2)
    profile.faults = ["late"]
    assert saga.call("without_key", {"to": "A"}).ok
    assert saga.call(*then).ok
    assert saga.finish().status == status


@pytest.mark.parametrize("second", ["A", "B"])
@pytest.mark.parametrize(
    ("undo", "status", "tier"),
    [("restore_without_key", "escalated", "A"), ("restore", "compensated", "original")],
)
def test_the_lost_request_of_an_undo_without_a_key_outlives_its_retry(
    start, profile, second, undo, status, tier
):
    saga = start("reversible", "reversible", undo=getattr(profile, undo))
    saga.call("promote", {"to": "A"})
    saga.call("demote", {"level": second})
    profile.faults = ["late"]
    ending = saga.give_up()
    profile.arrive()
    assert (ending.status, profile.tier) == (status, tier)


@pytest.mark.parametrize("effect", ["reversible", "compensable"])
def test_an_undo_that_is_retried_after_that_of_an_earlier_step_is_escalated_again(start, profile, effect):
    saga = start(effect, effect)
    saga.call("promote", {"to": "A"}, "a")
    saga.call("demote", {"level": "B"}, "b")
    profile.faults = ["rejected"]
    saga.give_up()
    ending = start.runtime.decide("s", Decision.retry(), by="anna").ending
    assert (ending.status, ending.case.number, profile.tier) == ("escalated", 2, "A")
    assert_message(ending.case.todo[-1], "a: ", "with b")


def test_a_decision_settles_a_doubt_that_its_case_has_listed(start, profile):
    saga = start()
    profile.faults = ["request lost"]
    saga.call("promote", {"to": "A"}, "a")
    saga.call("charge", {"what": "fee"}, "b")
    assert saga.finish().case.todo[-1].startswith("b: check")
    assert start.runtime.decide("s", Decision.go_on(), by="anna").ending.status == "completed"


def test_calls_that_were_made_at_once_are_independent(start, profile):
    saga = start()
    profile.faults = ["response lost"]
    saga.call_all([Call("promote", {"to": "A"}), Call("charge", {"what": "fee"})])
    repeat_a(saga)
    assert (saga.call("mail").ok, saga.finish().status) == (True, "completed")


@pytest.mark.parametrize(
    ("effect", "faults", "status"),
    [
        ("compensable", ["response lost"], "compensated"),
        ("reversible", ["late", "response lost"], "escalated"),
    ],
)
def test_an_undo_that_is_seen_to_have_worked_may_have_another_request_under_way(
    start, profile, effect, faults, status
):
    hooks = {"undo": profile.restore_without_key, "still_stands": profile.still_stands}
    saga = start(effect, effect, undo_retry=Retry(2, wait_s=0), **hooks)
    saga.call("promote", {"to": "A"})
    saga.call("demote", {"level": "B"})
    profile.faults = list(faults)
    assert saga.give_up().status == status


def test_an_undo_that_is_seen_to_have_worked_after_a_crash_has_arrived(start, profile, crash):
    def undo(step):
        profile.restore_without_key(step)
        if step.tool == "demote":
            raise crash

    saga = start(undo=undo, still_stands=profile.still_stands)
    saga.call("promote", {"to": "A"})
    saga.call("demote", {"level": "B"})
    with pytest.raises(crash):
        saga.give_up()
    assert (start.runtime.resume("s").give_up().status, profile.tier) == ("compensated", "original")


@pytest.fixture
def replaying(monkeypatch):
    """Behave like a workflow that 0.4.0 began."""
    newer = {compensation.PATCH, shared_fields.ANY_TOOLS}
    monkeypatch.setattr(SyncPort, "patched", lambda _port, change: change not in newer)


@pytest.mark.usefixtures("replaying")
def test_an_older_workflow_doubts_only_a_repeat_at_its_end(start, profile):
    saga = start("reversible", "reversible", before=lambda _: profile.tier)
    a_then_b(saga, profile, "response lost")
    repeat_a(saga)
    assert (saga.call("mail").ok, saga.finish().status) == (True, "escalated")


@pytest.mark.usefixtures("replaying")
@pytest.mark.parametrize(("statuses", "ending"), [([404], "escalated"), ([429, 404], "compensated")])
def test_an_older_workflow_doubts_only_a_first_not_found(start, http, statuses, ending):
    errors = map(http, statuses)

    def undo(_step):
        raise next(errors)

    saga = start(undo=undo)
    saga.call("promote", {"to": "A"})
    assert saga.give_up().status == ending
