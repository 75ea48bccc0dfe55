"""Take the pictures of the HTML report: `./dev exec python tests/docs/screenshot.py`.

They show the first audit of the manual and the coverage grid of the README's test. Chromium is needed;
`./dev tools` installs it.
"""

import re
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

from playwright.sync_api import sync_playwright

REPO = Path(__file__).parents[2]


def write_report(folder: Path, page: str, files: list[str], *flags: str) -> Path:
    """Run the first version of some files of a page in `folder`, and return the path of the HTML report."""
    folder.mkdir()
    text = (REPO / page).read_text(encoding="utf-8")
    for name in files:
        source = re.search(rf"^```python\n(# {name}\n.*?)^```$", text, re.DOTALL | re.MULTILINE)[1]
        (folder / name).write_text(source, encoding="utf-8")
    command = [sys.executable, "-m", "pytest", *flags, "--saga-report=report", "--saga-stable"]
    subprocess.run(command, cwd=folder, stdout=subprocess.DEVNULL, check=False)  # it has findings
    return folder / "report" / "report.html"


def main() -> None:
    with tempfile.TemporaryDirectory() as folder, sync_playwright() as playwright:
        browser = playwright.chromium.launch(executable_path=shutil.which("chromium"))
        page = browser.new_page(viewport={"width": 1100, "height": 690})
        files = ["checkout.py", "test_checkout.py"]
        page.goto(write_report(Path(folder, "audit"), "docs/guides/audit.md", files, "--saga-audit").as_uri())
        page.screenshot(path=REPO / "docs/report.png")
        page.goto(write_report(Path(folder, "grid"), "README.md", ["test_support.py"]).as_uri())
        page.evaluate("document.querySelectorAll('details').forEach(one => one.open = true)")
        page.locator("table.grid").evaluate("grid => grid.style.border = '16px solid white'")
        page.locator("table.grid").screenshot(path=REPO / "docs/grid.png")
        browser.close()


if __name__ == "__main__":
    main()
