"""Leave most cases of a test that is marked `sampled(N)` to the soak."""

from collections import defaultdict

import pytest


def mark_unsampled(items):
    """Mark all but N cases of each such test as `soak`. Cases that are `soak` already do not count."""
    cases = defaultdict(list)
    for item in items:
        if (marker := item.get_closest_marker("sampled")) and not item.get_closest_marker("soak"):
            cases[item.nodeid.partition("[")[0], marker.args[0]].append(item)
    for (_, count), group in cases.items():
        chosen = most_varied([item.callspec.params for item in group], count)
        for position, item in enumerate(group):
            if position not in chosen:
                item.add_marker(pytest.mark.soak)


def most_varied(cases, count):
    """Return the positions of `count` cases, each with the most values that no earlier choice has.

    Of `[(1, "a"), (1, "b"), (2, "a"), (2, "b")]`, two are the first and the last.
    """
    left = {at: {(name, id(value)) for name, value in case.items()} for at, case in enumerate(cases)}
    chosen, seen = set(), set()
    while left and len(chosen) < count:
        best = max(left, key=lambda at: len(left[at] - seen))
        seen |= left.pop(best)
        chosen.add(best)
    return chosen
