"""No PostgreSQL outlives the tests that it was started for, however these come to their end."""

import signal
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
from tests import postgres
from tests.postgres import Missing, kept, sweep

pytestmark = pytest.mark.integration

STARTS_ONE = """
import select, signal, sys
signal.signal(signal.SIGINT, signal.default_int_handler)  # a job in the background ignores it
sys.path.insert(0, sys.argv[1])
from pathlib import Path
from postgres import kept

with kept(Path(sys.argv[2])) as url:
    print("up", flush=True)
    # Python does not act on a signal that arrives just before a call blocks, so wait in short steps.
    while not select.select([sys.stdin], [], [], 0.1)[0]:
        pass
"""


@pytest.fixture
def parent() -> Iterator[Path]:
    """A folder for clusters that an unprivileged server may enter."""
    try:
        postgres.program("initdb"), postgres.unprivileged()
    except Missing as missing:
        pytest.skip(str(missing))
    with tempfile.TemporaryDirectory(prefix="clusters-") as folder:
        Path(folder).chmod(0o755)
        yield Path(folder)


def server_in(parent: Path) -> int:
    """The process of the one server in there."""
    (file,) = parent.glob("*/data/postmaster.pid")
    return int(file.read_text("utf-8").splitlines()[0])


def is_running(process: int) -> bool:
    """Whether it does anything; one that ended may wait for somebody to ask how."""
    try:
        return bool(Path(f"/proc/{process}/cmdline").read_bytes())
    except FileNotFoundError, ProcessLookupError:
        return False


def started_in(parent: Path) -> subprocess.Popen[bytes]:
    """A process that has a server, which is up."""
    source = str(Path(postgres.__file__).parent)
    command = [sys.executable, "-c", STARTS_ONE, source, str(parent)]
    ours = subprocess.Popen(
        command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.PIPE, start_new_session=True
    )
    assert ours.stdout is not None
    assert ours.stdout.readline() == b"up\n"
    return ours


@pytest.mark.sampled(1)
@pytest.mark.parametrize("how", [signal.SIGKILL, signal.SIGTERM, signal.SIGINT, None])
def test_a_server_ends_with_whoever_asked_for_it(parent: Path, how: signal.Signals | None) -> None:
    with started_in(parent) as ours:
        server = server_in(parent)
        assert is_running(server)
        if how is None:
            assert ours.stdin is not None
            ours.stdin.close()
        else:
            ours.send_signal(how)
        assert ours.stderr is not None
        ours.stderr.read()  # until nobody has it any more, the keeper of the server least of all
    assert not is_running(server)
    assert not list(parent.iterdir())


def test_what_a_killed_keeper_has_left_is_swept_away_by_the_next(parent: Path) -> None:
    (parent / "sagas-of-others").mkdir()
    with started_in(parent) as ours:
        server = server_in(parent)
        (keeper,) = Path(f"/proc/{ours.pid}/task/{ours.pid}/children").read_text("utf-8").split()
        sweep(parent)
        assert is_running(server), "it has a keeper"
        subprocess.run(["kill", "-KILL", keeper], check=True)
        ours.kill()
        assert ours.stderr is not None
        ours.stderr.read()
    assert is_running(server)
    with kept(parent):
        assert not is_running(server)
    assert [folder.name for folder in parent.iterdir()] == ["sagas-of-others"]
