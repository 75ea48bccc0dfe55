"""The audit does no harm: not to files and processes, and not to the results of the suite."""

import importlib.util
import json
import socket
import sqlite3
import textwrap
from contextlib import closing

import pytest
from tests.plugin.audited import AUDIT, printed_command

APP = """
import multiprocessing, os, queue, shutil, signal, sqlite3, subprocess, sys, tempfile, threading
from os import _exit as leave
from pathlib import Path

import requests

JOBS = queue.Queue()

def run(folder):
{before}
    try:
        requests.post("https://shop.test/exports", timeout=5).raise_for_status()
    except requests.RequestException:
{handler}
        raise
{after}

def subscribe():
    requests.post("https://news.test/members", timeout=5)
"""
TEST = """
from unittest.mock import patch
import app

def test_run(tmp_path):
    with patch("requests.post"):
        app.run(tmp_path)
"""
TEST_WITH_PROBLEM = """
from unittest.mock import patch
import app

def test_subscribe():
    with patch("requests.post"):
        app.subscribe()
"""


def project_with(example, handler, *, before="pass", after="pass", **files):
    parts = {"before": (before, 4), "handler": (handler, 8), "after": (after, 4)}
    app = APP.format(**{name: textwrap.indent(text, " " * depth) for name, (text, depth) in parts.items()})
    return example({"app": app, "test_app": TEST, "exports/old.csv": "kept", **files})


def files_of(project):
    paths = (project.path / "exports").rglob("*")
    return {path: (path.read_bytes(), path.stat().st_mode) for path in paths if path.is_file()}


# Files --------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("handler", "named"),
    [
        ("shutil.rmtree('exports', ignore_errors=True)", "remove"),
        ("os.remove('exports/old.csv')", "remove"),
        ("shutil.move('exports/old.csv', folder)", "remove"),
        ("Path('exports/old.csv').write_text('')", "change"),
        ("open('exports/old.csv', 'a').close()", "append to"),
        ("os.chmod('exports/old.csv', 0)", "change"),
        ("Path('new').touch(); os.replace('new', 'exports/old.csv')", "change"),
        (
            "(folder / 'link').symlink_to(Path('exports/old.csv').absolute()); open(folder / 'link', 'w')",
            "change",
        ),
        ("try:\n    os.remove('exports/old.csv')\nexcept BaseException:\n    return", "remove"),
    ],
)
def test_an_existing_file_stays_and_the_attempt_is_no_problem(example, handler, named):
    project = project_with(example, handler)
    before = files_of(project)
    ran = project.run(*AUDIT).came_to(5, passed=1).audited(problems=0, sites=0, unexplored=1)
    ran.shows(rf"gap: test_app.py::test_run: stopped an attempt to {named} \S*exports\S* at \S*app.py:\d+")
    ran.says("1 whose error paths were all stopped")
    assert files_of(project) == before


def test_a_database_file_that_only_the_error_path_opens_stays(example):
    project = project_with(example, "sqlite3.connect('shop.db').executescript('DROP TABLE orders')")
    with closing(sqlite3.connect(project.path / "shop.db")) as connection:
        connection.execute("CREATE TABLE orders (id)")
        project.run(*AUDIT).came_to(5, passed=1).says("shop.db")
        assert connection.execute("SELECT name FROM sqlite_master").fetchall() == [("orders",)]


@pytest.mark.parametrize(
    ("before", "handler"),
    [
        ("(folder / 'part').touch()", "shutil.rmtree(folder)"),
        ("name = tempfile.mkdtemp()", "os.rmdir(name)"),
        ("out = tempfile.mkdtemp(dir='.'); Path(out, 'part').touch()", "shutil.rmtree(out)"),
        ("pass", "with open('errors.log', 'a') as log: log.write('failed')"),
        ("open('exports/old.csv', 'a').close()", "open('exports/old.csv', 'a').close()"),
        (
            "pass",
            "open(os.devnull, 'w').close(); Path('exports/old.csv').read_text(); os.kill(os.getpid(), 0)",
        ),
    ],
    ids=["tmp_path", "temporary", "its own folder", "a new log", "as without a fault", "no change"],
)
def test_temporary_new_and_usual_changes_are_explored(example, before, handler):
    ran = project_with(example, handler, before=before).run(*AUDIT)
    ran.came_to(0, passed=1).audited(problems=0, sites=1).does_not_say("stopped")


def test_appending_without_a_fault_does_not_allow_a_removal(example):
    project = project_with(
        example, "os.remove('exports/old.csv')", before="open('exports/old.csv', 'a').close()"
    )
    project.run(*AUDIT).came_to(5, passed=1).says("stopped an attempt to remove")
    assert (project.path / "exports/old.csv").read_text() == "kept"


def test_the_application_is_contained_in_a_teardown(example):
    conftest = """
        import pytest, app

        @pytest.fixture(autouse=True)
        def closing():
            yield
            app.close()
    """
    after = "JOBS.queue.clear()"
    project = project_with(example, "JOBS.put(1)", after=after, conftest=conftest)
    with (project.path / "app.py").open("a") as app:
        app.write("\ndef close():\n    if JOBS.qsize():\n        shutil.rmtree('exports')\n")
    project.run(*AUDIT).came_to(0, passed=1).says("stopped an attempt to remove")
    assert (project.path / "exports/old.csv").exists()


def test_other_faults_of_a_test_are_still_judged_and_reported_with_the_gap(example):
    project = project_with(example, "shutil.rmtree('exports')", after="subscribe()")
    ran = project.run(*AUDIT, "--saga-report=out").came_to(1, passed=1)
    ran.audited(problems=1, sites=1, unexplored=1).says("1 whose error paths were all stopped")
    [scenario] = json.loads(ran.text("out/report.json"))["scenarios"]
    assert [problem["id"] for problem in scenario["problems"]] == ["ignored-failure"]
    assert "stopped runs" in [notice["subject"] for notice in scenario["notices"]]
    replay = [*printed_command(ran, "pytest")[:1], "--saga-plan=shop.post_exports.1=503"]
    project.run(*replay).came_to(4, passed=1).says("stopped an attempt to remove")
    assert (project.path / "exports/old.csv").exists()


def test_a_site_is_explored_if_some_of_its_faults_are_judged(example):
    handler = "if isinstance(sys.exception(), requests.Timeout):\n    shutil.rmtree('exports')"
    ran = project_with(example, handler).run(*AUDIT).came_to(0, passed=1).audited(sites=1, unexplored=0)
    ran.says("stopped an attempt to remove")


def test_a_stopped_site_is_told_from_another_caller_of_the_same_helper(example):
    app = """
        import shutil, requests

        def post(path):
            requests.post(f"https://shop.test/{path}", timeout=5).raise_for_status()

        def run(folder):
            post("orders")
            try:
                post("exports")
            except requests.RequestException:
                shutil.rmtree("exports")
    """
    project = project_with(example, "pass", app=app)
    ran = project.run("--saga-audit", "-v").audited(sites=1, unexplored=1)
    ran.shows(r"/orders at .*: explored").shows(r"/exports at .*: whose error paths were all stopped")


@pytest.mark.integration
def test_init_is_contained_and_says_what_the_kept_test_will_do(example):
    project = project_with(example, "shutil.rmtree('exports')", after="subscribe()")
    project.command("init", "--from-test", "test_app.py::test_run").says("an error path that tries to remove")
    assert (project.path / "exports/old.csv").exists()
    assert (project.path / "test_app_saga_run.py").exists()


# Processes ----------------------------------------------------------------------------------------------

TOUCH = "[sys.executable, '-c', 'open(\"started\", \"w\")']"


@pytest.mark.parametrize(
    "handler",
    [
        f"subprocess.run({TOUCH})",
        "os.system('TOKEN=made-up-secret echo made-up-secret > started')",
        f"os.posix_spawn(sys.executable, {TOUCH}, {{}})",
        "multiprocessing.get_context('spawn').Process(target=open, args=['started', 'w']).start()",
    ],
    ids=["subprocess", "system", "posix_spawn", "multiprocessing"],
)
def test_no_program_is_started(example, handler):
    project = project_with(example, handler)
    ran = project.run(*AUDIT).came_to(5, passed=1).audited(problems=0).says("stopped an attempt to start")
    ran.does_not_say("made-up-secret")
    assert not (project.path / "started").exists()


def test_the_usual_program_runs_and_may_be_killed_but_other_arguments_are_stopped(example):
    before = "child = subprocess.Popen(['cat', '-', str(folder)], stdin=subprocess.PIPE)"
    end = "child.kill(); child.communicate()"
    project_with(example, end, before=before, after=end).run(*AUDIT).came_to(0, passed=1).audited(sites=1)
    other = project_with(example, "os.system('true b')", before="os.system('true a')")
    other.run(*AUDIT).came_to(5, passed=1).says("stopped an attempt to start true")


@pytest.mark.integration
@pytest.mark.parametrize(
    "handler",
    [
        "os._exit(0)",
        "leave(0)",
        "os.kill(os.getpid(), signal.SIGTERM)",
        "signal.raise_signal(signal.SIGINT)",
        "signal.pthread_kill(threading.get_ident(), signal.SIGTERM)",
        "os.execv(sys.executable, [sys.executable, '-c', ''])",
        "thread = threading.Thread(target=os.abort); thread.start(); thread.join()",
    ],
)
def test_the_audit_survives_a_handler_that_ends_its_process(example, handler):
    project = project_with(example, handler, test_news=TEST_WITH_PROBLEM, **{"pytest.ini": "[pytest]"})
    ran = project.run(*AUDIT, apart=True).says("stopped an attempt to").audited(problems=1)
    assert ran.result.ret == 1


@pytest.mark.integration
def test_a_thread_that_outlives_its_run_stays_contained_and_does_not_hold_pytest(example):
    handler = "threading.Thread(target=lambda: (JOBS.get(), shutil.rmtree('exports'))).start()"
    conftest = """
        import threading, pytest, app

        @pytest.hookimpl(wrapper=True, tryfirst=True)
        def pytest_runtestloop():
            result = yield
            waiting = [thread for thread in threading.enumerate() if "lambda" in thread.name]
            app.JOBS.put("wake one")
            while all(thread.is_alive() for thread in waiting):
                waiting[0].join(0.01)
            return result
    """
    project = project_with(example, handler, conftest=conftest, **{"pytest.ini": "[pytest]"})
    ran = (
        project.run(*AUDIT, apart=True).audited(sites=1).says("attempt to remove", "after its run had ended")
    )
    assert ran.result.ret == 0
    assert (project.path / "exports/old.csv").exists()


# Blocking -----------------------------------------------------------------------------------------------

# A conftest.py that lets a run block for three seconds instead of ten.
SHORT_LIMIT = """
from sagaproof._sandbox.watchdog import Watchdog

init = Watchdog.__init__
Watchdog.__init__ = lambda watchdog, _limit_s: init(watchdog, 3.0)
"""


@pytest.mark.integration
@pytest.mark.parametrize("before", ["pass", "signal.alarm(0)"], ids=["alarm", "alarm taken by the code"])
def test_a_saga_that_blocks_is_a_problem_and_other_tests_go_on(example, before):
    project = project_with(
        example, "threading.Event().wait()", before=before, test_news=TEST_WITH_PROBLEM, conftest=SHORT_LIMIT
    )
    ran = project.run(*AUDIT, apart=True).came_to(1, passed=2).audited(problems=2, sites=2)
    ran.says("[ignored-failure]", "[no-end]").does_not_say("unfinished threads")


@pytest.mark.integration
def test_a_slow_error_path_is_no_problem_although_another_one_blocks(example):
    after = """
try:
    requests.post("https://shop.test/receipts", timeout=5).raise_for_status()
except requests.Timeout:
    from sagaproof._sandbox import real_time
    real_time.sleep(1.5)
    raise
"""
    project = project_with(example, "threading.Event().wait()", after=after, conftest=SHORT_LIMIT)
    ran = project.run(*AUDIT, "--saga-report=out", apart=True).came_to(1, passed=1).audited(sites=2)
    [scenario] = json.loads(ran.text("out/report.json"))["scenarios"]
    hangs = [problem for problem in scenario["problems"] if problem["id"] == "no-end"]
    assert hangs
    assert "receipts" not in json.dumps([(hang["plan"], hang["locations"]) for hang in hangs])


@pytest.mark.integration
def test_a_teardown_that_blocks_is_ended_and_named(example):
    conftest = """
        import pytest, app
        from sagaproof._inference import repeated_test

        repeated_test._LEAST_LIMIT_S = 3

        @pytest.fixture(autouse=True)
        def drained(monkeypatch):
            monkeypatch.setattr(app, "JOBS", app.queue.Queue())
            yield
            app.JOBS.join()
    """
    project = project_with(example, "JOBS.put(1)", conftest=conftest, test_news=TEST_WITH_PROBLEM)
    ran = project.run(*AUDIT, apart=True).came_to(1, passed=2).audited(problems=1, unexplored=1)
    ran.shows(r"gap: test_app.py::test_run: a run blocked outside the saga, at \S*conftest.py:10")


# Native connections -------------------------------------------------------------------------------------

CONNECT = "import asyncio, uvloop; uvloop.run(asyncio.open_connection('127.0.0.1', 1))"


CURL = "curl = pycurl.Curl(); curl.setopt(pycurl.URL, URL); curl.setopt(pycurl.TIMEOUT, 1)"
CALL = "insecure_channel(ADDRESS).unary_unary('/shop/Cancel')(b'', timeout=1)"


@pytest.mark.integration
@pytest.mark.parametrize(
    ("library", "handler"),
    [
        ("uvloop", "uvloop.run(asyncio.open_connection(*ADDRESS.split(':')))"),
        ("pycurl", f"{CURL}; curl.perform()"),
        ("pycurl", f"{CURL}; multi = pycurl.CurlMulti(); multi.add_handle(curl); multi.perform()"),
        ("curl_cffi", "curl_cffi.requests.post(URL, timeout=1)"),
        ("curl_cffi", "async def post(): await curl_cffi.AsyncSession().post(URL)\nasyncio.run(post())"),
        ("grpc", f"grpc.{CALL}"),
        ("grpc", f"async def call(): await grpc.aio.{CALL}\nasyncio.run(call())"),
    ],
    ids=["uvloop", "pycurl", "pycurl multi", "curl_cffi", "curl_cffi async", "grpc", "grpc async"],
)
def test_a_native_client_makes_no_connection_on_an_error_path(example, library, handler):
    if not importlib.util.find_spec(library):
        pytest.skip(f"needs {library}")
    with socket.create_server(("127.0.0.1", 0)) as server:
        address = f"127.0.0.1:{server.getsockname()[1]}"
        before = f"import asyncio, {library}; ADDRESS = {address!r}; URL = 'http://' + ADDRESS"
        ran = project_with(example, handler, before=before).run(*AUDIT, apart=True).came_to(5, passed=1)
        ran.says(f"stopped an attempt to use {library}")
        server.setblocking(False)
        with pytest.raises(BlockingIOError):
            server.accept()


@pytest.mark.integration
def test_a_test_that_connects_with_uvloop_is_not_explored(example):
    pytest.importorskip("uvloop", reason="needs uvloop")
    before = f"try:\n    {CONNECT}\nexcept OSError:\n    pass"
    ran = project_with(example, "pass", before=before).run(*AUDIT, apart=True).came_to(5, passed=1)
    ran.audited(sites=0, runs=1).prints_line("gap:", "uvloop", "guarded")


@pytest.mark.integration
def test_a_test_that_runs_on_uvloop_is_not_explored(example):
    pytest.importorskip("uvloop", reason="needs uvloop")
    test = """
        from unittest.mock import patch
        import uvloop, app

        async def subscribe():
            app.subscribe()

        def test_subscribe():
            with patch("requests.post"):
                uvloop.run(subscribe())
    """
    ran = project_with(example, "pass", test_app=test).run(*AUDIT, apart=True).came_to(5, passed=1)
    ran.audited(sites=0).prints_line("gap:", "uvloop", "guarded")


# The results of the suite -------------------------------------------------------------------------------


def test_the_printed_number_of_runs_is_how_often_the_audit_ran_the_tests(example):
    conftest = """
        import pytest

        @pytest.fixture(autouse=True)
        def counted(request):
            with open(request.config.rootpath / "runs.txt", "a") as runs:
                runs.write("x")
    """
    failing = "from test_app import *\n\ndef test_run():\n    with patch('requests.post') as post:\n"
    failing += "        post.return_value.status_code = 503\n        app.subscribe()"
    project = project_with(example, "pass", conftest=conftest, test_failure=failing)
    ran = project.run(*AUDIT).came_to(passed=2)
    assert ran.audit_runs == len(ran.text("runs.txt")) - 2  # pytest itself has run each once


def executed_lines(project, *options, code=0, passed):
    ran = project.run("--cov=app", "--cov-report=json", *options, apart=True).came_to(code, passed=passed)
    return json.loads(ran.text("coverage.json"))["files"]["app.py"]["executed_lines"]


@pytest.mark.integration
@pytest.mark.parametrize("option", ["--cov-context=test", "-n1", "--cov-branch"])
def test_faulted_runs_add_no_coverage(example, option, monkeypatch):
    if option == "--cov-context=test":
        monkeypatch.setenv("COVERAGE_CORE", "ctrace")  # the default core of Python 3.14 has no contexts
    project = project_with(example, "print('failed')")
    audited = executed_lines(project, option, "--saga-audit", passed=1)
    assert audited == executed_lines(project, option, passed=1)


@pytest.mark.integration
def test_a_test_without_coverage_does_not_resume_it_for_later_tests(example):
    uncovered = f"import pytest\npytestmark = pytest.mark.no_cover\n{TEST_WITH_PROBLEM}"
    project = project_with(example, "print('failed')", test_a=uncovered)
    assert executed_lines(project, "--saga-audit", code=1, passed=2) == executed_lines(project, passed=2)


@pytest.mark.integration
def test_the_totals_say_that_a_worker_was_lost(example):
    crash = "import os\n\ndef test_crash():\n    os._exit(1)"
    project = project_with(example, "pass", test_crash=crash, test_news=TEST_WITH_PROBLEM)
    ran = project.run(*AUDIT, "-n1", apart=True).came_to(1, passed=2, failed=1)
    ran.says("the results of worker gw0 are lost", "[ignored-failure]")
    ran.shows(r"1 call site explored in \d+ runs, 0 not explored, without those of 1 lost worker")


def test_x_is_named_as_the_reason(example):
    project = project_with(example, "pass", test_last="def test_last(): assert False")
    ran = project.run(*AUDIT, "-x").came_to(1, passed=1, failed=1).audited(sites=0, unexplored=1)
    ran.prints_line("1 left", "-x").does_not_say("--saga-seconds")


@pytest.mark.parametrize("run", [2, 4, 12, 25], ids=["in the suite", "recording", "exploring", "second test"])
def test_an_interrupt_is_named_as_the_reason(example, run):
    conftest = f"""
        import itertools, pytest

        RUNS = itertools.count(1)

        @pytest.fixture(autouse=True)
        def interrupted():
            if next(RUNS) == {run}:
                raise KeyboardInterrupt
    """
    project = project_with(example, "pass", conftest=conftest, test_news=TEST_WITH_PROBLEM)
    project.pytester.syspathinsert()
    result = project.pytester.runpytest_inprocess("-p", "_sagaproof_pytest", *AUDIT, no_reraise_ctrlc=True)
    assert result.ret == pytest.ExitCode.INTERRUPTED
    result.stdout.fnmatch_lines(["*left when the audit was interrupted"])
    result.stdout.no_fnmatch_line("*time ran out*")
    result.stdout.no_fnmatch_line("*--saga-seconds*")
