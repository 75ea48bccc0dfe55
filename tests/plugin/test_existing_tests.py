"""An existing test under `@explore(saga=...)`: its fixtures, its assertions and its test client."""

import textwrap

import pytest

APP = """
    import httpx

    def send(method, path, body=None):
        response = httpx.request(method, f"https://shop.test{path}", json=body, timeout=5)
        return response.raise_for_status().json()

    def order(sku, fixed):
        hold = send("POST", "/holds", {"sku": sku})["id"]
        try:
            return send("POST", "/parcels", {"hold": hold})["id"]
        except httpx.HTTPError:
            if fixed:
                send("DELETE", f"/holds/{hold}")
            raise

    async def order_async(client, fixed):
        import asyncio

        hold = (await client.post("/holds", json={})).raise_for_status().json()["id"]
        await asyncio.sleep(0.001)
        try:
            (await client.post("/parcels", json={"hold": hold})).raise_for_status()
        except httpx.HTTPError:
            await asyncio.sleep(3600)
            if fixed:
                await client.delete(f"/holds/{hold}")
            raise
"""
CONFTEST = """
    import pytest, respx

    @pytest.fixture
    def mocked():
        with respx.mock(base_url="https://shop.test") as router:
            router.post("/holds").respond(201, json={"id": "h1"})
            router.post("/parcels").respond(201, json={"id": "p1"})
            yield router
"""
HEAD = """
    import pytest
    from app import order, order_async
    from sagaproof import explore, observed, write

    WRITES = [write("POST /holds", undo="DELETE /holds/{id}"), write("POST /parcels", effect="irreversible")]
    shop = observed("https://shop.test", canned=True, writes=WRITES)
    REJECTIONS = {"families": ["rejection"]}
    FEW = {"systems": [shop], **REJECTIONS}
    forms = pytest.mark.parametrize("fixed", [False, True], ids=["buggy", "fixed"])
"""
ASYNCIO = ("-p", "pytest_asyncio.plugin", "-o", "asyncio_default_fixture_loop_scope=function")


@pytest.fixture
def example(example):
    """Give each project the strict verdicts on single transient faults."""
    options = '[tool.sagaproof]\nlevel = "strict"\nfaults = 1\ndurations = ["once"]\n'
    return lambda files: example({"pyproject.toml": options, **files})


@pytest.fixture
def project(example):
    def make(tests, **more):
        return example(
            {
                "app": APP,
                "conftest": CONFTEST,
                "test_it": textwrap.dedent(HEAD) + textwrap.dedent(tests),
                **more,
            }
        )

    return make


def only_the_buggy_form_fails(ran):
    ran.came_to(1, failed=1, passed=1).shows(r"FAILED test_it.py::\S*buggy\S* - \d problems? ")
    return ran.says("[missing-compensation]", "--saga-plan=shop.post_parcels.1=422")


BASIC = """
    @forms
    @explore(saga=order, **FEW)
    def test_order(mocked, fixed):
        assert order("mug", fixed) == "p1"
"""


def test_a_finding_replays_from_its_printed_line(project):
    made = project(BASIC)
    only_the_buggy_form_fails(made.run()).says("app.py:")
    only_the_buggy_form_fails(made.run("--saga-plan=shop.post_parcels.1=422"))


def test_forked_workers_find_the_same(project):
    only_the_buggy_form_fails(project(BASIC).run("--saga-workers=2"))


@pytest.mark.integration
def test_fixtures_are_rebuilt_under_xdist(project):
    only_the_buggy_form_fails(project(BASIC).run("-n", "2", apart=True))


def test_a_folder_of_the_project_that_overrides_tmp_path_is_not_deleted(project, pytester):
    kept = pytester.mkdir("scratch") / "notes.txt"
    kept.write_text("mine", encoding="utf-8")
    ran = project("""
        from pathlib import Path

        @pytest.fixture
        def tmp_path():
            return Path("scratch")

        @explore(saga=order, **FEW)
        def test_order(mocked, tmp_path):
            order("mug", True)
    """).run()
    ran.came_to(0, passed=1)
    assert kept.read_text(encoding="utf-8") == "mine"


def test_function_scoped_fixtures_are_fresh_in_each_run_and_wider_ones_are_shared(project):
    ran = project("""
        import logging, os, uuid
        from collections import Counter

        COUNT = Counter()

        @pytest.fixture(scope="module")
        def wide():
            COUNT["wide"] += 1

        @pytest.fixture
        def shared():
            COUNT["shared"] += 1
            yield
            COUNT["shared closed"] += 1

        @pytest.fixture(autouse=True)
        def sku(tmp_path, monkeypatch, wide, shared):
            assert not list(tmp_path.iterdir()) and "SKU" not in os.environ
            (tmp_path / "file").touch()
            monkeypatch.setenv("SKU", uuid.uuid4().hex)
            COUNT["open"] += 1
            yield os.environ["SKU"]
            COUNT["closed"] += 1

        def saga(sku):
            print("ordering")
            logging.getLogger().warning("ordering")
            order(sku, True)

        class TestOrder:
            @explore(saga=saga, allow_fixtures=["shared"], **FEW)
            def test_order(self, mocked, sku, capsys, caplog):
                assert not hasattr(self, "used")
                self.used = True
                saga(sku)
                assert capsys.readouterr().out == "ordering\\n" and caplog.messages == ["ordering"]

        def test_afterwards(tmp_path_factory):
            # This test has a `sku` and a `shared` of its own.
            assert COUNT["open"] - 1 == COUNT["closed"] > 3
            assert (COUNT["wide"], COUNT["shared"], COUNT["shared closed"]) == (1, 2, 1)
            assert not list(tmp_path_factory.getbasetemp().glob("test_order[0-9]*"))
    """).run()
    ran.came_to(0, passed=2)


def test_without_saga_a_fixture_sets_up_the_world_for_each_run(project):
    project("""
        import httpx, uuid

        @pytest.fixture
        def ticket(world):
            world.crm.add_ticket(name := uuid.uuid4().hex)
            httpx.post(f"https://crm.test/tickets/{name}/notes", json={"text": "set-up"}).raise_for_status()
            return name

        @explore(faults=1, families=["rejection"], systems=["crm"])
        def test_read(world, ticket):
            assert len(world.crm.notes) == 1
            httpx.get(f"https://crm.test/tickets/{ticket}").raise_for_status()
    """).run("-v").came_to(0, passed=1).does_not_say("crm.add_note")


def test_a_fixture_and_the_saga_agree_on_the_time(project):
    project("""
        from datetime import datetime, timedelta

        @pytest.fixture
        def due():
            return datetime.now() - timedelta(hours=1)

        def collect(due):
            if timedelta(0) < datetime.now() - due < timedelta(hours=2):
                return order(due.isoformat(), True)

        @explore(saga=collect, **FEW)
        def test_collect(mocked, due):
            assert collect(due) == "p1"
    """).run().came_to(0, passed=1)


def test_a_unittest_class(project):
    ran = project("""
        import respx, unittest

        class Order(unittest.TestCase):
            def setUp(self):
                self.router = self.enterContext(respx.mock(base_url="https://shop.test"))
                self.router.post("/holds").respond(201, json={"id": "h1"})
                self.router.post("/parcels").respond(201, json={"id": "p1"})

            @explore(saga=order, **FEW)
            def test_buggy(self):
                self.assertEqual(order("mug", False), "p1")

            @explore(saga=order, **FEW)
            def test_fixed(self):
                self.assertEqual(order("mug", True), "p1")
                self.assertEqual(self.router.calls.call_count, 2)
    """).run()
    only_the_buggy_form_fails(ran)


ASYNC_TEST = """
    import asyncio, httpx, {module}

    @pytest.fixture
    def anyio_backend():
        return "asyncio"

    @{module}.fixture
    async def client(httpx_mock):
        httpx_mock.add_response(url="https://shop.test/holds", json={{"id": "h1"}})
        httpx_mock.add_response(url="https://shop.test/parcels")
        async with httpx.AsyncClient(base_url="https://shop.test") as client:
            client.loop = asyncio.get_running_loop()
            yield client

    @forms
    @pytest.mark.{mark}
    @explore(saga=order_async, **FEW)
    async def test_order(client, fixed):
        assert client.loop is asyncio.get_running_loop()
        await order_async(client, fixed)
"""


@pytest.mark.parametrize(
    ("module", "mark", "options"),
    [
        ("pytest_asyncio", "asyncio", ASYNCIO),
        ("pytest", "asyncio", (*ASYNCIO, "-o", "asyncio_mode=auto")),
        ("pytest", "anyio", ("-p", "anyio.pytest_plugin")),
    ],
    ids=["strict", "auto", "anyio"],
)
def test_async_fixtures_with_pytest_httpx(project, module, mark, options):
    made = project(ASYNC_TEST.format(module=module, mark=mark))
    only_the_buggy_form_fails(made.run("-p", "pytest_httpx", *options))


def test_without_saga_an_async_body_runs_on_the_loop_of_its_fixtures(project):
    made = project(
        ASYNC_TEST.format(module="pytest_asyncio", mark="asyncio").replace(
            "saga=order_async", 'faults=1, skip_checks={"no-unwind-past-pivot": "needs other faults"}'
        )
    )
    only_the_buggy_form_fails(made.run("-p", "pytest_httpx", *ASYNCIO))


def test_a_mock_that_responds_once_also_serves_a_duplicate(project):
    made = project(ASYNC_TEST.format(module="pytest_asyncio", mark="asyncio"))
    ran = made.run("-p", "pytest_httpx", *ASYNCIO, "-k", "fixed", "--saga-plan=shop.post_parcels.1=duplicate")
    ran.came_to(0, passed=1, deselected=1)


def test_a_fixture_gives_the_address_or_the_object(project):
    ran = project("""
        import aiohttp.test_utils, aiohttp.web, httpx, pytest_asyncio

        @pytest_asyncio.fixture
        async def server():
            async def respond(request):
                return aiohttp.web.json_response({"id": "h1"})

            app = aiohttp.web.Application()
            app.router.add_route("*", "/{path:.*}", respond)
            async with aiohttp.test_utils.TestServer(app) as server:
                server.base = str(server.make_url(""))
                yield server

        class Audit:
            def record(self, text):
                self.text = text

        @pytest.fixture
        def audit():
            return Audit()

        async def saga(client, audit, fixed):
            await order_async(client, fixed)
            audit.record("ordered")

        SYSTEMS = [
            observed(fixture="server.base", name="shop", writes=WRITES),
            observed(fixture="audit", reads=["record"]),
        ]

        @forms
        @explore(saga=saga, systems=SYSTEMS, exclude={"audit.*": "only logs"}, **REJECTIONS)
        async def test_order(server, audit, fixed):
            async with httpx.AsyncClient(base_url=server.base, trust_env=False) as client:
                await saga(client, audit, fixed)
            assert audit.text == "ordered"
    """).run(*ASYNCIO)
    only_the_buggy_form_fails(ran).does_not_say("never called")


FASTAPI = """
    import httpx
    from fastapi import FastAPI, HTTPException
    from fastapi.testclient import TestClient

    app = FastAPI()

    @app.post("/checkout", status_code=201)
    {keyword} checkout(fixed: bool):
        try:
            return order("mug", fixed)
        except httpx.HTTPError:
            {sleep}
            raise HTTPException(502)

    @pytest.fixture
    def client():
        with TestClient(app) as client:
            yield client
"""
FLASK = """
    import flask

    def create_app():
        app = flask.Flask(__name__)

        @app.post("/checkout")
        def checkout():
            return order("mug", flask.request.args["fixed"] == "True"), 201

        return app

    checkout = "POST /checkout"

    @pytest.fixture
    def client():
        return create_app().test_client()
"""
DJANGO = """
    import functools, django.conf, django.http, django.test, django.urls, django.views

    def logged(view):
        @functools.wraps(view)
        def wrapper(*args):
            return view(*args)
        return wrapper

    class Checkout(django.views.View):
        @logged
        def post(self, request):
            try:
                return django.http.HttpResponse(order("mug", request.GET["fixed"] == "True"), status=201)
            except Exception:
                return django.http.HttpResponse(status=409)

    checkout = Checkout.post.__wrapped__
    urlpatterns = [django.urls.path("checkout", Checkout.as_view())]

    @pytest.fixture
    def client():
        if not django.conf.settings.configured:
            django.conf.settings.configure(SECRET_KEY="made-up", ALLOWED_HOSTS=["testserver"])
        with django.test.override_settings(ROOT_URLCONF=__name__):
            yield django.test.Client()
"""
REQUEST = """
    @forms
    @explore(saga=checkout, **FEW)
    def test_checkout(mocked, client, fixed):
        assert client.get("/health").status_code == 404
        assert client.post(f"/checkout?fixed={fixed}").status_code == 201
"""


@pytest.mark.sampled(1)
@pytest.mark.parametrize(
    "framework",
    [
        FASTAPI.format(keyword="def", sleep="import time; time.sleep(3600)"),
        FASTAPI.format(keyword="async def", sleep="import asyncio; await asyncio.sleep(3600)"),
        FLASK,
        DJANGO,
    ],
    ids=["fastapi", "fastapi-async", "flask-factory", "django"],
)
def test_the_status_of_a_handler_decides(project, framework):
    only_the_buggy_form_fails(project(framework + REQUEST).run()).says("reported a failure")


def test_a_handler_called_through_an_async_client(project):
    ran = project(
        FASTAPI.format(keyword="async def", sleep="pass")
        + """
    @forms
    @explore(saga=checkout, **FEW)
    async def test_checkout(mocked, fixed):
        async with httpx.AsyncClient(transport=httpx.ASGITransport(app), base_url="http://app") as client:
            assert (await client.post(f"/checkout?fixed={fixed}")).status_code == 201
    """
    ).run()
    only_the_buggy_form_fails(ran)


def test_a_status_that_was_sent_counts_although_a_background_task_fails(project):
    ran = project("""
        from fastapi import BackgroundTasks, FastAPI
        from fastapi.testclient import TestClient

        app = FastAPI()

        @app.post("/checkout")
        def checkout(tasks: BackgroundTasks):
            tasks.add_task(order, "mug", True)

        @explore(saga=checkout, **FEW)
        def test_checkout(mocked):
            assert TestClient(app).post("/checkout").status_code == 200
    """).run("-v")
    ran.came_to(1, failed=1).says("completed-is-complete")


def test_a_route_that_is_never_requested_is_an_error(project):
    ran = project(FLASK.replace('"POST /checkout"', '"POST /buy"') + REQUEST).run("-k", "fixed")
    ran.reports_error("POST /buy", "GET /health, POST /checkout")


def test_a_function_below_a_handler_is_judged_by_its_own_outcome(project):
    tests = FASTAPI.format(keyword="def", sleep="return 'sorry'") + REQUEST.replace(
        "saga=checkout", "saga=order"
    )
    only_the_buggy_form_fails(project(tests).run()).says("raised HTTPStatusError")


RETURNS_STATUS = """
    class Service:
        def place(self):
            try:
                return {{"status": "placed", "parcel": order("mug", True)}}
            except Exception:
                return {{"status": "failed"}}

    @explore(saga=Service.place, {claim}**FEW)
    def test_place(mocked):
        assert Service().place()["status"] == "placed"
"""


def test_returning_means_success_unless_claim_says_otherwise(project):
    ran = project(RETURNS_STATUS.format(claim="")).run().came_to(1, failed=1)
    ran.says("[ignored-failure]", "claim=").prints_line("'failed'", "'placed'")


def test_claim_may_return_a_bool(project):
    project(RETURNS_STATUS.format(claim='claim=lambda r: r["status"] == "placed", ')).run().came_to(
        0, passed=1
    )


@pytest.mark.parametrize("remembers", [False, True])
def test_recovery_runs_while_the_fixtures_are_active(project, remembers):
    ran = project(f"""
        import app

        def ship():
            key = "parcel-1" if {remembers} else None
            app.httpx.post("https://shop.test/parcels", json={{}}, headers={{"Key": key}} if key else {{}})

        keyed = observed("https://shop.test", key="Key", writes=[write("POST /parcels")])

        @explore(saga=ship, recover=ship, systems=[keyed], families=["crash"])
        def test_ship(respx_mock):
            respx_mock.post("https://shop.test/parcels")
            ship()
    """).run("-p", "respx.plugin")
    if remembers:
        ran.came_to(0, passed=1)
    else:
        ran.came_to(1, failed=1).says("[repeated-recovery]").prints_line("@ restart 1")


def test_a_saga_that_never_ends_is_a_finding(project):
    project("""
        import time

        def insist():
            while True:
                try:
                    return order("mug", True)
                except Exception:
                    time.sleep(86400)

        @explore(saga=insist, systems=[shop])
        def test_insist(mocked):
            insist()
    """).run("--saga-plan=shop.post_holds.1=outage").came_to(1, failed=1).says("terminates")


@pytest.mark.parametrize(
    ("body", "outcome", "message"),
    [
        ('assert order("mug", True) == "p2"', "failed", "assert 'p1' == 'p2'"),
        ('pytest.skip("no shop today")', "skipped", "1 skipped"),
        ("pass", "failed", "the test never calls the saga order"),
        ('order("mug", True); order("cup", True)', "passed", "only the first call was explored"),
        (
            'SEEN.append(order("mug", True)); assert len(SEEN) == 1',
            "failed",
            "passed at first, but when it was run again it failed with AssertionError",
        ),
        ('SEEN or SEEN.append(order("mug", True))', "failed", "run again it did not call the saga"),
    ],
)
def test_a_test_that_cannot_be_explored_as_it_is_says_why(project, body, outcome, message):
    project(f"""
        import respx
        SEEN = []

        @explore(saga=order, **FEW)
        @respx.mock
        def test_order():
            respx.post().respond(201, json={{"id": "p1"}})
            {body}
    """).run().came_to(**{outcome: 1}).says(message)


def test_a_broken_fixture_fails_with_its_own_error(project):
    project("""
        @pytest.fixture
        def db():
            raise RuntimeError("no database")

        @explore(saga=order, **FEW)
        def test_order(db):
            order("mug", True)
    """).run().came_to(1, failed=1).says("RuntimeError: no database")


@pytest.mark.parametrize(
    ("options", "named"),
    [
        ('saga="checkout"', ["checkout"]),
        ("saga=print", ["print"]),
        ("saga=lambda: (yield)", ["generator"]),
        ('saga=order, redeliver=True, crash="real"', ['crash="real"', "saga="]),
        ('saga=order, systems=[observed(fixture="nope", writes=WRITES)]', ["'nope'"]),
    ],
)
def test_a_wrong_option_is_refused(project, options, named):
    ran = project(f"""
        @explore({options})
        def test_order(mocked):
            order("mug", True)
    """).run()
    assert ran.result.ret
    ran.reports_error(*named)


def test_a_project_may_have_a_world_fixture_of_its_own(project):
    project("""
        @pytest.fixture
        def world():
            return {"sku": "mug"}

        @explore(saga=order, **FEW)
        def test_order(mocked, world):
            order(world["sku"], True)
    """).run().came_to(0, passed=1)


def test_runs_leave_no_items_behind(project):
    project("""
        import gc, weakref
        ALIVE, COUNTS = weakref.WeakSet(), []

        class Payload:
            pass

        @pytest.fixture
        def payload(tmp_path, request):
            gc.collect()
            COUNTS.append((len(ALIVE), len(request._get_active_fixturedef("tmp_path_factory")._finalizers)))
            ALIVE.add(made := Payload())
            return made

        @explore(saga=order, **FEW)
        def test_order(mocked, payload):
            order("mug", True)

        def test_afterwards():
            assert len(COUNTS) > 5 and COUNTS[-1] <= COUNTS[2]
    """).run().came_to(0, passed=2)
