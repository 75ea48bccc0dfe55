"""An error proves something only about its own request, and not about the others of its tool."""

import asyncio
import inspect
import subprocess
import sys
from contextlib import suppress

import httpx
import pytest
from pydantic_ai import ModelRetry
from tests.saga.tools.test_client_errors import (
    HTTP,
    ROWS,
    SDKS,
    isolated,  # noqa: F401 - a fixture
    serving,
)

from sagaproof.saga import ABSENT, AsyncRuntime, Found, NotApplied, Retry, Runtime, Tool, Verdict
from sagaproof.saga._tools.traffic import Watch, classify_write

pytestmark = pytest.mark.filterwarnings("ignore:.*(BasicAuth|'auth').* is deprecated:DeprecationWarning")


def make(call):
    if inspect.iscoroutine(result := call()):
        asyncio.run(result)


def verdict_of(*calls):
    """Make the calls in one attempt, which the error of the last one ends."""
    with pytest.raises(Exception) as caught, Watch():  # noqa: PT011, PT012
        for call in calls[:-1]:
            with suppress(Exception):
                make(call)
        make(calls[-1])
    return classify_write(caught.value)


@pytest.mark.parametrize(
    ("client", "script", "verdict"), [row for row in ROWS if row[2] is not Verdict.AMBIGUOUS]
)
def test_the_refusal_of_an_only_request_stays_one(client, script, verdict):
    with serving(client, script) as (call, _):
        assert verdict_of(call) is verdict


@pytest.mark.parametrize("client", [*HTTP.split(), *SDKS.split()])
@pytest.mark.parametrize(
    ("first", "verdict"),
    [("200", Verdict.AMBIGUOUS), ("reset", Verdict.AMBIGUOUS), ("400", Verdict.DEFINITE)],
)
def test_a_refusal_after_another_write(client, first, verdict):
    with serving(client, first) as (earlier, _), serving("httpx", "422") as (refused, _):
        assert verdict_of(earlier, refused) is verdict


@pytest.mark.parametrize("client", ["smtplib", "aiosmtplib"])
def test_a_refusal_after_a_mail(client):
    with serving(client, "END=250") as (mail, _), serving("httpx", "422") as (refused, _):
        assert verdict_of(mail, refused) is Verdict.AMBIGUOUS


class Shop:
    """Answers each request with the next status, and later ones with 200."""

    def __init__(self, *statuses):
        self.statuses, self.seen = list(statuses), []
        self.http = httpx.Client(transport=httpx.MockTransport(self.respond), base_url="https://shop.test")

    def respond(self, request):
        self.seen.append(request.method)
        return httpx.Response(self.statuses.pop(0) if self.statuses else 200, json={"id": 1})

    def requests(self, methods):
        for method in methods.split():
            self.http.request(method, "/").raise_for_status()


def start(world, call, undo=lambda _: None, **options):
    tool = Tool(call, name="bill", effect="compensable", undo=undo, retry=Retry(wait_s=0), **options)
    return Runtime([tool], journal=world, desk=world).start("s")


@pytest.mark.parametrize(
    ("methods", "statuses", "outcome", "seen"),
    [
        ("POST GET", [201, 429], "unknown", "POST GET"),
        ("POST GET", [201, 404], "unknown", "POST GET"),
        ("POST PUT", [201, 429], "unknown", "POST PUT"),
        ("POST PUT", [201, 422], "unknown", "POST PUT"),
        ("GET POST", [404], "unknown", "GET"),  # it may have written elsewhere
        ("GET POST", [200, 422], "failed, not applied", "GET POST"),
        ("GET POST", [200, 429], "ok", "GET POST GET POST"),
    ],
)
def test_a_write_without_a_key_is_repeated_only_if_it_was_not_applied(
    world, methods, statuses, outcome, seen
):
    shop = Shop(*statuses)
    result = start(world, lambda: shop.requests(methods)).call("bill")
    assert (result.outcome, " ".join(shop.seen)) == (outcome, seen)


def test_with_a_key_it_is_repeated(world):
    shop = Shop(201, 404)
    assert start(world, lambda *, key: shop.requests("POST GET")).call("bill").ok  # noqa: ARG005


def test_a_refund_without_a_key_is_not_repeated_after_its_read_fails(world):
    shop = Shop(201, 429)
    saga = start(world, lambda: None, lambda _: shop.requests("POST GET"))
    saga.call("bill")
    assert (saga.give_up().status, shop.seen) == ("escalated", ["POST", "GET"])


@pytest.mark.parametrize(("first", "status"), [(429, "escalated"), (503, "compensated")])
def test_not_found_means_undone_only_if_an_earlier_undo_may_have_arrived(world, first, status):
    shop = Shop(first, 404)
    saga = start(world, lambda: None, lambda _: shop.requests("DELETE"), undo_repeatable=True)
    saga.call("bill")
    assert saga.give_up().status == status


@pytest.mark.parametrize(
    ("methods", "last", "end", "status"),
    [
        ("POST GET", 404, "finish", "completed"),
        ("POST PUT", 504, "finish", "completed"),
        ("POST PUT", 422, "finish", "escalated"),
        ("POST PUT", 422, "give_up", "compensated"),
    ],
)
@pytest.mark.parametrize("lags", [False, True])
def test_a_lookup_finds_only_a_part_if_a_later_write_was_refused(world, methods, last, end, status, lags):
    shop, found = Shop(201, last), [ABSENT] * lags + [Found({"id": 1})] * 2
    saga = start(world, lambda: shop.requests(methods), lookup=lambda _: found.pop(0), ref="id")
    saga.call("bill")
    assert getattr(saga, end)().status == status


@pytest.mark.parametrize(
    ("instead", "outcome"), [(NotApplied, "failed, not applied"), (ModelRetry, "unknown")]
)
def test_only_not_applied_speaks_for_the_whole_call(world, instead, outcome):
    def bill():
        try:
            Shop(200, 422).requests("POST PUT")
        except httpx.HTTPError as error:
            raise instead("no") from error

    saga = start(world, bill)
    with suppress(ModelRetry):
        saga.call("bill", {}, "first")
    assert saga.call("bill", {}, "first").outcome == outcome


def test_the_writes_of_an_inner_saga_count(world):
    shop = Shop(201, 422)

    def bill():
        inner = Tool(lambda: shop.requests("POST"), name="note", effect="convergent")
        Runtime([inner], journal=world).start("inner").call("note")
        shop.requests("POST")

    assert start(world, bill).call("bill").outcome == "unknown"


@pytest.mark.asyncio
async def test_a_request_that_is_still_under_way_counts_for_its_own_call_only(world):
    is_over = asyncio.Event()

    async def respond(request):
        if request.url.path == "/slow":
            await is_over.wait()
        return httpx.Response(422)

    async def send(paths: list[str]):
        async def post(path):
            (await http.post(path)).raise_for_status()

        await asyncio.gather(*map(post, paths))

    http = httpx.AsyncClient(transport=httpx.MockTransport(respond), base_url="https://shop.test")
    tool = Tool(send, effect="compensable", undo=lambda _: None)
    saga = await AsyncRuntime([tool], journal=world, desk=world).astart("s")
    results = [await saga.call("send", {"paths": paths}) for paths in (["/slow", "/quick"], ["/quick"])]
    is_over.set()
    await asyncio.sleep(0)
    assert [result.outcome for result in results] == ["unknown", "failed, not applied"]


PROGRAM = """
import sys
from sagaproof.saga import Runtime, SqliteJournal, tool

{prelude}

@tool(effect="irreversible")
def bill(statuses: list[int]):
    import httpx

    http = httpx.Client(transport=httpx.MockTransport(lambda _: httpx.Response(statuses.pop(0))))
    while True:
        http.post("https://shop.test").raise_for_status()

assert "httpx" not in sys.modules
with SqliteJournal(":memory:") as journal:
    print(Runtime([bill], journal=journal).start("s").call("bill", dict(statuses={statuses})).outcome)
"""
ALL_TAKEN = "for number in range(6): sys.monitoring.use_tool_id(number, 'other')"


@pytest.mark.parametrize(
    ("prelude", "statuses", "outcome"),
    [("", [201, 422], "unknown"), ("", [422], "failed, not applied"), (ALL_TAKEN, [201, 422], "unknown")],
)
def test_a_client_that_the_first_call_imports(prelude, statuses, outcome):
    program = PROGRAM.format(prelude=prelude, statuses=statuses)
    assert subprocess.check_output([sys.executable, "-c", program], text=True, timeout=100).strip() == outcome
