"""The stored results: for each section, its figures and the commit and hardware that they come from."""

import json
from pathlib import Path

FILE = Path(__file__).with_name("results.json")


def load():
    return json.loads(FILE.read_text(encoding="utf-8"))


def store(section, result):
    text = json.dumps(load() | {section: result}, indent=1)
    FILE.write_text(text + "\n", encoding="utf-8")
