"""A bug in which an undo reverts only a part of the effect."""

from sagaproof_scenarios.planted.plant import plant
from sagaproof_scenarios.planted.reference import Entry, Reference, Step
from sagaproof_scenarios.planted.retries import Result, send
from sagaproof_scenarios.planted.services import SALES
from sagaproof_scenarios.planted.steps import BOOKING

DEAL = Step("deal", "sales", "create_deal", lambda _: {"account": "acme", "title": "4921"})
DEAL_FIRST = (DEAL, BOOKING)


class ReleasesQuota(Reference):
    """Correct: deletes the deal, and also releases its quota."""

    def undo_by_key(self, entry: Entry) -> Result:
        """Undo the step, and release the quota if a deal had been created."""
        result = super().undo_by_key(entry)
        if entry.step is not DEAL or not result.is_undone or result.response.get("state") == "fenced":
            return result
        sales = self.world.direct.sales
        release = lambda: sales.release_quota(account="acme", key="order-4921-quota")  # noqa: E731
        return send(release, self.undo_attempts, needs="used")


SYSTEMS = ("billing", "ledger", "mail", "desk", SALES)

PLANTED = (
    plant("M26", "incomplete-undo", "A deal is deleted, but its quota is not released.", Reference,
          DEAL_FIRST, expect=("compensated-is-clean", "no-silent-residue"), systems=SYSTEMS),
)  # fmt: skip
