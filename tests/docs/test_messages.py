"""`sagaproof explain` has every slug of an error, and each message that it shows is what a user sees."""

import re
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest
from tests.snapshot import FOLDER, require_kept

from sagaproof import System, errors, operation
from sagaproof._report.build.tally import COUNTS, tally_row
from sagaproof._report.check_docs import error_pages
from sagaproof._run import environment as surroundings
from sagaproof.testing import check_system

PAGE = "docs/reference/errors.md"

SHOP = """
from sagaproof import System, Table, explore, operation
import httpx

class Shop(System):
    name = "shop"
    hosts = ("shop.test",)
    orders = Table()

    @operation(effect="reversible", route="POST /orders", ref="id")
    def place(self) -> dict:
        key = self.ids.next("or")
        return self.orders.put(key, {"id": key})

class Twin(System):
    name = "twin"
    hosts = ("shop.test",)

count = iter(range(9))

def place(path=""):
    httpx.post(f"https://shop.test/orders{path}", timeout=5).raise_for_status()
"""

PROVOKED = {
    "usage": ("", "    place()\n    return 42\n"),
    "host-clash": (", Twin", "    place()\n"),
    "plan": ("", "    place()\n"),
    "leak": ("", '    httpx.get("https://example.com/")\n'),
    "not-deterministic": ("", "    if next(count): place()\n"),
    "not-injected": ("", "    place()\n"),
}
PLANS = {"plan": "--saga-plan=shop.plase.1=503", "not-injected": "--saga-plan=shop.place.9=503"}


class Mute(System):
    """Has an operation that does not say what it does."""

    name = "mute"

    @operation(effect="read")
    def look(self) -> None:
        pass


RAISED: dict[str, Callable[[], object]] = {
    "contract": lambda: check_system(Mute, examples={"look": {}}),
    "internal": lambda: tally_row(
        {},
        k=1,
        bound="exact",
        complete=True,
        attempted=True,
        **dict.fromkeys(COUNTS, 0) | {"reachable": 47, "run": 46},
    ),
}


def slugs() -> Iterator[str]:
    waiting: list[type[errors.SagaproofError]] = [errors.SagaproofError]
    while waiting:
        kind = waiting.pop()
        waiting += kind.__subclasses__()
        yield kind.slug


def test_every_slug_has_its_section_and_no_other_has_one(page: Callable[[str], Any]) -> None:
    assert sorted(error_pages()) == sorted(set(slugs()))
    listed = page(PAGE).text.partition("## Harness errors\n")[2].partition("\n## ")[0]
    assert set() < set(re.findall(r"^\| `(\S+)` \|", listed, flags=re.MULTILINE)) <= set(slugs())
    # A worker that dies is provoked where that does not take the tests along: in test_fork_pool.
    assert set(slugs()) == {*PROVOKED, *RAISED, "error", "worker-died"}
    assert {path.stem for path in (FOLDER / "errors").iterdir()} == {*RAISED, "worker-died"}


def test_nothing_is_raised_with_the_slug_of_the_base_class() -> None:
    package = Path(errors.__file__).parent
    assert [
        path for path in package.rglob("*.py") if "raise SagaproofError(" in path.read_text("utf-8")
    ] == []


@pytest.mark.parametrize("slug", RAISED)
def test_an_error_that_no_saga_provokes_is_told_in_the_words_that_are_kept(slug: str) -> None:
    with pytest.raises(errors.SagaproofError) as caught:
        RAISED[slug]()
    assert caught.value.slug == slug
    require_kept(f"errors/{slug}", f"{slug}: {caught.value}")


@pytest.mark.parametrize("slug", ["internal", "worker-died"])
def test_the_page_shows_how_such_an_error_begins(slug: str) -> None:
    kept = (FOLDER / "errors" / f"{slug}.txt").read_text("utf-8")
    assert error_pages()[slug].startswith(f"```text\nharness error: {kept.partition('. ')[0]}...")


@pytest.mark.parametrize("slug", PROVOKED)
def test_a_message_on_the_page_is_what_is_seen(walk: Any, monkeypatch: pytest.MonkeyPatch, slug: str) -> None:
    monkeypatch.setenv("COLUMNS", "400")
    systems, body = PROVOKED[slug]
    text = f"{SHOP}\n@explore(systems=[Shop{systems}])\ndef test_it(world):\n{body}"
    (walk.pytester.path / "test_it.py").write_text(text, encoding="utf-8")
    shown = re.match(r"```text\n(.*?)^```$", error_pages()[slug], re.DOTALL | re.MULTILINE)
    assert shown is not None
    walk.check(shown[1], walk.pytest(*([PLANS[slug]] if slug in PLANS else [])))


@pytest.mark.parametrize(
    "words", ["would wait forever at", "waits in real time: ", "outlived its run", "no operation handles"]
)
def test_a_note_on_the_page_is_one_that_is_made(page: Callable[[str], Any], words: str) -> None:
    assert words in page(PAGE).text
    assert words in Path(surroundings.__file__).read_text(encoding="utf-8")
