"""How the plans and the time of a complete campaign grow with the steps of a correct saga."""

from fractions import Fraction
from math import prod
from time import process_time

from tests.bench.progress import say
from tests.bench.steps import Shape, subject

from sagaproof._search.explorer import explore
from sagaproof._search.levels import LEVELS
from sagaproof._search.settings import Settings

FITTED_SIZES = (1, 2, 3)


def measure(sizes=(4, 10, 20), levels=tuple(LEVELS), plans_max=15_000):
    """Return a point for each level and size. One with more than `plans_max` plans is not run."""
    found = {}
    for level in levels:
        # These also pay for the lazy imports of the first campaign.
        known = {size: campaign(size, level)["plans"] for size in FITTED_SIZES}
        found[level] = []
        for size in sizes:
            plans = plans_at(size, known)
            point = campaign(size, level) if plans <= plans_max else {"plans": int(plans)}
            assert point["plans"] == plans, (level, size, point, plans)
            found[level].append({"steps": size, **point})
        say(f"  {level}")
    return found


def campaign(size, level):
    """Explore the saga with the defaults of a level. Return its plans and the CPU seconds."""
    saga = subject(Shape(size))
    began = process_time()
    result = explore(saga, Settings(level=level))
    seconds = process_time() - began
    attempted = [one for one in result.levels if one.attempted]
    assert not result.errors, result.errors
    assert all(one.complete for one in attempted), result.incomplete
    return {"plans": sum(one.reachable for one in attempted), "seconds": seconds}


def plans_at(size, known):
    """Return the plans for a saga of this size, given those for three other sizes.

    With two faults per plan the count is a quadratic, which three points determine.
    """
    return sum(
        count * prod(Fraction(size - other, at - other) for other in known if other != at)
        for at, count in known.items()
    )


def rows(figures):
    def cell(point):
        return f"{point['plans']:,} plans" + (f", {point['seconds']:.1f} s" if "seconds" in point else "")

    return [(str(points[0]["steps"]), *map(cell, points)) for points in zip(*figures.values(), strict=True)]
