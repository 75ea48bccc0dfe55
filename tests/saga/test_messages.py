"""Snapshots of the messages that operators and models read. `cases/test_case.py` has those of cases."""

import sqlite3
from contextlib import closing

import pytest
from tests.snapshot import require_kept

from sagaproof.saga import (
    Call,
    Decision,
    DecisionRefused,
    JournalError,
    Retry,
    Runtime,
    SagaMisuse,
    SqliteJournal,
)
from sagaproof.saga.journal import Leased, Parked, Superseded, WrittenOff

ARGS = {"what": "x"}


def runtime_for(world, *tools, journal=None, **options):
    return Runtime(tools, journal=journal or world, desk=world, desk_retry=Retry(1), **options)


def credit(world, **options):
    return world.tool("credit", 4, **{"undo": world.undo_by_ref, "undo_retry": Retry(3, wait_s=0), **options})


def error_of(kind, function, *args, **kwargs):
    with pytest.raises(kind) as caught:
        function(*args, **kwargs)
    return f"{caught.type.__name__}: {caught.value}"


def test_results_for_the_model(world):
    runtime = runtime_for(world, credit(world), world.tool("mail", 5), world.tool("wire", 5, approval=True))
    saga = runtime.start("order")
    results = [
        saga.call("credit", ARGS, "a"),
        saga.call("credit", {"what": "y"}, "a"),
        saga.call("debit", ARGS),
        saga.call("credit", ARGS, "a/undo"),
        saga.call("credit", ARGS, "\ud800"),
        saga.call_all([Call("mail", ARGS), Call("credit", ARGS)])[0],
        saga.call("wire", ARGS, "w"),
    ]
    world.lasting = {"desk": "down", "credit": "lost"}
    results += [saga.call("wire", {"what": "y"}, "v"), saga.call("credit", ARGS), saga.call("mail", ARGS)]
    saga.give_up()
    results += [saga.call("credit", ARGS, "a"), saga.call("credit", ARGS)]
    saga = runtime.start("mailed")
    results += [saga.call("mail", ARGS), saga.call("credit", ARGS)]
    require_kept("runtime/results", "\n".join(result.text for result in results))


def test_failed_undos(world, http):
    def not_found(_step):
        raise http(404)

    tools = {
        "not found": credit(world, undo=not_found),
        "no effect": credit(world, still_stands=lambda _: True),
        "not verified": credit(world, still_stands=lambda _: None),
        "no reference": credit(world, ref="number"),
    }
    lines = []
    for name, tool in tools.items():
        saga = runtime_for(world, tool).start(name)
        saga.call("credit", ARGS)
        [failure] = saga.give_up().case.undo_failures
        lines.append(f"{name}: {failure.line}")
    require_kept("runtime/undos", "\n".join(lines))


def test_refused_decisions(world):
    runtime = runtime_for(world, credit(world), world.tool("mail", 5))

    def refusal(decision, **options):
        return error_of(DecisionRefused, runtime.decide, "order", decision, by="anna", **options)

    saga = runtime.start("order")
    saga.call("credit", ARGS)
    saga.call("mail", ARGS)
    lines = [refusal(Decision.retry()), refusal(Decision.approve())]
    saga.give_up()
    lines += [
        refusal(Decision.retry()),
        refusal(Decision.go_on()),
        refusal(Decision.retry(), case=7),
        refusal(Decision.handled(steps={"call_9": "refunded"})),
    ]
    runtime.decide("order", Decision.accept("too small"), by="ben", id="d1")
    lines += [
        refusal(Decision.retry()),
        refusal(Decision.retry(), id="d1"),
        error_of(SagaMisuse, Decision.accept, ""),
        error_of(SagaMisuse, runtime.decide, "order", Decision.retry(), by=""),
        error_of(SagaMisuse, runtime.start, "order"),
    ]
    require_kept("runtime/decisions", "\n".join(lines))


def test_log_records(world, caplog):
    world.lasting = {"credit": "lost", "desk": "down"}
    for hook in ("lookup", "fence"):
        saga = runtime_for(world, credit(world, **{hook: lambda _: "maybe"})).start(f"bad-{hook}")
        saga.call("credit", ARGS)
        saga.finish()
    require_kept("runtime/log", "\n".join(dict.fromkeys(caplog.messages)))


def test_journal_errors(tmp_path):
    errors = [
        Leased("order", "web-2", 42),
        Superseded("order"),
        Superseded("order", 3),
        Parked("order", "its records are damaged"),
        WrittenOff("order", "its records are damaged"),
    ]
    lines = [f"{type(error).__name__}: {error}" for error in errors]
    for name, content in {"empty.db": "", "text.db": "text" * 100, "lost.db-wal": "log"}.items():
        (tmp_path / name).write_text(content)
        lines.append(error_of(JournalError, SqliteJournal, tmp_path / name.removesuffix("-wal")))
    require_kept("runtime/journal", "\n".join(lines).replace(str(tmp_path), "DIR"))


def test_parked_saga(world, tmp_path, caplog):
    path = tmp_path / "sagas.db"
    with SqliteJournal(path) as journal:
        with closing(runtime_for(world, credit(world), journal=journal)) as runtime:
            runtime.start("order").call("credit", ARGS)
        with closing(sqlite3.connect(path)) as db, db:
            db.execute("UPDATE record SET body = '{}' WHERE number = 3")
        runtime = runtime_for(world, credit(world), journal=journal)
        runtime.recover()
        refusal = error_of(DecisionRefused, runtime.decide, "order", Decision.retry(), by="anna")
    [case] = world.cases.values()
    lines = [*caplog.messages, refusal, case.title, case.cause, *case.todo]
    require_kept("runtime/parked", "\n".join(lines).replace(str(tmp_path), "DIR"))
