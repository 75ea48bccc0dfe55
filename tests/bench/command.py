"""`./dev bench`: measure the published figures, store them, and update the pages that show them."""

import argparse
import traceback
from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context
from time import monotonic

from tests.bench import page, results, sections
from tests.bench.progress import minutes, say
from tests.bench.provenance import hardware, measured_commit
from tests.bench.sections import SECTIONS, TABLES


def main(arguments):
    tables = "; ".join(f"{table} is {', '.join(names)}" for table, names in TABLES.items() if len(names) > 1)
    known = f"The sections are {', '.join(SECTIONS)}. The name of a table selects several: {tables}."
    parser = argparse.ArgumentParser(
        prog="./dev bench",
        description="Measure the published figures, and update docs/results.md and README.md. "
        "All of them take 30 to 40 minutes on two idle cores. Needs Linux, and an index for the peers.",
        epilog=known,
    )
    parser.add_argument("names", nargs="*", metavar="SECTION", help="measure only these (default: all)")
    parser.add_argument("--pages", action="store_true", help="only update the pages from the stored results")
    options = parser.parse_args(arguments)
    for name in options.names:
        if name not in SECTIONS and name not in TABLES:
            parser.error(f"there is no section {name!r}. {known}")
    if options.pages and options.names:
        parser.error("--pages measures nothing, so it takes no section")

    page.write(results.load())  # first, so that a page without its markers fails before the long wait
    if options.pages:
        return 0
    chosen = dict.fromkeys(one for name in options.names or SECTIONS for one in TABLES.get(name, [name]))
    failed = [section for section in chosen if not update(section)]
    if failed:
        say(f"failed, and kept their earlier results: {', '.join(failed)}")
        say(f"to repeat them: ./dev bench {' '.join(failed)}")
        return 1
    say("docs/results.md and README.md are up to date")
    return 0


def update(section):
    """Measure and publish a section. Return whether that succeeded."""
    say(f"{section}: started")
    began, commit = monotonic(), measured_commit()
    try:
        figures = in_fresh_process(section)
    except Exception:  # noqa: BLE001  # the other sections are still worth measuring
        traceback.print_exc()
        return False
    results.store(section, {"commit": commit, "hardware": hardware(), "figures": figures})
    page.write(results.load())
    say(f"{section}: done in {minutes(monotonic() - began)}")
    for row in sections.module_of(section).rows(figures):
        print(f"    {' | '.join(row)}", flush=True)
    return True


def in_fresh_process(section):
    """The heap and the imports of an earlier section would slow down garbage collections and forks."""
    with ProcessPoolExecutor(1, mp_context=get_context("spawn")) as pool:
        return pool.submit(sections.measure, section).result()
