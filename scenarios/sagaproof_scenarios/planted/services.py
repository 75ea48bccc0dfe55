"""Two fakes with difficult compensations: one is not idempotent, and the other is incomplete."""

from typing import Any, ClassVar

from sagaproof import Refusal, System, Table, operation

HOTEL = "sagaproof_scenarios.planted.services:Hotel"
SALES = "sagaproof_scenarios.planted.services:Sales"


class Hotel(System):
    """Room bookings. `book` ignores keys but rejects a booked room, and each cancellation adds a row."""

    name: ClassVar[str] = "hotel"

    rooms = Table(gone={"status": ("cancelled",)})
    cancellations = Table(gone={"kind": ("cancellation",)})

    @operation(effect="reversible", ref="room", key=False, undo="cancel")
    def book(self, *, room: str, guest: str) -> dict[str, Any]:
        """Book a room that is free."""
        row = self.rooms.get(room)
        if row is not None and row["status"] == "booked":
            raise Refusal(409, "room_taken", f"room {room} is booked")
        return dict(self.rooms.put(room, {"room": room, "guest": guest, "status": "booked"}))

    @operation(effect="reversible", ref="room")
    def cancel(self, *, room: str) -> dict[str, Any]:
        """Cancel a booking. A request with another key cancels it again."""
        if room not in self.rooms:
            raise Refusal(404, "not_found", f"room {room} was never booked")
        self.rooms.patch(room, status="cancelled")
        line = self.ids.next("cancellation")
        return dict(self.cancellations.put(line, {"kind": "cancellation", "room": room}))

    @operation(effect="read", ref="room")
    def get_room(self, *, room: str) -> dict[str, Any]:
        """Read the status and guest of a room."""
        return dict(self.rooms.get(room) or {"room": room, "guest": None, "status": "free"})


class Sales(System):
    """Deals that count against a quota. Deleting a deal does not release its quota."""

    name: ClassVar[str] = "sales"

    accounts = Table()
    deals = Table()

    def add_account(self, account: str) -> None:
        """Set up an account."""
        self.accounts.put(account, {"used": 0, "last_deal": None})

    @operation(effect="reversible", ref="id", undo="delete_deal")
    def create_deal(self, *, account: str, title: str) -> dict[str, Any]:
        """Create a deal, which uses one unit of the quota."""
        key = self.ids.next("deal")
        self.accounts.patch(account, used=self.accounts[account]["used"] + 1, last_deal=title)
        return dict(self.deals.put(key, {"id": key, "account": account, "title": title}))

    @operation(effect="reversible", ref="deal")
    def delete_deal(self, *, deal: str) -> dict[str, Any]:
        """Delete a deal without releasing its quota."""
        if deal not in self.deals:
            raise Refusal(409, "already_deleted", f"there is no deal {deal}")
        self.deals.drop(deal)
        return {"id": deal}

    @operation(effect="reversible", ref="account")
    def release_quota(self, *, account: str) -> dict[str, Any]:
        """Release one unit of the quota."""
        used = self.accounts[account]["used"] - 1
        return dict(self.accounts.patch(account, used=used, last_deal=None))
