"""The calendar of billing periods."""

import calendar
from datetime import UTC, datetime

from sagaproof_fakes._records import Row
from sagaproof_fakes.billing.dialects.stripe._objects import DAY_S


def later(start: int, interval: str, count: int) -> int:
    """Return the time some days, weeks, months or years later. A shorter month ends on its last day."""
    if interval in {"day", "week"}:
        return start + count * DAY_S * (7 if interval == "week" else 1)
    moment = datetime.fromtimestamp(start, UTC)
    months = moment.year * 12 + moment.month - 1 + count * (12 if interval == "year" else 1)
    year, month = months // 12, months % 12 + 1
    day = min(moment.day, calendar.monthrange(year, month)[1])
    return int(moment.replace(year=year, month=month, day=day).timestamp())


def period_end(anchor: int, recurring: Row, now: int) -> int:
    """Return the end of the current period. Counting from the anchor returns to the 31st after February."""
    periods = 1
    while (end := later(anchor, recurring["interval"], periods * recurring["interval_count"])) <= now:
        periods += 1
    return end
