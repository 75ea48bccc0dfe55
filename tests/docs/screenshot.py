"""Take the pictures of the HTML report: `./dev exec python tests/docs/screenshot.py`.

They show the report of the manual's checkout and the coverage grid of the README's machine, with its legend.
Chromium is needed; `./dev tools` installs it.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from playwright.sync_api import Page, sync_playwright

REPO = Path(__file__).parents[2]
WIDTH = 1300


def write_report(folder: Path, page: str, files: list[str]) -> Path:
    """Run the first version of some files of a page in `folder`, and return the path of the HTML report."""
    folder.mkdir()
    text = (REPO / page).read_text(encoding="utf-8")
    for name in files:
        source = re.search(rf"^```python\n(# {name}\n.*?)^```$", text, re.DOTALL | re.MULTILINE)[1]
        (folder / name).write_text(source, encoding="utf-8")
    command = [sys.executable, "-m", "pytest", "--saga-report=report", "--saga-stable"]
    subprocess.run(command, cwd=folder, stdout=subprocess.DEVNULL, check=False)  # the checkout has a problem
    return folder / "report" / "report.html"


def shoot_report(page: Page, folder: Path) -> None:
    """Show the page from its top to the end of the first problem's run."""
    files = ["checkout.py", "test_checkout.py"]
    page.goto(write_report(folder, "docs/guides/existing-tests.md", files).as_uri())
    run = page.locator(".problem table").first.bounding_box()
    clip = {"x": 0, "y": 0, "width": WIDTH, "height": run["y"] + run["height"] + 6}
    page.screenshot(path=REPO / "docs/report.png", full_page=True, clip=clip)


def shoot_grid(page: Page, folder: Path) -> None:
    """Show the grid with a margin, and with its legend wrapped to about the same width."""
    page.goto(write_report(folder, "README.md", ["test_agent.py"]).as_uri())
    if not page.locator(".verdict.passed").count():
        sys.exit(f"The README's machine does not pass: {page.inner_text('h1')}")
    width = max(page.locator("table.grid").bounding_box()["width"], 640)
    figure = page.locator(".grid-figure")
    figure.evaluate(f"figure => figure.style = 'box-sizing: content-box; width: {width}px; padding: 16px'")
    figure.screenshot(path=REPO / "docs/grid.png")


def main() -> None:
    with tempfile.TemporaryDirectory() as folder, sync_playwright() as playwright:
        flags = ["--disable-background-networking", "--disable-lcd-text"]  # grey edges compress better
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"), args=flags)
        viewport = {"width": WIDTH, "height": 900}
        shoot_report(browser.new_page(viewport=viewport), Path(folder, "report"))
        shoot_grid(browser.new_page(viewport=viewport, device_scale_factor=1.5), Path(folder, "grid"))
        browser.close()


if __name__ == "__main__":
    main()
