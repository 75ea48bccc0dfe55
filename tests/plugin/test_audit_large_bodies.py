"""In 2 GB of address space, the audit explores a test with a large body and refuses a huge one."""

import pytest
from tests.bench.audit import session

pytestmark = pytest.mark.soak

SHAPES = {
    "one string": '"lorem ipsum " * (SIZE // 12)',
    "small records": '[{"id": 1_000_000 + n, "name": f"item {n:07}", "count": 3} for n in range(SIZE // 53)]',
}

CONFTEST = """\
import resource

resource.setrlimit(resource.RLIMIT_AS, (2 * 1024**3, 2 * 1024**3))
"""

APP = """\
import requests


def publish(content):
    response = requests.post("https://files.test/documents", json={"content": content}, timeout=5)
    response.raise_for_status()
    link = {"document": response.json()["id"]}
    requests.post("https://files.test/links", json=link, timeout=5)  # the problem: its status is ignored
"""

TEST = """\
import json

import app
import responses

SIZE = {size}
CONTENT = {{"request": "", "response": "", "{place}": {shape}}}
DOCUMENT = json.dumps({{"content": CONTENT.pop("response"), "id": "doc_1"}}).encode()


def test_publish():
    with responses.RequestsMock() as mock:
        mock.post("https://files.test/documents", body=DOCUMENT, content_type="application/json")
        mock.post("https://files.test/links", json={{"id": "link_1"}})
        app.publish(CONTENT["request"])
"""


def audit(folder, shape, place, megabytes):
    test = TEST.format(size=int(megabytes * 1e6), shape=SHAPES[shape], place=place)
    files = {"pytest.ini": "[pytest]\n", "conftest.py": CONFTEST, "app.py": APP, "test_app.py": test}
    for name, text in files.items():
        (folder / name).write_text(text, encoding="utf-8")
    output, _ = session(folder, "--saga-audit", "--saga-report=out")
    assert "\n1 passed" in output, output
    assert "MemoryError" not in output
    return output


@pytest.mark.parametrize("place", ["request", "response"])
@pytest.mark.parametrize("shape", SHAPES)
def test_a_large_body_is_explored_and_the_report_stays_small(shape, place, tmp_path):
    output = audit(tmp_path, shape, place, megabytes=0.5)

    assert "\n2 call sites explored" in output
    assert "ignored-failure" in output
    assert (tmp_path / "out" / "report.json").stat().st_size < 100_000


@pytest.mark.parametrize("place", ["request", "response"])
@pytest.mark.parametrize("shape", SHAPES)
def test_a_huge_body_is_a_gap_that_names_the_test(shape, place, tmp_path):
    output = audit(tmp_path, shape, place, megabytes=50)

    assert "gap: test_app.py::test_publish: " in output
    assert "2 not explored" in output
