"""Write generated tables into results/README.md."""

from __future__ import annotations

import re
from pathlib import Path

PAGE = Path(__file__).with_name("results") / "README.md"


def table_of(head, rows):
    """Return a Markdown table. All columns but the first are aligned to the right."""
    rule = ["---", *["---:"] * (len(head) - 1)]
    return "\n".join(f"| {' | '.join(row)} |" for row in (head, rule, *rows))


def with_part(page, name, text):
    """Return the page with `text` between `<!-- name -->` and the next `<!-- end -->`."""
    pattern = re.compile(rf"(<!-- {re.escape(name)} -->\n).*?(<!-- end -->)", re.DOTALL)
    if not pattern.search(page):
        raise LookupError(f"the page has no part <!-- {name} -->")
    return pattern.sub(lambda part: f"{part[1]}\n{text}\n\n{part[2]}", page)
