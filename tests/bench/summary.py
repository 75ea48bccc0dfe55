"""Copy the main figures from `results/` into the manual and the README: `python -m tests.bench.summary`.

It measures nothing. Each figure keeps the commit of the table that it comes from.
"""

import re
from typing import NamedTuple

from tests.bench.markdown import PAGE, table_of, with_part
from tests.bench.provenance import REPO

MANUAL = REPO / "docs" / "results.md"
README = REPO / "README.md"
STRATEGIES = PAGE.with_name("strategies.md")


class Result(NamedTuple):
    """A generated part of a results page. `rows` maps the headings of its first table to the cells."""

    commit: str
    text: str
    rows: list

    @property
    def headline(self):
        return self.text.splitlines()[0]

    def row(self, label):
        (found,) = [row for row in self.rows if next(iter(row.values())).startswith(label)]
        return found

    def span(self, column):
        """Return the lowest and the highest number in a column, as they are written."""
        numbers = [row[column].split()[0] for row in self.rows if row[column] != "-"]
        numbers.sort(key=lambda number: float(number.replace(",", "")))
        return f"{numbers[0]} to {numbers[-1]}"

    def dated(self, text):
        return f"{text}\n\nMeasured at {self.commit}."


def read(name, page=PAGE):
    pattern = rf"Measured at commits? ([^\n]+)\.\n<!-- {re.escape(name)} -->(.*?)<!-- end -->"
    found = re.search(pattern, page.read_text(encoding="utf-8"), re.DOTALL)
    if found is None:
        raise LookupError(f"{page} has no measured part <!-- {name} -->")
    text = found[2].replace("**", "").strip()
    table = next(block for block in text.split("\n\n") if block.startswith("|"))
    head, _, *rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in table.splitlines())
    return Result(found[1], text, [dict(zip(head, row, strict=True)) for row in rows])


def headline(result):
    return f"{result.headline} Measured at {result.commit}."


def columns(result, *names):
    return result.dated(table_of(names, [[row[name] for name in names] for row in result.rows]))


def peers():
    result = read("peers: verdicts")
    rows = [result.row(label).values() for label in ("bugs found", "seconds")]
    _, *tools = result.rows[0]
    return result.dated(table_of(["", *tools], rows))


def first_problem():
    wall, cpu = read("first: wall"), read("first: cpu")
    return (
        f"To its first problem, sagaproof takes **{wall.span('ratio')} times as long** as the fastest other "
        f"tool for the whole process, and {cpu.span('ratio')} times as long for the search alone. "
        f"Measured at {wall.commit}."
    )


def speed():
    tests, bench, dialects, temporal, audit = map(
        read, ("existing tests", "bench", "dialects", "temporal cost", "audit")
    )
    figures = [
        ("An explored run of a small test, in plain runs of it", tests.span("ratio"), tests),
        ("The time that this adds", f"{tests.span('added, ms')} ms", tests),
        ("A run on a dialect, in runs on canned responses", dialects.span("ratio"), dialects),
        ("A run of a Temporal test, in runs on a development server", temporal.span("ratio"), temporal),
    ]
    for column in ("tests", "call sites"):
        row = max(audit.rows, key=lambda row, column=column: int(row[column].replace(",", "")))
        label = f"An audit of {row['tests']} generated tests with {row['call sites']} call sites"
        figures.append((label, f"{row['audit, s']} s (plain pytest: {row['plain, s']} s)", audit))
    labels = ("Runs per second", "Speed-up", "Time that the plugin", "Overhead", "The same with the journal")
    figures.extend((*bench.row(label).values(), bench) for label in labels)
    return table_of(["", "result", "commit"], [(what, value, of.commit) for what, value, of in figures])


def pages():
    """Return the text that each page should have, by its path."""
    problems, growth = read("problems"), read("levels: growth")
    strategies = headline(read("compared", STRATEGIES))
    levels = ", ".join(f"{row['bugs found']} at `{row['level']}`" for row in problems.rows)
    parts = {
        README: {"levels": f"Planted bugs found: {levels} (measured at {problems.commit})."},
        MANUAL: {
            "selfcheck": headline(read("selfcheck")),
            "levels": columns(problems, "level", "bugs found", "as exactly one problem"),
            "strategies": strategies,
            "peers": peers(),
            "first problem": first_problem(),
            "speed": speed(),
            "agents": columns(read("agent cost"), "agent", "verdict", "plain runs per example"),
            "growth": columns(growth, "steps", "basic: seconds", "standard: seconds", "strict: seconds"),
        },
    }
    texts = {}
    for path, named in parts.items():
        texts[path] = path.read_text(encoding="utf-8")
        for name, text in named.items():
            texts[path] = with_part(texts[path], name, text)
    return texts


if __name__ == "__main__":
    for path, text in pages().items():
        path.write_text(text, encoding="utf-8")
        print(f"{path} is up to date again")
