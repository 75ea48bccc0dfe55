"""The line about a slow campaign: on a terminal, past the capture of output, and gone at the end."""

from collections.abc import Iterator
from contextlib import contextmanager
from types import SimpleNamespace
from typing import Any

import pytest

from sagaproof._api import progress
from sagaproof._plugin.session import show_progress
from sagaproof._search.explorer import Progress


class Terminal:
    """What a terminal reporter of pytest offers, with what was written while output was (not) captured."""

    def __init__(self, *, isatty: bool) -> None:
        self.isatty = isatty
        self.captured = True
        self.written: list[tuple[str, bool]] = []

    def write(self, text: str) -> None:
        self.written.append((text, self.captured))

    def flush(self) -> None: ...

    @contextmanager
    def global_and_fixture_disabled(self) -> Iterator[None]:
        self.captured = False
        yield
        self.captured = True


def config(terminal: Terminal | None) -> Any:
    return SimpleNamespace(
        pluginmanager=SimpleNamespace(get_plugin=lambda _name: terminal),
        get_terminal_writer=lambda: SimpleNamespace(fullwidth=41),
    )


@pytest.fixture(autouse=True)
def clock(monkeypatch: pytest.MonkeyPatch) -> SimpleNamespace:
    clock = SimpleNamespace(at=0)
    monkeypatch.setitem(progress.ProgressLine.__init__.__kwdefaults__, "now", lambda: clock.at)
    return clock


def test_the_line_is_written_past_the_capture_and_wiped(clock: SimpleNamespace) -> None:
    terminal = Terminal(isatty=True)

    with show_progress(config(terminal), "test_it") as progress_line:
        clock.at = 2
        progress_line(Progress(1, 50, 10, 0))
        progress_line.say("news")
        clock.at = 3
        progress_line(Progress(1, 50, 10, 0))

    line, wipe = "sagaproof: 50 runs, 0 findings; 10 more ", f"\r{' ' * 40}\r"
    assert terminal.written == [(text, False) for text in (f"\n{line}", f"{wipe}test_it: news\n", line, wipe)]


@pytest.mark.parametrize(("options", "runs"), [({}, [30, 60, 90]), ({"logs_after_s": 2}, [2, 32, 62, 92])])
def test_a_log_gets_two_lines_a_minute(clock: SimpleNamespace, options: Any, runs: list[int]) -> None:
    terminal = Terminal(isatty=False)

    with show_progress(config(terminal), "test_it", **options) as progress_line:
        for second in range(100):
            clock.at = second
            progress_line(Progress(1, second, 10, 0))

    lines = "".join(text for text, _ in terminal.written).strip().split("\n")
    assert [line.partition(" runs")[0] for line in lines] == [f"test_it: {count}" for count in runs]


def test_without_a_terminal_reporter_nothing_is_written(clock: SimpleNamespace) -> None:
    with show_progress(config(None), "test_it") as progress_line:
        clock.at = 60
        progress_line(Progress(1, 50, 10, 0))
