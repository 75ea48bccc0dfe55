"""A plugin for the sessions that a page runs. It saves their reports, and changes none of their output."""

import os
from pathlib import Path


def pytest_plugin_registered(plugin):
    if type(plugin).__name__ == "PytestSession":
        plugin.listeners.append(_save)


def _save(report):
    with Path(os.environ["COPIED_REPORTS"]).open("a", encoding="utf-8") as file:
        file.write(report.model_dump_json() + "\n")
