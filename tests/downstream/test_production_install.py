"""The wheel without the dependencies of the harness, as docs/runtime/operations.md installs it."""

import json

import pytest
from tests.messages import assert_message

from sagaproof._cli.main import app

pytestmark = pytest.mark.integration

SHOP = """
import os
import sys
from pathlib import Path

from sagaproof.saga import NotApplied, Runtime, SqliteJournal, tool


def refund(step, *, key):
    if "crash" in sys.argv:
        os._exit(9)
    if "refuse" in sys.argv:
        raise NotApplied("the bank is closed")
    Path(step.saga + ".charge").unlink()


@tool(effect="compensable", undo=refund)
def charge(order: str):
    Path(order + ".charge").touch()


def build(journal):
    return Runtime([charge], journal=journal)


if __name__ == "__main__":
    runtime = build(SqliteJournal("sagas.db"))
    runtime.recover()
    with runtime.resume(sys.argv[1]) as saga:
        saga.call("charge", {"order": saga.id})
        if sys.argv[2:]:
            saga.give_up("out of stock")
    print(saga.ending.status)
"""


def test_sagas_run_recover_and_are_operated_without_the_test_dependencies(empty_venv, wheel):
    host = empty_venv
    host.install("--no-deps", str(wheel))
    host.install("pydantic", "typer", "rich")
    (host.folder / "shop.py").write_text(SHOP)

    def run(line, code=0):
        done = host.run(*line.split())
        assert done.returncode == code, done.stdout + done.stderr
        return done.stderr if code else done.stdout

    def charges():
        return {path.stem for path in host.folder.glob("*.charge")}

    for package in ("pytest", "hypothesis", "coverage"):
        assert f"No module named {package}" in run(f"python -m {package}", 1)

    run("python shop.py killed crash", 9)
    assert charges() == {"killed"}
    assert run("python shop.py good") == "completed\n"
    assert charges() == {"good"}

    assert run("python shop.py one refuse") == run("python shop.py two refuse") == "escalated\n"
    assert len(json.loads(run("sagaproof saga list sagas.db --json"))) == 2
    assert "the bank is closed" in run("sagaproof saga show sagas.db one")
    run("sagaproof saga retry sagas.db one --runtime shop:build --by anna")
    run("sagaproof saga resolve sagas.db two --as accept --reason shipped --by anna")
    assert_message(run("sagaproof saga list sagas.db"))
    assert charges() == {"good", "two"}

    assert run("sagaproof --help").count("Not available") == len(app.registered_commands)
    assert_message(run("sagaproof run goodwill --level basic", 3), "--no-deps", varying=r"(?<=needs )\w+")
