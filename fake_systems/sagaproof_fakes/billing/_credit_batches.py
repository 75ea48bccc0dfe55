"""Bulk operations that issue and reverse credits."""

from collections.abc import Mapping
from typing import TYPE_CHECKING, Any

from sagaproof import Refusal, operation
from sagaproof_fakes.billing import _state
from sagaproof_fakes.billing._credits import Credits

if TYPE_CHECKING:
    from sagaproof.effects import Effect


class CreditBatches(Credits):
    """The operations on batches of credits."""

    @operation(
        effect="compensable",
        route="POST /credit-batches",
        status=201,
        ref="batch",
        undo="reverse_credits",
        bulk="items",
        meanwhile={"consumed": "_first_credit_spent"},
    )
    def issue_credits(self, *, items: list[Any]) -> dict[str, Any]:
        """Issue several credits. Each item has the arguments of `issue_credit`.

        Each item is issued or `refused` separately. If all are refused, the call fails like the first.
        """
        credits_: list[str] = []
        refused: list[Any] = []
        reasons: list[Refusal] = []
        for item in items:
            try:
                credits_.append(self._issue_item(item))
            except Refusal as refusal:
                refused.append(item)
                reasons.append(refusal)
        if not credits_:
            raise reasons[0] if reasons else Refusal(422, "no_items", "a batch has at least one credit")
        key = self._new_id(self.batches, "batch", None)
        self._insert(self.batches, {"id": key, "status": "issued", "credits": credits_})
        return {"batch": key, "credits": list(credits_), "refused": refused}

    @operation(
        effect="compensable",
        route="POST /credit-batches/{batch}/reverse",
        ref="batch",
    )
    def reverse_credits(self, *, batch: str) -> dict[str, Any]:
        """Reverse all credits of a batch that are not reversed yet; refused if one of them has been spent."""
        row = self._find(self.batches, batch)
        if row["status"] == "reversed":
            raise Refusal(409, "already_reversed", f"{batch} has been reversed")
        unreversed = [one for one in row["credits"] if self.credits[one]["status"] != "reversed"]
        for credit in unreversed:
            _state.reverse(self.credits[credit])
        for credit in unreversed:
            self.reverse_credit(credit_id=credit)
        self._update(self.batches, row, {"status": "reversed"})
        return {"batch": batch, "status": "reversed", "credits": unreversed}

    def _issue_item(self, item: Any) -> str:
        if not isinstance(item, Mapping) or not {"customer", "amount"} <= item.keys() <= _TAKEN:
            raise Refusal(422, "invalid_item", f"a credit has customer and amount, and at most {_TAKEN}")
        if item["amount"].__class__ is not int:
            raise Refusal(422, "invalid_item", f"an amount is in whole minor units, not {item['amount']!r}")
        return str(self.issue_credit(**item)["id"])

    def _first_credit_spent(self, effect: Effect) -> None:
        """The customer spends the first credit of a batch."""
        self.spend_credit(self.batches[str(effect.ref)]["credits"][0])


_TAKEN = frozenset({"customer", "amount", "currency", "invoice", "reference", "reason"})
