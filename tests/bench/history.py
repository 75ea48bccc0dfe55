"""What a long history adds to `resume`, to opening the journal and to an idle `recover`.

Run `./dev exec python -m tests.bench.history`. Both journals are files, and are measured in turn by the wall
clock. The figures are medians, and go to the benchmark page.
"""

import statistics
import tempfile
import time
import zlib
from collections import defaultdict
from contextlib import ExitStack
from pathlib import Path

from tests.bench.markdown import PAGE, table_of, with_part
from tests.bench.provenance import stamp
from tests.bench.runtime import ARGS, issue_credit

from sagaproof.saga import Runtime, SqliteJournal
from sagaproof.saga._journal.sqlite import _APPEND, _row

SIZES = (100, 100_000)


def saga_id(number):
    """Spread the ids over the index, as real ones are."""
    return f"{zlib.crc32(str(number).encode()):08x}-{number}"


def fill(path, size):
    """Store copies of a completed saga of one call."""
    with SqliteJournal(path) as journal:
        with Runtime([issue_credit], journal=journal).start(saga_id(0)) as saga:
            saga.call("issue_credit", ARGS)
        records = list(enumerate(journal.read(saga.id), start=1))
        with journal.transaction("set-up") as connection:
            for number in range(1, size):
                connection.executemany(_APPEND, [_row(saga_id(number), *record) for record in records])


def measured(sizes=SIZES, rounds=50):
    """Return the seconds of each operation at each size."""
    samples = defaultdict(lambda: defaultdict(list))

    def timed(name, size, function, *args):
        began = time.perf_counter()
        result = function(*args)
        samples[name][size].append(time.perf_counter() - began)
        return result

    with tempfile.TemporaryDirectory() as folder, ExitStack() as journals:
        paths = {size: Path(folder) / f"{size}.db" for size in sizes}
        runtimes = {}
        for size, path in paths.items():
            fill(path, size)
            runtimes[size] = Runtime([], journal=journals.enter_context(SqliteJournal(path)))
        for number in range(rounds):
            for size, runtime in runtimes.items():
                timed("resume, new saga", size, runtime.resume, saga_id(size + number)).finish()
                timed("resume, finished saga", size, runtime.resume, saga_id(number % size))
                timed("idle recover", size, runtime.recover)
                timed("open", size, SqliteJournal, paths[size]).close()
    return {name: [statistics.median(times[size]) for size in sizes] for name, times in samples.items()}


if __name__ == "__main__":
    rows = [
        [operation, f"{small * 1000:.2f}", f"{large * 1000:.2f}", f"**{large / small:.2f}**"]
        for operation, (small, large) in measured().items()
    ]
    table = table_of(["operation", f"ms at {SIZES[0]:,}", f"ms at {SIZES[1]:,}", "ratio"], rows)
    print(table)
    PAGE.write_text(with_part(PAGE.read_text(encoding="utf-8"), "history", table), encoding="utf-8")
    stamp(PAGE, "history")
