"""A test's patches of the standard library reach its code, and none of sagaproof's own calls."""

import pytest
from tests.plugin.hosted import ENTRY_POINTS, hosted

TARGETS = """
builtins.open builtins.sorted io.open os.getcwd os.stat os.lstat os.getpid os.listdir os.scandir os.mkdir
os.remove os.replace os.fsync os.getenv os.environ.get os.path.exists os.path.isfile os.path.isdir
os.path.abspath os.path.realpath os.path.relpath os.path.join pathlib.Path.exists pathlib.Path.read_text
pathlib.Path.write_text pathlib.Path.open pathlib.Path.mkdir pathlib.Path.resolve pathlib.Path.cwd
pathlib.Path.is_file json.loads json.dumps time.time time.monotonic
threading.Thread threading.Thread.start threading.Lock
threading.Event threading.current_thread threading.enumerate subprocess.run subprocess.Popen uuid.uuid4
random.seed random.random random.getstate logging.getLogger shutil.rmtree tempfile.mkdtemp tempfile.gettempdir
hashlib.sha256 copy.deepcopy re.compile re.sub ast.parse inspect.signature signal.signal socket.gethostname
getpass.getuser asyncio.sleep sqlite3.connect
"""

SPIES = '''
import contextlib, inspect, pkgutil, sys
from unittest import mock
import pytest

TARGETS = {targets!r}.split()
PASSING = ("sagaproof._sandbox.stdlib_patches", "sagaproof._intercept.mocks.calls", "spies")
PASSING += ("sagaproof._intercept.boundary",)
PASSING += ("sagaproof._intercept.function_calls", "sagaproof._sandbox.patching")
PLACES = {{one: (pkgutil.resolve_name(one.rpartition(".")[0]), one.rpartition(".")[2]) for one in TARGETS}}
PROBE, own_calls, probed = object(), set(), set()

def spy_on(target):
    """Return a function that notes sagaproof's calls, and otherwise works like the real one."""
    real = getattr(*PLACES[target])

    def spy(*args, **kwargs):
        if args and args[-1] is PROBE:
            return target
        frame = sys._getframe()
        while frame and (
            (module := frame.f_globals["__name__"]) in PASSING
            or module.partition(".")[0] in sys.stdlib_module_names
        ):
            frame = frame.f_back
        if frame and module.startswith("sagaproof"):
            own_calls.add(f"{{target}} from {{module}}:{{frame.f_lineno}}")
        return real(*args, **kwargs)

    return spy

@contextlib.contextmanager
def patched():
    spies = {{target: spy_on(target) for target in TARGETS}}
    with contextlib.ExitStack() as stack:
        monkeypatch = stack.enter_context(pytest.MonkeyPatch.context())
        for target, (holder, name) in PLACES.items():
            spy = spies[target]
            if inspect.ismethod(getattr(holder, name)) and inspect.isclass(holder):
                spy = staticmethod(spy)
            if {kind!r} == "function":
                monkeypatch.setattr(holder, name, spy)
            elif inspect.isclass(holder):  # a plain Mock would not get the instance
                stack.enter_context(mock.patch.object(holder, name, spy))
            else:
                stack.enter_context(mock.patch.object(holder, name, mock.Mock(side_effect=spy)))
        yield

def probe():
    for target, (holder, name) in PLACES.items():
        assert getattr(holder, name)(PROBE) == target
        probed.add(target)

def write_results():
    with open("results.txt", "w") as file:
        file.write("".join(f"{{line}}\\n" for line in [len(probed), *sorted(own_calls)]))
'''

CONFTEST = """
import pytest, spies

@pytest.fixture(autouse={in_fixture})
def patches():
    with spies.patched():
        yield

def pytest_unconfigure():
    spies.write_results()
"""

AROUND = """
import contextlib, spies

runs = []

def around(work):
    runs.append(1)
    # So many patches take long to make. The fourth run is one of the search.
    with spies.patched() if {in_body} and len(runs) in (1, 4) else contextlib.nullcontext():
        if not spies.probed:
            spies.probe()
        return work()
"""


@pytest.mark.sampled(2)
@pytest.mark.parametrize(("place", "kind"), [("fixture", "mock"), ("body", "function")])
@pytest.mark.parametrize("entry_point", ENTRY_POINTS)
def test_patches_reach_only_the_code_under_test(example, entry_point, place, kind):
    example({"spies": SPIES.format(targets=TARGETS, kind=kind)})
    conftest = CONFTEST.format(in_fixture=place == "fixture")

    ran = hosted(example, entry_point, AROUND.format(in_body=place == "body"), conftest=conftest)()

    probed, *own_calls = ran.text("results.txt").splitlines()
    assert own_calls == []
    assert int(probed) == len(TARGETS.split())
    ran.came_to(0, passed=1)


DECORATED = """
import json, os, pathlib, sys
from unittest.mock import Mock, mock_open, patch
from sagaproof import explore, observed, write
import app

patch("os.getlogin", return_value="kim").start()

@explore(saga=app.save, systems=[observed("mock:shop", writes=[write("update_order")])], level="basic")
@patch("builtins.open", mock_open(read_data="text"))
@patch("os.environ", {"SHOP": "test"})
@patch("sys.stdout")
@patch("os.stat", side_effect=FileNotFoundError)
@patch("os.getcwd", return_value="/nowhere")
@patch("pathlib.Path.exists", return_value=True)
@patch("json.dumps", return_value="dumped")
def test_save(dumps, exists, getcwd, stat, stdout):
    assert app.save(Mock()) == ["text", "dumped", True, "/nowhere", False, "test", "kim"]
    for mock in (open, dumps, exists, getcwd, stat, stdout.write):
        mock.assert_called_once()
"""

SAVE = """
import json, os, pathlib, sys

def save(shop):
    seen = [open("order").read(), json.dumps({}), pathlib.Path("x").exists(), str(pathlib.Path.cwd())]
    seen += [os.path.exists("."), os.environ["SHOP"], os.getlogin()]
    shop.update_order({"id": "order_1"})
    sys.stdout.write("saved")
    return seen
"""


def test_mocks_from_decorators_count_only_the_calls_of_the_code(example):
    project = example(
        {"app": SAVE, "test_app": DECORATED + "\ndef teardown_module():\n    patch.stopall()\n"}
    )

    project.run().came_to(0, passed=1)
