"""Values become JSON, texts become one printable line, and paths are shortened."""

import json
from enum import IntEnum
from typing import Any

import pytest

from sagaproof._report.formatting import (
    PathShortener,
    one_line,
    printable,
    shorten,
    show,
    to_json_value,
)
from sagaproof._report.html.problem import short_places


class Sulky:
    def __repr__(self) -> str:
        raise RuntimeError("no repr for you")


class SulkyMapping(dict[str, int]):
    def items(self) -> Any:
        raise RuntimeError("no items either")


class Level(IntEnum):
    HIGH = 3


def endless() -> list[Any]:
    found: list[Any] = []
    found.append(found)
    return found


ODD = [
    Sulky(),
    SulkyMapping(a=1),
    endless(),
    float("nan"),
    float("inf"),
    b"\xff",
    "\ud800 half a character",
    {1: {2: {3}}, (4, 5): object()},
    10**400,
    ValueError("x"),
    Sulky,
]


@pytest.mark.parametrize("value", ODD, ids=lambda value: type(value).__name__)
def test_every_value_becomes_json_that_can_be_written(value: object) -> None:
    text = json.dumps(to_json_value(value), ensure_ascii=False, allow_nan=False)
    text.encode("utf-8")
    assert one_line(show(value)) == show(value)


def test_json_values_stay_what_they_are() -> None:
    value = {"a": [1, 2.5, True, None, "x"], "b": {}}
    assert to_json_value(value) == value


def test_subclasses_of_plain_types_become_plain() -> None:
    assert type(to_json_value(Level.HIGH)) is int


def test_two_runs_of_one_object_compare() -> None:
    assert to_json_value(object()) == to_json_value(object())
    assert to_json_value({"b", "a", "c"}) == ["a", "b", "c"]


def test_what_would_move_the_cursor_is_made_visible() -> None:
    assert printable("\x1b[31mred\x07\u202e") == "\\x1b[31mred\\x07\\u202e"
    assert printable("a\nb") == "a\nb"
    assert one_line("a\n  b\tc") == "a b c"


def test_a_text_is_cut_to_its_width_and_no_shorter_than_need_be() -> None:
    assert shorten("abcdef", 6) == "abcdef"
    assert shorten("abcdefg", 6) == "abc..."


def test_a_path_below_the_folder_is_told_from_there() -> None:
    sites = PathShortener(stable=False, folder="/home/ann/shop")
    assert sites.short("asked for at /home/ann/shop/app/support.py:88") == "asked for at app/support.py:88"
    assert sites.short("/opt/lib/support.py:88") == "/opt/lib/support.py:88"


@pytest.mark.parametrize(
    "path",
    [
        "/home/ann/shop/app/support.py:88",
        "/home/ann s/my shop (2)/support.py:88",
        "app/support.py:88",
        "support.py:88",
        "C:\\my shop\\support.py:88",
    ],
)
def test_stable_leaves_the_file_name_only(path: str) -> None:
    assert PathShortener(stable=True).short(f"(at {path}) raised") == "(at support.py:88) raised"


def test_stable_shortens_each_of_two_paths_with_blanks() -> None:
    text = "at /tmp/fresh 3/a.py:61 < /tmp/fresh 3/b c/b.py:5) and so on"
    assert PathShortener(stable=True).short(text) == "at a.py:61 < b.py:5) and so on"


def test_stable_leaves_what_is_no_path_to_code_alone() -> None:
    text = "GET https://crm.test/tickets/9104 answered 503/all"
    assert PathShortener(stable=True).short(text) == text
    assert PathShortener(stable=True).short(f"{text} at /tmp/a b/c.py:7") == f"{text} at c.py:7"


def test_windows_paths_are_shortened_in_the_html_report():
    assert short_places([r"C:\shop\app.py:3"]) == {r"C:\shop\app.py:3": "app.py:3"}
