"""What a saga prints and logs is kept out of the way, and put back exactly."""

import io
import logging
import sys

import pytest
from rich.console import Console
from rich.logging import RichHandler

from sagaproof._sandbox.quiet_output import Quiet


def test_prints_and_last_resort_logs_lead_nowhere_between_begin_and_end(
    capsys: pytest.CaptureFixture[str],
) -> None:
    quiet = Quiet()
    quiet.begin()
    sys.stdout.write("during\n")
    sys.stderr.write("error during\n")
    logging.getLogger("saga").error("logged during")
    quiet.end()
    sys.stdout.write("after\n")

    assert capsys.readouterr() == ("after\n", "")


def test_pytests_log_collectors_are_set_aside_and_come_back(caplog: pytest.LogCaptureFixture) -> None:
    before = list(logging.getLogger().handlers)
    quiet = Quiet()
    quiet.begin()
    logging.getLogger("saga").warning("during")
    quiet.end()
    logging.getLogger("saga").warning("after")

    assert caplog.messages == ["after"]
    assert set(logging.getLogger().handlers) == set(before)


@pytest.mark.parametrize(
    "configure",
    [lambda: logging.basicConfig(level=logging.INFO), lambda: logging.error("calls basicConfig")],  # noqa: LOG015
    ids=["basicConfig", "root logger"],
)
def test_basic_config_does_nothing_as_in_any_pytest_test(configure, monkeypatch):
    root = logging.getLogger()
    of_pytest = {handler for handler in root.handlers if type(handler).__module__ == "_pytest.logging"}
    monkeypatch.setattr(root, "handlers", list(of_pytest))
    monkeypatch.setattr(root, "level", logging.WARNING)
    quiet = Quiet()
    quiet.begin()
    configure()
    quiet.end()

    assert (set(root.handlers), root.level) == (of_pytest, logging.WARNING)


def test_a_handler_of_the_users_still_gets_the_records() -> None:
    class Keeps(logging.Handler):
        def __init__(self) -> None:
            super().__init__()
            self.messages: list[str] = []

        def emit(self, record: logging.LogRecord) -> None:
            self.messages.append(record.getMessage())

    keeps, logger = Keeps(), logging.getLogger("saga.audit")
    logger.addHandler(keeps)
    quiet = Quiet()
    quiet.begin()
    logger.warning("during")
    quiet.end()
    logger.removeHandler(keeps)

    assert keeps.messages == ["during"]


def test_aloud_changes_nothing(capsys: pytest.CaptureFixture[str]) -> None:
    quiet = Quiet()
    quiet.show_output = True
    quiet.begin()
    sys.stdout.write("during\n")
    quiet.end()
    quiet.end()

    assert capsys.readouterr().out == "during\n"


def test_rich_renders_only_the_records_that_are_kept():
    rendered = []

    class Handler(RichHandler):
        def render_message(self, record, message):
            rendered.append(message)
            return super().render_message(record, message)

    to_stderr, to_file = Handler(console=Console(stderr=True)), Handler(console=Console(file=io.StringIO()))
    quiet = Quiet()
    quiet.begin()
    to_stderr.handle(logging.makeLogRecord({"msg": "discarded", "levelname": "ERROR"}))
    to_file.handle(logging.makeLogRecord({"msg": "kept", "levelname": "ERROR"}))
    quiet.end()
    to_stderr.handle(logging.makeLogRecord({"msg": "afterwards", "levelname": "ERROR"}))

    assert rendered == ["kept", "afterwards"]
