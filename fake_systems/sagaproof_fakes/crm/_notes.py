"""Internal notes and public replies on tickets."""

from typing import TYPE_CHECKING, Any

from sagaproof import Refusal, Table, invariant, operation
from sagaproof_fakes._records import ARCHIVED, STAMPS, Row
from sagaproof_fakes.crm._tickets import Tickets

if TYPE_CHECKING:
    from sagaproof.effects import Effect


class Notes(Tickets):
    """Notes, one by one or on many tickets at once, and replies, which cannot be unsaid."""

    notes = Table(gone=ARCHIVED, volatile=STAMPS)
    batches = Table(volatile=STAMPS)
    replies = Table(volatile=STAMPS)

    @operation(
        effect="reversible",
        route="POST /tickets/{ticket_id}/notes",
        status=201,
        ref="id",
        undo="delete_note",
        meanwhile={"meddled": "_note_edited"},
    )
    def add_note(self, ticket_id: str, text: str) -> Row:
        """Write a note that only colleagues see."""
        self._writable(ticket_id, None)
        return self._note(ticket_id, text)

    @operation(effect="reversible", route="DELETE /notes/{note_id}", ref="note_id")
    def delete_note(self, note_id: str) -> Row:
        """Remove a note."""
        row = self._find(self.notes, note_id)
        self.notes.drop(note_id)
        return row

    @operation(
        effect="reversible",
        route="POST /note-batches",
        status=201,
        ref="batch",
        undo="delete_notes",
        bulk="ticket_ids",
        meanwhile={"meddled": "_note_edited"},
    )
    def add_notes(self, ticket_ids: list[Any], text: str) -> Row:
        """Add the same note to several tickets. Each may be `refused`; if all are, the call gets 409."""
        writable = [one for one in ticket_ids if self._takes_notes(one)]
        if not writable:
            raise Refusal(409, "none_writable", f"no ticket of {ticket_ids!r} takes a note")
        notes = [self._note(one, text)["id"] for one in writable]
        key = self._new_id(self.batches, "batch", None)
        self._insert(self.batches, {"id": key, "notes": notes})
        refused = [one for one in ticket_ids if one not in writable]
        return {"batch": key, "notes": notes, "refused": refused}

    @operation(effect="reversible", route="DELETE /note-batches/{batch}", ref="batch")
    def delete_notes(self, batch: str) -> Row:
        """Remove the notes of a batch that are still there."""
        row = self._find(self.batches, batch)
        for note in row["notes"]:
            if note in self.notes:
                self.notes.drop(note)
        self.batches.drop(batch)
        return row

    @operation(effect="irreversible", route="POST /tickets/{ticket_id}/replies", status=201, ref="id")
    def add_public_reply(self, ticket_id: str, text: str) -> Row:
        """Send a reply to the customer. This cannot be undone."""
        self._writable(ticket_id, None)
        key = self._new_id(self.replies, "reply", None)
        return self._insert(self.replies, {"id": key, "ticket": ticket_id, "text": text})

    @operation(effect="read", route="GET /tickets/{ticket_id}/notes")
    def list_notes(self, ticket_id: str) -> Row:
        """Read the notes on a ticket, the oldest first."""
        self._find(self.tickets, ticket_id)
        return {"data": self.notes.where(ticket=ticket_id)}

    @operation(effect="read", route="GET /tickets/{ticket_id}/replies")
    def list_replies(self, ticket_id: str) -> Row:
        """List the replies on a ticket, oldest first."""
        self._find(self.tickets, ticket_id)
        return {"data": self.replies.where(ticket=ticket_id)}

    @invariant
    def notes_and_replies_have_their_ticket(self) -> str:
        """No note or reply refers to a missing ticket."""
        for row in (*self.notes.rows.values(), *self.replies.rows.values()):
            if row["ticket"] is not None and row["ticket"] not in self.tickets:
                return f"{row['id']} is on ticket {row['ticket']!r}, which is not there"
        return ""

    def _note_edited(self, effect: Effect) -> None:
        """A colleague edits a note, of a batch the first."""
        note = next(change.key for change in effect.changes if change.table == "notes")
        row = self._find(self.notes, note)
        self._write(self.notes, row, text=f"{row['text']} (edited)")

    def _note(self, ticket_id: str, text: str) -> Row:
        key = self._new_id(self.notes, "note", None)
        return self._insert(self.notes, {"id": key, "ticket": ticket_id, "text": text})

    def _takes_notes(self, ticket_id: object) -> bool:
        row = self.tickets.get(str(ticket_id))
        return row is not None and row["status"] != "closed"
