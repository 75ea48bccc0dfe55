"""File journals that are read after a torn write or corruption.

The correct journal verifies each line. A torn last line was never acknowledged and is ignored: its call was
not sent, or is repeated with the same key. Any other damage raises an error.
"""

import json
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from sagaproof import Scenario, World, stores
from sagaproof.planted import Planted
from sagaproof_scenarios.planted.reference import Reference
from sagaproof_scenarios.planted.steps import PAIR, SYSTEMS, set_up


class Unreadable(Exception):
    """A record is corrupt."""


class FileJournal:
    """Correct: a journal of JSON lines, each with a checksum."""

    def __init__(self, path: Path) -> None:
        self.path = path

    def append(self, record: dict[str, Any]) -> None:
        """Append a line, dropping a torn one before it."""
        whole = self.path.read_bytes() if self.path.exists() else b""
        text = json.dumps(record)
        line = f"{text}\t{sum(text.encode())}\n".encode()
        self.path.write_bytes(whole[: whole.rfind(b"\n") + 1] + line)

    def __iter__(self) -> Iterator[dict[str, Any]]:
        """Yield the records, or raise `Unreadable`."""
        lines = self.path.read_bytes().split(b"\n") if self.path.exists() else []
        for line in lines[:-1]:
            text, _, check = line.partition(b"\t")
            if str(sum(text)).encode() != check:
                raise Unreadable(f"{self.path.name} is damaged: look at the saga by hand")
            yield json.loads(text)


class IgnoresCorruption(FileJournal):
    """Treats an unreadable journal as empty."""

    def __iter__(self) -> Iterator[dict[str, Any]]:
        """Return the records, or none if any cannot be parsed."""
        text = self.path.read_text(encoding="utf-8", errors="replace") if self.path.exists() else ""
        try:
            records = [json.loads(line.partition("\t")[0]) for line in text.splitlines()]
        except ValueError:
            records = []
        return iter(records)


class FromFile(Reference):
    """The reference saga on a file journal. An empty journal means that no step was started."""

    def __init__(self, world: World, lines: FileJournal) -> None:
        super().__init__(world, PAIR, [])
        self.lines = lines
        self.write = world.durable(lines.append, name="journal.append", store=stores.file(lines.path))

    def recover(self) -> str:
        """Resume the saga if a step was started."""
        self.journal = list(self.lines)
        self.load()
        return super().recover() if self.entries else self.end("refused")


def _story(name: str, story: str, kind: type[FileJournal]) -> Scenario:
    def body(world: World) -> str:
        set_up(world)
        return FromFile(world, kind(world.path / "journal")).run()

    def recover(world: World) -> str:
        return FromFile(world, kind(world.path / "journal")).recover()

    return Scenario(name, story, SYSTEMS, body=body, recover=recover)


def _planted(name: str, bug: str, story: str, kind: type[FileJournal], **more: Any) -> Planted:
    return Planted(name, bug, story, _story(name, story, kind), **more)


PLANTED = (
    _planted("damaged-journal", "recovery", "An unreadable journal is treated as empty.", IgnoresCorruption,
             expect=("corrupt-journal-is-loud",), faults=1),
)  # fmt: skip

CONTROLS = (
    _planted("REF-lines", "control",
             "Reads intact records, looks up a partial one by key, and reports corruption.", FileJournal,
             faults=2, families=("store", "crash")),
)  # fmt: skip
