"""Which log records report a failed compensation, and what is said about one that is only printed."""

import asyncio
import logging
import sys
from unittest import mock

import click
import pytest
import structlog
from loguru import logger as loguru
from tests.intercept.support import explored
from tests.messages import assert_message

from sagaproof import observed, write
from sagaproof._problems.advice import advice_for

DESK = observed("desk", writes=[write("hold", undo="release")])
UNDO_FAILS = "desk.hold.2=503,desk.release.1=503"
SILENT = {"silent-compensation-failure"}

log = logging.getLogger(__name__)
on_logging = structlog.wrap_logger(
    log, [structlog.processors.KeyValueRenderer()], structlog.stdlib.BoundLogger
)
LOGGERS = {"logging": log, "loguru": loguru, "structlog": structlog.get_logger(), "both": on_logging}


def run(report, *others, level="basic", always=lambda _: None, plan=UNDO_FAILS):
    def saga(desk):
        hold = desk.hold("north")
        try:
            desk.hold("south")
        except Exception:
            try:
                desk.release(hold)
            except Exception as error:  # noqa: BLE001
                report(hold, error)
            always(hold)
            raise

    def test():
        desk = mock.Mock(**{"hold.side_effect": lambda room: f"hold_1{room}"})
        saga(desk)

    campaign = explored(test, plan, saga=saga, systems=[DESK, *others], level=level, faults=2)
    assert campaign.errors == []
    return campaign


def mistakes(*arguments, **options):
    return {one.cause.mistake for one in run(*arguments, **options).occurrences}


@pytest.mark.sampled(16)
@pytest.mark.parametrize("logger", LOGGERS.values(), ids=LOGGERS)
@pytest.mark.parametrize(
    ("method", "text", "at_basic", "at_standard"),
    [
        ("error", "{hold} stays", set(), set()),
        ("critical", "{hold} stays", set(), set()),
        ("exception", "no rollback", set(), {"incomplete-escalation"}),
        ("warning", "{hold} stays", set(), SILENT),
        ("warning", "no rollback: {error}", set(), SILENT),
        ("warning", "no rollback", SILENT, SILENT),
        ("info", "{hold} stays: {error}", SILENT, SILENT),
        ("debug", "{hold} stays: {error}", SILENT, SILENT),
    ],
)
def test_a_record_counts_by_its_level(logger, method, text, at_basic, at_standard):
    def report(hold, error):
        getattr(logger, method)(text.format(hold=hold, error=error))

    assert (mistakes(report), mistakes(report, level="standard")) == (at_basic, at_standard)


@pytest.mark.parametrize(
    "report",
    [
        lambda hold, _: log.warning("no rollback", extra={"hold": hold}),
        lambda *_: log.warning("no rollback", exc_info=True),  # noqa: LOG014
        lambda hold, _: loguru.bind(hold=hold).warning("no rollback"),
        lambda *_: loguru.opt(exception=True).warning("no rollback"),
        lambda hold, _: LOGGERS["structlog"].warning("no rollback", hold=hold),
        lambda hold, _: LOGGERS["structlog"].bind(hold=hold).warning("no rollback"),
        lambda _, error: LOGGERS["structlog"].warning("no rollback", error=str(error)),
        lambda *_: LOGGERS["structlog"].warning("no rollback", exc_info=True),
    ],
)
def test_a_warning_may_name_the_object_or_the_error_in_a_field(report):
    assert mistakes(report) == set()


def test_a_warning_that_follows_every_rollback_reports_nothing():
    assert mistakes(lambda *_: None, always=lambda hold: log.warning("rolled back %s", hold)) == SILENT


def test_an_async_method_of_structlog_counts():
    async def saga(desk):
        hold = desk.hold("north")
        try:
            desk.hold("south")
        except Exception:
            try:
                desk.release(hold)
            except Exception:  # noqa: BLE001
                await LOGGERS["structlog"].aerror("no rollback", hold=hold)
            raise

    def test():
        desk = mock.Mock(**{"hold.return_value": "hold_1"})
        asyncio.run(saga(desk))

    campaign = explored(test, UNDO_FAILS, saga=saga, systems=[DESK], level="basic")

    assert (campaign.errors, campaign.findings) == ([], [])


PRINTERS = {
    "builtins.print": lambda hold, _: print("could not release", hold, file=sys.stderr),  # noqa: T201
    f"{__name__}.click.echo": lambda _, error: click.echo(f"no rollback: {error}"),
}


@pytest.mark.parametrize("plan", [UNDO_FAILS, None], ids=["replay", "search"])
@pytest.mark.parametrize("function", PRINTERS, ids=["print", "click"])
def test_a_printed_failure_is_a_problem_until_its_function_is_declared(function, plan):
    (problem,) = run(PRINTERS[function], plan=plan).occurrences
    assert (problem.cause.mistake, problem.cause.conduct.printed_by) == (*SILENT, function)

    output = observed(function, writes=[write(function.rpartition(".")[2], alert=True)])
    assert mistakes(PRINTERS[function], output, plan=plan) == set()


def test_the_fix_has_the_declaration():
    (problem,) = run(PRINTERS["builtins.print"]).occurrences

    assert_message(advice_for(problem.cause, {}, "basic"), "only printed", 'observed("builtins.print"')


@pytest.mark.parametrize(
    "report",
    [lambda *_: print("goodbye"), lambda hold, _: LOGGERS["structlog"].info("stays", hold=hold)],  # noqa: T201
    ids=["other text", "a log handler"],
)
def test_other_output_is_not_called_a_printed_failure(report):
    (problem,) = run(report).occurrences

    assert problem.cause.conduct.printed_by is None


def test_a_printed_failure_of_a_step_is_described_in_the_same_way():
    def saga(desk):
        try:
            desk.hold("north")
        except Exception as error:  # noqa: BLE001
            print("no room:", error)  # noqa: T201

    def test():
        desk = mock.Mock()
        saga(desk)

    output = observed("builtins.print", writes=[write("print", alert=True)])
    before, after = (
        explored(test, "desk.hold.1=503", saga=saga, systems=[DESK, *more], level="basic")
        for more in ([], [output])
    )

    assert [(one.cause.mistake, one.cause.conduct.printed_by) for one in before.occurrences] == [
        ("ignored-failure", "builtins.print")
    ]
    assert (after.errors, after.findings) == ([], [])


@pytest.mark.parametrize(
    ("plan", "expected"), [("user.ban.1=cancel", set()), ("chat.send.1=503", {"false-failure"})]
)
def test_a_saga_that_is_cancelled_during_its_last_alert_may_raise(plan, expected):
    async def saga(user, chat):
        user.ban()
        await chat.send("banned")

    async def test():
        user, chat = mock.Mock(), mock.AsyncMock()
        await saga(user, chat)

    systems = [
        observed("user", writes=[write("ban", effect="irreversible")]),
        observed("chat", writes=[write("send", alert=True)]),
    ]
    campaign = explored(test, plan, saga=saga, systems=systems, level="basic")

    assert (campaign.errors, {one.cause.mistake for one in campaign.occurrences}) == ([], expected)
