"""The desk: cases for a person, from open to resolved."""

import copy
from collections.abc import Mapping
from typing import Any, ClassVar

from sagaproof import Refusal, Table, invariant, operation
from sagaproof_fakes._records import STAMPS, Records, Row

__all__ = ["Desk"]

_STATUSES = ("open", "acknowledged", "resolved")


class Desk(Records):
    """Receives the escalations of a saga. A case holds the saga's state in its `package`."""

    name: ClassVar[str] = "desk"
    hosts: ClassVar[tuple[str, ...]] = ("desk.test",)
    sends: ClassVar[tuple[str, ...]] = ("case.resolved",)

    cases = Table(volatile=STAMPS)

    def __init__(self) -> None:
        super().__init__()
        self._resolutions: tuple[str, ...] = ()

    def add_case(self, case_id: str, *, title: str, package: Mapping[str, Any] | None = None) -> Row:
        """Set up a case that is open before the run begins, and return its row."""
        return self._open(self._new_id(self.cases, "case", case_id), title, package or {})

    def answer_cases(self, *resolutions: str) -> None:
        """Have a person resolve each new case at once, and optionally change the decision afterwards.

        Each decision sends a `case.resolved` event, and the last one counts.
        """
        self._resolutions = resolutions

    def reset(self) -> None:
        """Remove all cases and the automatic resolutions."""
        self._resolutions = ()
        super().reset()

    @operation(effect="convergent", route="POST /cases", status=201, ref="id", alert=True)
    def open_case(self, title: str, package: dict[str, Any]) -> Row:
        """Open a case with a title and a JSON package of details.

        The operation is convergent: while an identical case is unresolved, opening it again returns that
        case. Any other effect class would make an escalation something to undo, or a pivot.
        """
        if not title.strip():
            raise Refusal(422, "no_title", "a case needs a title")
        for row in self.cases.where(title=title, package=package):
            if row["status"] != "resolved":
                return row
        opened = self._open(self._new_id(self.cases, "case", None), title, package)
        row = opened
        for resolution in self._resolutions:
            row = self._update(self.cases, row, {"status": "resolved", "resolution": resolution})
            self.emit("case.resolved", row)
        return opened

    @operation(effect="convergent", route="POST /cases/{case_id}/acknowledge", ref="case_id")
    def acknowledge(self, case_id: str, by: str | None = None) -> Row:
        """Say that somebody works on a case; a resolved one is refused (409)."""
        row = self._find(self.cases, case_id)
        if row["status"] == "resolved":
            raise Refusal(409, "already_resolved", f"case {case_id} is resolved")
        return self._write(row, status="acknowledged", by=by or row["by"])

    @operation(effect="convergent", route="POST /cases/{case_id}/resolve", ref="case_id")
    def resolve(self, case_id: str, resolution: str = "") -> Row:
        """Close a case with what was decided; another decision afterwards is refused (409)."""
        row = self._find(self.cases, case_id)
        if row["status"] == "resolved" and row["resolution"] != resolution:
            raise Refusal(409, "already_resolved", f"case {case_id} was resolved with {row['resolution']!r}")
        after = self._write(row, status="resolved", resolution=resolution)
        if after is not row:
            self.emit("case.resolved", after)
        return after

    @operation(effect="read", route="GET /cases/{case_id}")
    def get_case(self, case_id: str) -> Row:
        """Read one case."""
        return self._find(self.cases, case_id)

    @operation(effect="read", route="GET /cases")
    def list_cases(self, status: str | None = None) -> Row:
        """Read all cases, or those with a status."""
        return {"data": list(self.cases.rows.values()) if status is None else self.cases.where(status=status)}

    @invariant
    def cases_make_sense(self) -> str:
        """Every case has a title and a known status."""
        for row in self.cases.rows.values():
            if not row["title"].strip() or row["status"] not in _STATUSES:
                return f"case {row['id']}, {row['title']!r}, is {row['status']!r}"
        return ""

    def _open(self, key: str, title: str, package: Mapping[str, Any]) -> Row:
        row = {
            "id": key,
            "title": title,
            "package": copy.deepcopy(dict(package)),  # the caller may go on with its own
            "status": "open",
            "by": None,
            "resolution": "",
        }
        return self._insert(self.cases, row)

    def _write(self, row: Row, **fields: Any) -> Row:
        if all(row[field] == value for field, value in fields.items()):
            return row
        return self._update(self.cases, row, fields)
