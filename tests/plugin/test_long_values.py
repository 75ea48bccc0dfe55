"""Reports cut long values, and the checks still see them whole."""

import json

import pytest

from sagaproof._report.cutting import cut, cut_text

TESTS = """
import logging

import httpx
from sagaproof import explore, observed, write

LONG = "word " * 40_000
files = observed("https://files.test", writes=[
    write("POST /files", ref="items.2999.id", undo="DELETE /files/{id}"), write("POST /links")])


def publish():
    made = []
    try:
        for end in "ab":
            body = {"text": LONG + end, "numbers": list(range(3000))}
            response = httpx.post("https://files.test/files", json=body).raise_for_status()
            made.append(response.json()["items"][-1]["id"])
        httpx.post("https://files.test/links").raise_for_status()
    except httpx.HTTPError as error:
        logging.error("%s left %s behind %s", LONG, made, LONG)
        for file in reversed(made if UNDOES else []):
            httpx.delete(f"https://files.test/files/{file}").raise_for_status()
        raise RuntimeError(LONG) from error


@explore(saga=publish, systems=[files], families=["rejection"], faults=1)
def test_publish(respx_mock):
    def create(request):
        end = "a" if b"word a" in request.content else "b"
        return httpx.Response(201, json={"items": [{"id": f"file_{end}{n}"} for n in range(3000)]})

    respx_mock.post("https://files.test/files").mock(side_effect=create)
    respx_mock.post("https://files.test/links").respond(201)
    respx_mock.delete(url__startswith="https://files.test/files/").respond(204)
    publish()
"""


@pytest.mark.sampled(1)
@pytest.mark.parametrize("undoes", [True, False])
def test_long_bodies_differ_and_their_ids_are_references(pytester, undoes):
    pytester.makepyfile(test_it=TESTS.replace("UNDOES", str(undoes)))
    ran = pytester.runpytest_inprocess("-p", "no:asyncio", "--saga-report=r", "--saga-level=strict")

    text = (pytester.path / "r/report.json").read_text()
    (scenario,) = json.loads(text)["scenarios"]
    left = {one["ref"] for finding in scenario["findings"] for one in finding["residue"]}
    assert left == (set() if undoes else {"file_a2999", "file_b2999"})
    assert ran.ret == (0 if undoes else 1)
    assert len(text) < 200_000
    assert ("<200001 characters, " in text) != undoes


@pytest.mark.parametrize(
    "build",
    [
        lambda end: "x" * 100_000 + end,
        lambda end: b"x" * 100_000 + end.encode(),
        lambda end: [*range(10_000), end],
        lambda end: [[[*range(100), end] for _ in range(30)] for _ in range(30)],
        lambda end: {**{f"k{n}": n for n in range(10_000)}, "last": end},
        lambda end: [*range(10_000), {end}],
        lambda end: {*range(10_000), end},
    ],
)
def test_a_cut_value_is_small_and_differs_as_the_whole_does(build):
    first, same, other = (cut({"id": 7, "body": build(end)}) for end in "aab")

    assert first == same != other
    assert first["id"] == 7
    assert len(repr(first)) < 10_000


def test_a_small_value_is_left_alone():
    value = {"items": [{"id": n} for n in range(50)], "pair": ("a", b"b")}

    assert cut(value) is value


def test_a_text_is_not_cut_inside_a_url():
    assert "MadeUp" not in cut_text("see https://bob:MadeUpPassword@a.test", 25)
