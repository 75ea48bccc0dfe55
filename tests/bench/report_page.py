"""How long Chromium takes to open a large HTML report, against one of a fifth of its size."""

import shutil
import sys
import tempfile
from contextlib import nullcontext
from functools import partial
from pathlib import Path

from playwright.sync_api import sync_playwright
from tests.bench.rounds import Benchmark, measure
from tests.harness.report.browser.conftest import PROGRAMS
from tests.harness.report.browser.made import made

from sagaproof._report.html.page import as_html

PAINTED = "() => new Promise((done) => requestAnimationFrame(() => setTimeout(done)))"


def show(page, path):
    page.goto(path.as_uri())
    page.evaluate(PAINTED)


def main():
    program = next(filter(None, map(shutil.which, PROGRAMS)), None)
    if program is None:
        sys.exit("Chromium is missing. Run ./dev tools.")
    with tempfile.TemporaryDirectory() as folder, sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=program, args=["--disable-dev-shm-usage"])
        benchmarks = []
        for name, scenarios in [("small", 1), ("large", 5)]:
            path = Path(folder, f"{name}.html")
            path.write_text(as_html(made(scenarios=scenarios, rows=25, findings=40)), encoding="utf-8")
            once = partial(show, browser.new_page(), path)
            benchmarks.append(Benchmark(name, partial(nullcontext, once), 1, waits=True))
        small, large = measure(benchmarks, rounds=5).values()
    print(f"5,000 cells open in {large:.2f} s, {large / small:.1f} times as long as 1,000 cells.")


if __name__ == "__main__":
    main()
