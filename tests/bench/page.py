"""Write the stored results into the generated parts of docs/results.md and README.md."""

import re

from tests.bench.provenance import REPO
from tests.bench.sections import TABLES, module_of

MANUAL = REPO / "docs" / "results.md"
README = REPO / "README.md"
HEADS = {
    "detection": ("Search", "Result"),
    "overhead": ("Cost", "Result"),
    "growth": ("Steps", "`basic`", "`standard`", "`strict`"),
    "peers": ("Comparison", "Result"),
    "kills": ("Test", "Result"),
}


def write(stored):
    for path, text in texts(stored).items():
        path.write_text(text, encoding="utf-8")


def texts(stored):
    """Return the text that each page should have, by its path."""
    manual = MANUAL.read_text(encoding="utf-8")
    for name in TABLES:
        manual = with_part(manual, name, table(name, stored))
    return {MANUAL: manual, README: with_part(README.read_text(encoding="utf-8"), "levels", headline(stored))}


def headline(stored):
    if "levels" not in stored:
        return ""
    figures, commit = stored["levels"]["figures"], stored["levels"]["commit"]
    counts = (f"{found} of {figures['bugs']} at `{level}`" for level, found in figures["found"].items())
    return (
        f"Of the bugs that its authors planted, sagaproof finds {', '.join(counts)} (measured at {commit})."
    )


def table(name, stored):
    """Return a table and its origin. If its sections were measured apart, each row names its own."""
    rows = [
        (row, origin(stored[section]))
        for section in TABLES[name]
        if section in stored
        for row in module_of(section).rows(stored[section]["figures"])
    ]
    origins = {where for _, where in rows}
    if not origins:
        return ""
    if len(origins) == 1:
        return f"{markdown(HEADS[name], [row for row, _ in rows])}\n\nMeasured at {origins.pop()}."
    return markdown((*HEADS[name], "Measured at"), [(*row, where) for row, where in rows])


def origin(result):
    return f"{result['commit']} on {result['hardware']}" if "hardware" in result else result["commit"]


def markdown(head, rows):
    return "\n".join(f"| {' | '.join(row)} |" for row in (head, ["---"] * len(head), *rows))


def with_part(page, name, text):
    """Return the page with `text` between `<!-- name -->` and the next `<!-- end -->`."""
    pattern = re.compile(rf"(<!-- {re.escape(name)} -->\n).*?(<!-- end -->)", re.DOTALL)
    if not pattern.search(page):
        raise LookupError(f"the page has no part <!-- {name} -->")
    return pattern.sub(lambda part: part[1] + (f"\n{text}\n\n" if text else "") + part[2], page)
