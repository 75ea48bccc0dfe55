"""The cost of a complete pass at each level: `python -m tests.bench.levels [--passes] [--growth]`.

`--passes` compares the levels on two sagas, and `--growth` on sagas of 4 to 40 steps. Both store their
results and update the benchmark page.
"""

from __future__ import annotations

import argparse
import contextlib
import io
import json
import runpy
import sys
import time
from fractions import Fraction
from math import prod
from pathlib import Path
from statistics import median

from tests.bench import steps
from tests.bench.growth import plain_seconds
from tests.bench.markdown import PAGE, table_of, with_part
from tests.bench.provenance import stamp

from sagaproof._api.registry import systems
from sagaproof._checks.catalogue import checks
from sagaproof._drivers.callable import CallableDriver
from sagaproof._search.explorer import explore
from sagaproof._search.levels import LEVELS
from sagaproof._search.settings import Settings
from sagaproof._search.subject import Subject

RESULTS = Path(__file__).with_name("results") / "levels.json"
EXAMPLE = Path(__file__).parents[2] / "docs" / "examples" / "support.py"
SIZES = (4, 10, 20, 40)
PLANS_MAX = 15_000
"""Larger campaigns are computed instead of run."""


def example():
    """Return the saga of docs/examples, with the set-up of its test."""
    handle = runpy.run_path(str(EXAMPLE))["handle"]

    def body(world):
        world.crm.add_contact("cus_7")
        world.billing.add_customer("cus_7")
        world.crm.add_order("4921", total="2500.00", contact="cus_7")
        world.crm.add_ticket("9104", order="4921")
        return handle("9104")

    return Subject("support", CallableDriver(body), systems(), checks())


def correct(size):
    return steps.subject(steps.Shape(size))


def complete_pass(subject, level):
    """Explore a saga with the defaults of a level. Return the counts and the CPU seconds."""
    with contextlib.redirect_stdout(io.StringIO()):
        began = time.process_time()
        campaign = explore(subject, Settings(level=level))
        seconds = time.process_time() - began
    attempted = [one for one in campaign.levels if one.attempted]
    assert not campaign.errors, campaign.errors
    assert all(one.complete for one in attempted), campaign.incomplete
    found = {"plans": sum(one.reachable for one in attempted), "runs": campaign.runs, "seconds": seconds}
    print(subject.name, level, found, file=sys.stderr, flush=True)
    return found


def passes(rounds):
    """Return the median pass of each saga at each level. The levels take turns."""
    found = {}
    for name, subject in (("`support.py` (fails)", example()), ("three correct steps", correct(3))):
        complete_pass(subject, "basic")  # the first campaign of a process also pays for lazy imports
        taken = [{level: complete_pass(subject, level) for level in LEVELS} for _ in range(rounds)]
        found[name] = {
            level: {**taken[0][level], "seconds": median(one[level]["seconds"] for one in taken)}
            for level in LEVELS
        }
    return found


def plans_at(size, known):
    """Return the plans for a saga of this size, given those for three other sizes.

    With two faults per plan the count is a quadratic, which three points determine.
    """
    return sum(
        count * prod(Fraction(size - other, at - other) for other in known if other != at)
        for at, count in known.items()
    )


def growth(plans_max):
    """Return a point for each level and size. One that is too large to run has only its plans."""
    complete_pass(correct(1), "basic")
    plain = {size: plain_seconds(steps.Shape(size)) for size in SIZES}
    found = {}
    for level in LEVELS:
        small = {size: complete_pass(correct(size), level) for size in (1, 2, 4)}
        known = {size: point["plans"] for size, point in small.items()}
        found[level] = []
        for size in SIZES:
            plans = plans_at(size, known)
            point = small.get(size) or (
                complete_pass(correct(size), level) if plans <= plans_max else {"plans": int(plans)}
            )
            assert point["plans"] == plans, (level, size, point, plans)
            found[level].append({"steps": size, "plain_seconds": plain[size], **point})
    return found


def passes_table(found):
    rows = [
        [
            name,
            level,
            f"{one['runs']:,}",
            f"{one['seconds']:.2f}",
            f"{one['seconds'] / levels['strict']['seconds']:.3f}",
        ]
        for name, levels in found.items()
        for level, one in levels.items()
    ]
    return table_of(["saga", "level", "runs", "seconds", "relative to strict"], rows)


def growth_table(found):
    per_run = {one["steps"]: one["plain_seconds"] for one in found["basic"]}
    head = ["steps", *(f"{level}: {what}" for level in found for what in ("plans", "seconds"))]
    rows = [[str(size)] for size in per_run]
    for points in found.values():
        last = [one for one in points if "seconds" in one][-1]
        for row, one in zip(rows, points, strict=True):
            if "seconds" in one:
                row += [f"{one['plans']:,}", f"{one['seconds']:,.1f}"]
            else:
                scale = one["plans"] / last["plans"] * per_run[one["steps"]] / per_run[last["steps"]]
                row += [
                    f"*{one['plans']:,}*",
                    f"*about {float(format(last['seconds'] * scale, '.2g')):,.0f}*",
                ]
    return table_of(head, rows)


def filled(page, found):
    tables = {"passes": passes_table, "growth": growth_table}
    for name, measured in found.items():
        page = with_part(page, f"levels: {name}", tables[name](measured))
    return page


def main():
    parser = argparse.ArgumentParser(description="The cost of a complete pass at each level.")
    parser.add_argument("--passes", action="store_true", help="compare the levels (1 minute)")
    parser.add_argument("--growth", action="store_true", help="measure 4 to 40 steps (3 minutes)")
    parser.add_argument("--quick", action="store_true", help="one round, and only small campaigns")
    options = parser.parse_args()
    new = {"passes": passes(1 if options.quick else 3)} if options.passes else {}
    new |= {"growth": growth(1000 if options.quick else PLANS_MAX)} if options.growth else {}
    found = json.loads(RESULTS.read_text(encoding="utf-8")) | new
    RESULTS.write_text(json.dumps(found, indent=1) + "\n", encoding="utf-8")
    PAGE.write_text(filled(PAGE.read_text(encoding="utf-8"), found), encoding="utf-8")
    stamp(PAGE, *(f"levels: {name}" for name in new))
    print(f"{PAGE} is up to date again")


if __name__ == "__main__":
    main()
