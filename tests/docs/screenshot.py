"""Take the manual's picture of the HTML report: `./dev exec python tests/docs/screenshot.py`.

The report is that of the tutorial's audit. Chromium is needed; `./dev tools` installs it.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from playwright.sync_api import sync_playwright

REPO = Path(__file__).parents[2]
PICTURE = REPO / "docs" / "report.png"


def write_report(folder: Path) -> Path:
    """Explore the tutorial's first checkout in `folder` and return the path of the HTML report."""
    text = (REPO / "docs/tutorial.md").read_text(encoding="utf-8")
    for name in ("checkout.py", "test_checkout.py"):
        source = re.search(rf"^```python\n(# {name}\n.*?)^```$", text, re.DOTALL | re.MULTILINE)[1]
        (folder / name).write_text(source, encoding="utf-8")
    command = [sys.executable, "-m", "pytest", "--saga-audit", "--saga-report=report", "--saga-stable"]
    subprocess.run(command, cwd=folder, stdout=subprocess.DEVNULL, check=False)  # it has findings
    return folder / "report" / "report.html"


def main() -> None:
    with tempfile.TemporaryDirectory() as folder, sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        page = browser.new_page(viewport={"width": 1100, "height": 690})
        page.goto(write_report(Path(folder)).as_uri())
        page.screenshot(path=PICTURE)
        browser.close()


if __name__ == "__main__":
    main()
