"""An entry and its reversal cancel each other, although both rows stay."""

from collections.abc import Callable, Mapping
from typing import Any

import pytest
from tests.intercept.support import explored, findings

from sagaproof import Refusal, System, Table, ToolError, operation
from sagaproof.testing import check_system


def ledger(*, declares_amounts: bool = True) -> type[System]:
    declared = "amount" if declares_amounts else None

    class Book(System):
        name = "book"
        entries = Table()

        @operation(effect="compensable", ref="id", amount=declared, undo="reverse")
        def post(self, amount: int) -> Mapping[str, Any]:
            """Append an entry."""
            key = self.ids.next("entry")
            return self.entries.put(key, {"id": key, "amount": amount, "reverses": None})

        @operation(effect="compensable", ref="entry", amount=declared)
        def reverse(self, entry: str, amount: int | None = None) -> Mapping[str, Any]:
            key = self.ids.next("entry")
            return self.entries.put(
                key, {"id": key, "amount": -(amount or self.entries[entry]["amount"]), "reverses": entry}
            )

    return Book


def violations(unwind: Callable[[Any, str], object], *, amount: int = 100, declares: bool = True) -> set[str]:
    def saga(world: Any) -> str:
        world.book.entries.put("old", {"id": "old", "amount": amount, "reverses": None})
        unwind(world.direct.book, world.direct.book.post(amount=amount)["id"])
        return "compensated"

    campaign = explored(saga, "", systems=[ledger(declares_amounts=declares)])
    return {finding.split()[0] for finding in findings(campaign)}


@pytest.mark.parametrize("declares", [True, False])
@pytest.mark.parametrize("amount", [100, -100])
def test_an_entry_with_its_reversal_is_no_residue(amount: int, *, declares: bool) -> None:
    assert (
        violations(lambda book, entry: book.reverse(entry=entry), amount=amount, declares=declares) == set()
    )


def test_partial_reversals_that_add_up_are_no_residue() -> None:
    assert violations(lambda book, entry: [book.reverse(entry=entry, amount=n) for n in (30, 70)]) == set()


@pytest.mark.parametrize("declares", [True, False])
@pytest.mark.parametrize(
    "unwind",
    [
        lambda _book, _entry: None,
        lambda book, _entry: book.reverse(entry="old"),
        lambda book, entry: book.reverse(entry=entry, amount=60),
        lambda book, entry: [book.reverse(entry=entry) for _ in range(2)],
        lambda book, entry: [book.reverse(entry=one) for one in (entry, "old")],
    ],
    ids=["missing", "wrong entry", "partial", "double", "one more"],
)
def test_a_wrong_reversal_is_found(unwind: Callable[[Any, str], object], *, declares: bool) -> None:
    assert {"compensated-is-clean", "no-silent-residue"} <= violations(unwind, declares=declares)


def test_a_reversed_entry_and_a_fenced_one_come_to_the_same() -> None:
    def saga(world: Any) -> str:
        try:
            world.direct.book.post(amount=100, key="k1")
        except ToolError, OSError:
            world.direct.book.undo_by_key("post", "k1")
            return "compensated"
        return "completed"

    campaign = explored(saga, systems=[ledger()], faults=1, families=["lost answer", "late effect"])

    assert findings(campaign) == set()
    assert campaign.checks["undo-commutes"].held == 1


def test_such_a_ledger_keeps_the_contract_of_a_system() -> None:
    class Book(ledger()):  # type: ignore[misc]
        @operation(effect="compensable", ref="entry", amount="amount")
        def reverse(self, entry: str, amount: int | None = None) -> Mapping[str, Any]:
            """Reverse an entry once."""
            if entry not in self.entries:
                raise Refusal(404, "not_found", entry)
            if self.entries.where(reverses=entry):
                raise Refusal(409, "already_reversed", entry)
            return super().reverse(entry, amount)  # type: ignore[no-any-return]

    report = check_system(Book, examples={"post": {"amount": 100}})

    assert "undone" not in report.skipped
