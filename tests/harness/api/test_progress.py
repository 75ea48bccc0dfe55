"""A line for somebody who waits: late, rarely, and with what is left."""

import pytest
from tests.messages import assert_message

from sagaproof._api import progress
from sagaproof._api.progress import ProgressLine
from sagaproof._search.explorer import Progress
from sagaproof._search.settings import Settings


class Watch:
    """A clock that is set by hand."""

    def __init__(self) -> None:
        self.at = 100.0

    def __call__(self) -> float:
        return self.at


def test_a_quick_campaign_shows_nothing() -> None:
    watch, lines = Watch(), list[str]()
    ticker = ProgressLine(lines.append, after_s=5, now=watch)
    for runs in range(0, 500, 50):
        watch.at += 0.4
        ticker(Progress(2, runs, 1000, 0))

    assert not lines
    assert not ticker.shown


def test_a_slow_one_shows_at_most_two_lines_a_second_with_the_time_left() -> None:
    watch, lines = Watch(), list[str]()
    ticker = ProgressLine(lines.append, after_s=5, now=watch)
    for step in range(61):
        watch.at = 100.0 + step / 5
        ticker(Progress(2, 100 + 10 * step, 1000 - 10 * step, 1))

    assert ticker.shown
    assert 12 <= len(lines) <= 15
    assert_message(lines[0], "350 runs", "1 finding", "750", "2 faults", "15 s", "5 s")


def test_the_estimate_is_for_the_whole_search_at_its_whole_pace() -> None:
    watch, lines = Watch(), list[str]()
    ticker = ProgressLine(lines.append, now=watch)
    for seconds, k, runs in ((0, 1, 0), (9, 1, 50), (1, 2, 100)):
        watch.at += seconds
        ticker(Progress(k, runs, 10, 0, 400, Settings()))

    assert_message(lines[-1], "100 runs", "400", "40 s", "10 s")


def test_without_an_estimate_the_line_has_none() -> None:
    lines = list[str]()
    ProgressLine(lines.append, after_s=0, now=Watch())(Progress(0, 40, 0, 0))

    assert_message(lines[0], "40 runs")


def test_lines_are_held_back_for_two_seconds() -> None:
    watch, lines = Watch(), list[str]()
    ticker = ProgressLine(lambda _line: None, lines.append, now=watch)
    ticker.say("first")
    watch.at += 1.9
    ticker.say("second")
    assert not lines

    watch.at += 0.2
    ticker(Progress(1, 5, 5, 0))
    assert lines == ["first", "second"]
    ticker.say("third")
    assert lines == ["first", "second", "third"]


@pytest.fixture(autouse=True)
def _four_cores(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(progress, "auto_workers", lambda: 4)


def forecasts(plans: int, settings: Settings) -> list[str]:
    """Return what is shown during 500 runs of 40 ms."""
    watch, lines = Watch(), list[str]()
    ticker = ProgressLine(lambda _line: None, lines.append, now=watch)
    for runs in range(0, 500, 50):
        watch.at += 2
        ticker(Progress(1, runs, 500 - runs, 0, plans - runs, settings))
    return lines


def test_a_long_campaign_gets_one_forecast() -> None:
    (line,) = forecasts(55_000, Settings())

    assert_message(line, "37 more minutes", "--saga-workers=auto", "--saga-level=basic", "--saga-faults=1")


@pytest.mark.parametrize("settings", [Settings(workers=2), Settings(executor="a:b"), Settings(coverage=True)])
def test_workers_are_not_advised_where_they_are_in_use_or_refused(settings: Settings) -> None:
    (line,) = forecasts(2_000, settings)

    assert "workers" not in line


def test_a_short_or_limited_campaign_gets_no_forecast() -> None:
    assert forecasts(1_500, Settings()) == []
    assert forecasts(55_000, Settings(seconds_max=60)) == []
