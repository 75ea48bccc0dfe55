"""The cost of `pytest --saga-audit` if a JSON body is large: `python -m tests.bench.large_bodies`.

It stores the results and updates the benchmark page. Needs Linux.
"""

import json
from pathlib import Path
from tempfile import TemporaryDirectory

from tests.bench import audit
from tests.bench.markdown import PAGE, table_of, with_part
from tests.bench.provenance import stamp

RESULTS = Path(__file__).with_name("results") / "large_bodies.json"
MEGABYTES = (0.5, 5, 50)
SHAPES = {
    "one string": '"lorem ipsum " * (SIZE // 12)',
    "small records": '[{"id": 1_000_000 + n, "name": f"item {n:07}", "count": 3} for n in range(SIZE // 53)]',
}
PLACES = ("request", "response")

LIMIT = """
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


def write_project(folder, shape, place, megabytes):
    test = TEST.format(size=int(megabytes * 1e6), shape=SHAPES[shape], place=place)
    files = {
        "pytest.ini": "[pytest]\n",
        "conftest.py": audit.CONFTEST + LIMIT,
        "app.py": APP,
        "test_app.py": test,
    }
    for name, text in files.items():
        (folder / name).write_text(text, encoding="utf-8")


def cost(shape, place, megabytes):
    """Measure an audit, which must find the problem or else name the test in a gap."""
    with TemporaryDirectory() as root:
        folder = Path(root)
        write_project(folder, shape, place, megabytes)
        output, seconds, peak = audit.session(folder, "--saga-audit", "--saga-report=out")
        report_bytes = sum(file.stat().st_size for file in folder.glob("out/report.json"))
    assert "\n1 passed" in output, output
    assert "MemoryError" not in output, output
    if "\n2 call sites explored" in output:
        assert "ignored-failure" in output, output
        result = "problem found"
    else:
        assert "gap: test_app.py::test_publish: " in output, output
        assert "2 not explored" in output, output
        result = "refused"
    return {
        "body": f"{shape} in the {place}",
        "megabytes": megabytes,
        "result": result,
        "seconds": round(seconds, 2),
        "peak_megabytes": round(peak),
        "report_kilobytes": round(report_bytes / 1000),
    }


def measured(sizes):
    for shape in SHAPES:
        for place in PLACES:
            for megabytes in sizes:
                yield cost(shape, place, megabytes)


def filled(page, found):
    head = ["body", "MB", "result", "CPU, s", "peak, MB", "report.json, kB"]
    rows = [list(map(str, one.values())) for one in found]
    return with_part(page, "large bodies", table_of(head, rows))


if __name__ == "__main__":
    results = []
    for one in measured(MEGABYTES):
        print(one, flush=True)
        results.append(one)
    RESULTS.write_text(json.dumps(results, indent=1) + "\n", encoding="utf-8")
    PAGE.write_text(filled(PAGE.read_text(encoding="utf-8"), results), encoding="utf-8")
    stamp(PAGE, "large bodies")
    print(f"{PAGE} is up to date again")
