"""In-memory ledgers and carts, as tests usually have them."""

import pytest
from tests.intercept.support import explored, findings
from tests.messages import assert_any_message

from sagaproof import observed, write


class Ledger:
    def __init__(self):
        self.entries = []

    def post(self, amount):
        self.entries.append(amount)
        return f"e{len(self.entries)}"

    def reverse(self, entry_id):
        self.entries.append(-self.entries[int(entry_id[1:]) - 1])
        return f"e{len(self.entries)}"

    def broken_reverse(self, entry_id):
        return self.entires[entry_id]


def transfer(undo, times=1):
    def saga():
        ledger = Ledger()
        entry = ledger.post(-5)
        try:
            ledger.post(5)
        except Exception:
            for _ in range(times):
                getattr(ledger, undo)(entry)
            raise

    return explored(saga, "ledger.post.2=422", systems=[observed(Ledger, writes=[write("post", undo=undo)])])


def test_one_reversal_is_correct():
    assert findings(transfer("reverse")) == set()


def test_a_second_reversal_with_a_new_id_is_found():
    assert "undone-once ledger.post.2=422" in findings(transfer("reverse", times=2))


def test_a_typo_in_a_mock_is_named_with_its_line():
    campaign = transfer("broken_reverse")
    assert campaign.unchecked == ["errors in mocks"]
    assert_any_message(campaign.notes, "'entires'", f"{__file__}:")


class Carts:
    def __init__(self):
        self.carts = {}

    def create(self, cart_id):
        self.carts[cart_id] = []
        return cart_id

    def add(self, cart_id, sku):
        self.carts[cart_id].append(sku)

    def delete(self, cart_id):
        self.carts.pop(cart_id, None)


@pytest.mark.parametrize(
    ("deletes", "fault", "checks"),
    [
        (True, "422", set()),
        (False, "422", {"no-silent-residue"}),
        (True, "outage", {"no-silent-residue"}),
    ],
)
def test_deleting_a_cart_undoes_its_items(deletes, fault, checks):
    def saga():
        carts = Carts()
        carts.create("c1")
        try:
            for sku in ("mug", "lamp", "rug"):
                carts.add("c1", sku)
        except Exception:
            if deletes:
                carts.delete("c1")
            raise

    writes = [write("create", undo="delete"), write("add", undo="delete", ref="cart_id")]
    campaign = explored(saga, f"carts.add.3={fault}", systems=[observed(Carts, writes=writes)])
    assert {text.split()[0] for text in findings(campaign)} == checks
