"""A line for somebody who waits: late, rarely, and with what is left."""

from tests.messages import assert_message

from sagaproof._api.progress import Forecast, ProgressLine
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


def test_the_pace_of_smaller_plans_says_nothing_of_larger_ones() -> None:
    watch, lines = Watch(), list[str]()
    ticker = ProgressLine(lines.append, after_s=0, now=watch)
    ticker(Progress(1, 1, 10, 0))
    watch.at += 10
    ticker(Progress(2, 50, 400, 0))

    assert_message(lines[-1], "50 runs", "0 findings", "400", "2 faults", "10 s")


def forecasts(plans: int, settings: Settings) -> list[str]:
    """Return what is shown during 500 runs of 40 ms."""
    watch, lines = Watch(), list[str]()
    forecast = Forecast(lines.append, now=watch)
    for runs in range(0, 500, 50):
        watch.at += 2
        forecast(Progress(1, runs, 500 - runs, 0, plans - runs, settings))
    return lines


def test_a_long_campaign_gets_one_forecast() -> None:
    (line,) = forecasts(55_000, Settings())

    assert_message(line, "37 more minutes", "--saga-level=basic", "--saga-faults=1")


def test_a_short_or_limited_campaign_gets_no_forecast() -> None:
    assert forecasts(2_000, Settings()) == []
    assert forecasts(55_000, Settings(seconds_max=60)) == []
