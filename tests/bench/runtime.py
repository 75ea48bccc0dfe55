"""What the runtime adds to a call of a tool, with the journal in memory and in a file."""

import tempfile
from contextlib import contextmanager, nullcontext
from functools import partial
from pathlib import Path

from tests.bench.rounds import Benchmark, medians

from sagaproof.saga import Runtime, SqliteJournal, Step, tool

ARGS = {"customer": "cus_7", "amount": 250000, "reference": "4921"}


def reverse_credit(step: Step, *, key: str) -> None:
    """Never called: nothing that is timed is undone."""


@tool(effect="compensable", undo=reverse_credit, ref="id")
def issue_credit(customer: str, amount: int, reference: str, *, key: str) -> dict:
    """Answer at once, so that all the time is the runtime's."""
    return {"id": "cr_1", "customer": customer, "amount": amount, "reference": reference, "key": key}


def measure(rounds=9, calls=150):
    """Return the seconds that a call takes beyond the bare function."""
    bare = partial(issue_credit, **ARGS, key="order-4921/call_1")
    benchmarks = (
        Benchmark("bare", lambda: nullcontext(bare), calls * 20),
        Benchmark("memory", partial(saga_call, ":memory:"), calls * 4),
        Benchmark("file", saga_call_on_file, calls, waits=True),
    )
    seconds = medians(benchmarks, rounds)
    return {journal: seconds[journal] - seconds["bare"] for journal in ("memory", "file")}


@contextmanager
def saga_call(path):
    with SqliteJournal(path) as journal:
        saga = Runtime([issue_credit], journal=journal).start("order-4921")
        yield partial(saga.call, "issue_credit", ARGS)


@contextmanager
def saga_call_on_file():
    with tempfile.TemporaryDirectory() as folder, saga_call(Path(folder, "sagas.db")) as call:
        yield call


def rows(figures):
    memory, file = figures["memory"] * 1e3, figures["file"] * 1e3
    return [("A call through the runtime", f"{memory:.2f} ms more; {file:.2f} ms with the journal on disk")]
