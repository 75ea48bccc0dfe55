"""What `state=` returns decides whether a step was undone, whatever the requests suggest."""

import asyncio
import json
import logging

import httpx
import pytest
import respx
from tests.campaigns import attempt, explored, fixes_of, gaps, problems, text_of
from tests.messages import assert_message

from sagaproof import explore, observed, write
from sagaproof._model.event import StateChanged

LOG = logging.getLogger(__name__)
START = {"m-1": 900, "m-2": 0}


class Refused(Exception): ...


class InDoubt(Exception): ...


ERRORS = {
    "status": lambda status: Refused() if status < 500 else InDoubt(),
    "timeout": InDoubt,
    "connection": Refused,
}


class Club:
    def __init__(self):
        self.points = dict(START)

    def spend(self, member, points):
        self.points[member] -= points

    def award(self, member, points):
        self.points[member] += points

    def reset(self, member):
        self.points[member] = START[member]

    def post_gift(self, member): ...

    def balance(self, member):
        return self.points[member]


class ClubClient:
    """The same service behind a stateful respx mock."""

    def __init__(self, club, router):
        for name in ("spend", "award", "reset", "post_gift"):
            router.post(f"https://club.test/{name}").mock(side_effect=self._handler(getattr(club, name)))

    @staticmethod
    def _handler(method):
        def handle(request):
            method(**json.loads(request.content))
            return httpx.Response(200, json={})

        return handle

    def _post(self, name, **body):
        try:
            status = httpx.post(f"https://club.test/{name}", json=body, verify=False).status_code
        except httpx.ConnectError as error:
            raise Refused from error
        except httpx.HTTPError as error:
            raise InDoubt from error
        if status >= 400:
            raise ERRORS["status"](status)

    def spend(self, member, points):
        self._post("spend", member=member, points=points)

    def award(self, member, points):
        self._post("award", member=member, points=points)

    def reset(self, member):
        self._post("reset", member=member)

    def post_gift(self, member):
        self._post("post_gift", member=member)


def service(kind):
    """Declare the club. A reset takes points back, but is not declared as the undo of anything."""
    prefix = "POST /" if kind == "respx" else ""
    writes = [
        write(f"{prefix}spend", undo=f"{prefix}award"),
        write(f"{prefix}post_gift", effect="irreversible"),
        write(f"{prefix}reset", effect="convergent"),
    ]
    if kind == "respx":
        return observed("https://club.test", name="club", writes=writes)
    return observed(Club, name="club", errors=ERRORS, writes=writes)


def club_test(saga, kind="object", *, shows=True, **options):
    current = {}
    if shows:
        options.setdefault("state", lambda: current["club"].points)

    @explore(saga=saga, systems=[service(kind)], **options)
    def test():
        club = current["club"] = Club()
        if kind == "object":
            saga(club)
            return
        with respx.mock(assert_all_called=False) as router:
            saga(ClubClient(club, router))

    return test


def redeeming(undo, *, logs=True):
    def redeem(club):
        club.spend("m-1", 300)
        try:
            club.post_gift("m-2")
        except Refused:
            try:
                undo(club)
            except Refused, InDoubt:
                if logs:
                    LOG.exception("could not give m-1 the points back")
            raise

    return redeem


def in_full(club):
    club.award("m-1", 300)


def in_parts(club):
    club.award("m-1", 100)
    club.award("m-1", 200)


def too_little(club):
    club.award("m-1", 3)


def too_much(club):
    club.award("m-1", 400)


def twice(club):
    club.award("m-1", 300)
    club.award("m-1", 300)


def to_another_member(club):
    club.award("m-2", 300)


KINDS = pytest.mark.parametrize("kind", ["object", "respx"])
REFUSED_GIFT = {"object": "club.post_gift.1=422", "respx": "club.post_post_gift.1=422"}


def claims(campaign):
    return [finding.says for finding in campaign.findings]


@KINDS
@pytest.mark.parametrize("undo", [in_full, in_parts])
def test_a_correct_undo_passes(kind, undo):
    campaign = explored(club_test(redeeming(undo), kind))

    assert problems(campaign) == set()
    assert "failed-compensation" in {warning.kind for warning in campaign.warnings}
    assert campaign.unverified_steps == frozenset()


@KINDS
@pytest.mark.parametrize(
    ("undo", "problem", "text"),
    [
        (too_little, "incomplete-compensation", 'state["m-1"] is 603, not 900'),
        (too_much, "double-compensation", 'state["m-1"] is 1000, not 900'),
        (twice, "double-compensation", 'state["m-1"] is 1200, not 900'),
        (to_another_member, "ineffective-compensation", '600, not 900; state["m-2"] is 300, not 0'),
    ],
)
def test_a_wrong_undo_is_named_with_its_values(kind, undo, problem, text):
    campaign = explored(club_test(redeeming(undo), kind))

    assert problems(campaign) == {problem}
    assert any(text in claim for claim in claims(campaign)), claims(campaign)


def test_the_report_shows_each_change_below_its_call():
    campaign = attempt(club_test(redeeming(too_little)), REFUSED_GIFT["object"])

    assert_message(
        "\n".join(line for line in text_of(campaign).splitlines() if "state[" in line),
        'state["m-1"] is 603, not 900',
        'state["m-1"]: 900 -> 600',
        'state["m-1"]: 600 -> 603',
    )


def test_the_failure_table_lists_a_step_that_still_shows():
    campaign = explored(club_test(redeeming(too_little)))

    [row] = [row for _, row in campaign.rows if str(row.plan) == REFUSED_GIFT["object"]]
    assert (row.state, row.stays, row.undone) == ("left", ("club.spend",), ())


def test_a_failed_undo_is_a_problem_only_if_it_is_silent():
    campaign = explored(club_test(redeeming(in_parts, logs=False)))

    assert problems(campaign) == {"silent-compensation-failure"}


def test_undoing_a_refused_step_is_a_problem():
    def redeem(club):
        try:
            club.spend("m-1", 300)
        except Refused:
            club.award("m-1", 300)
            raise

    campaign = explored(club_test(redeem))

    assert problems(campaign) == {"wrong-compensation-target"}
    assert_message(campaign.findings[0].says, 'state["m-1"] is 1200, not 900')
    assert_message(fixes_of(campaign)[0], "club.award")


@KINDS
def test_a_step_of_which_nothing_shows_needs_no_undo(kind):
    saga = redeeming(lambda club: club.reset("m-1"))
    plan = REFUSED_GIFT[kind]

    assert problems(explored(club_test(saga, kind), plan)) == set()
    assert problems(explored(club_test(saga, kind, shows=False), plan)) == {"missing-compensation"}


def test_a_missing_undo_is_named_with_its_values():
    campaign = explored(club_test(redeeming(lambda _: None)))

    assert problems(campaign) == {"missing-compensation"}
    assert all('state["m-1"] is 600, not 900' in claim for claim in claims(campaign))


def test_a_step_that_the_state_does_not_show_is_judged_by_its_requests():
    test = club_test(redeeming(lambda _: None), state=lambda: {"constant": 1})
    campaign = explored(test)

    assert problems(campaign) == {"missing-compensation"}
    assert "unchanged state" in gaps(campaign)


def two_purchases(second_refund):
    def redeem(club):
        undos = []
        try:
            club.spend("m-1", 300)
            undos.append(300)
            club.spend("m-1", 50)
            undos.append(second_refund)
            club.post_gift("m-2")
        except Refused:
            for points in reversed(undos):
                try:
                    club.award("m-1", points)
                except Refused, InDoubt:
                    LOG.exception("could not give m-1 %d points back", points)
            raise

    return redeem


@pytest.mark.parametrize(
    ("second_refund", "expected"), [(50, set()), (5, {"incomplete-compensation"})], ids=["right", "short"]
)
def test_a_reported_share_of_a_counter_excuses_no_other(second_refund, expected):
    campaign = explored(club_test(two_purchases(second_refund)), "club.post_gift.1=422,club.award.2=422")

    assert problems(campaign) == expected
    assert all('state["m-1"] is 555, not 600' in claim for claim in claims(campaign))


@pytest.mark.parametrize("fault", ["late", "late-end"])
@pytest.mark.parametrize(("undo", "balance"), [(in_full, 900), (too_little, 603)])
def test_a_late_call_is_read_when_it_arrives(fault, undo, balance):
    def redeem(club):
        try:
            club.spend("m-1", 300)
        except InDoubt:
            undo(club)
            raise

    campaign = explored(club_test(redeem), f"club.spend.1={fault}")

    changes = list(campaign.replayed.of(StateChanged))
    assert [change.call for change in changes] == ([0, 1] if fault == "late" else [1, 0])
    assert changes[-1].shifts[0].after == balance
    assert bool(campaign.findings) == (balance != 900)


def test_a_change_outside_the_calls_has_to_be_taken_back_too():
    def redeem(club):
        club.points["m-2"] += 1
        club.spend("m-1", 300)

    campaign = explored(club_test(redeem))

    assert problems(campaign) == {"missing-compensation"}
    assert_message(campaign.findings[0].says, 'state["m-2"] is 1, not 0')
    assert_message(fixes_of(campaign)[0])


@pytest.mark.parametrize("shows", [True, False])
@pytest.mark.parametrize(("undo", "expected"), [(too_little, set()), (too_much, {"double-compensation"})])
def test_a_best_effort_step_may_stay_but_is_not_overpaid(undo, expected, shows):
    test = club_test(redeeming(undo), shows=shows, best_effort=["club.spend"])
    assert problems(explored(test)) == expected


@pytest.mark.sampled(1)
@pytest.mark.parametrize(("level", "added"), [("standard", set()), ("strict", {"double-compensation"})])
def test_a_higher_level_loses_nothing_and_sees_an_undo_that_arrives_twice(level, added):
    with_state, without = (
        problems(attempt(club_test(redeeming(in_full), level=level, shows=shows))) for shows in (True, False)
    )

    assert with_state == without | added


def test_an_undo_that_is_retried_after_a_timeout_pays_twice():
    def retrying(club):
        try:
            club.award("m-1", 300)
        except InDoubt:
            club.award("m-1", 300)

    campaign = explored(club_test(redeeming(retrying)), "club.post_gift.1=422,club.award.1=lost")

    assert problems(campaign) == {"double-compensation"}
    assert_message(fixes_of(campaign)[0], "club.award", "idempotency key")


def test_a_transfer_is_judged_by_its_balances():
    current = {}
    writes = [
        write("spend", undo="award"),
        write("award", undo="spend"),
        write("post_gift", effect="irreversible"),
    ]

    def test_with(rolls_back):
        def transfer(club):
            club.spend("m-1", 300)
            club.award("m-2", 300)
            try:
                club.post_gift("m-2")
            except Refused:
                if rolls_back:
                    club.spend("m-2", 300)
                    club.award("m-1", 300)
                raise

        club = observed(Club, name="club", errors=ERRORS, writes=writes)

        @explore(saga=transfer, systems=[club], state=lambda: current["club"].points)
        def test():
            current["club"] = Club()
            transfer(current["club"])

        return test

    assert problems(explored(test_with(rolls_back=True), REFUSED_GIFT["object"])) == set()
    assert problems(explored(test_with(rolls_back=False), REFUSED_GIFT["object"])) != set()


def test_the_function_may_call_the_service_without_being_intercepted():
    current = {}
    saga = redeeming(too_little)
    writes = [write("spend", undo="award"), write("post_gift", effect="irreversible")]
    club = observed(Club, name="club", errors=ERRORS, writes=writes, reads=["balance"])

    @explore(saga=saga, systems=[club], state=lambda: {"m-1": current["club"].balance("m-1")})
    def test():
        current["club"] = Club()
        saga(current["club"])

    campaign = attempt(test)

    assert problems(campaign) == {"incomplete-compensation"}
    assert [call.operation.name for call in campaign.baseline.calls] == ["spend", "post_gift"]


@pytest.mark.parametrize(("name", "options"), [("api_key", {}), ("pin", {"redact": ["pin"]})])
def test_a_report_hides_the_values_of_a_credential(name, options):
    current = {}

    def redeem(club):
        current["club"] = club
        redeeming(too_little)(club)

    def state():
        return {name: f"x{current['club'].points['m-1'] if current else 900}"}

    text = text_of(attempt(club_test(redeem, state=state, **options), REFUSED_GIFT["object"]))

    assert f'state["{name}"]' in text
    assert not any(value in text for value in ("x900", "x600", "x603"))


class AsyncClub:
    def __init__(self):
        self.points = dict(START)

    async def spend(self, member, points):
        await asyncio.sleep(0.1)
        self.points[member] -= points

    async def award(self, member, points):
        await asyncio.sleep(0.1)
        self.points[member] += points

    async def post_gift(self, member): ...


@pytest.mark.parametrize(("refund", "expected"), [(20, set()), (2, {"incomplete-compensation"})])
def test_concurrent_calls_have_their_own_shares(refund, expected):
    current = {}
    writes = [write("spend", undo="award"), write("post_gift", effect="irreversible")]

    async def redeem(club):
        await asyncio.gather(club.spend("m-1", 300), club.spend("m-2", 20))
        try:
            await club.post_gift("m-2")
        except Refused:
            await asyncio.gather(club.award("m-2", refund), club.award("m-1", 300))
            raise

    club = observed(AsyncClub, name="club", errors=ERRORS, writes=writes)

    @explore(saga=redeem, systems=[club], state=lambda: current["club"].points)
    async def test():
        current["club"] = AsyncClub()
        await redeem(current["club"])

    campaign = explored(test, REFUSED_GIFT["object"])

    assert problems(campaign) == expected
    assert all(claim.endswith('state["m-2"] is -18, not 0') for claim in claims(campaign))


def test_amounts_that_only_differ_by_rounding_are_equal():
    def redeem(club):
        club.points["m-1"] = 0.3
        club.spend("m-1", 0.1)
        club.spend("m-1", 0.7)
        try:
            club.post_gift("m-2")
        except Refused:
            club.award("m-1", 0.7)
            club.award("m-1", 0.1)
            club.points["m-1"] += 899.7
            raise

    assert problems(explored(club_test(redeem), REFUSED_GIFT["object"])) == set()
