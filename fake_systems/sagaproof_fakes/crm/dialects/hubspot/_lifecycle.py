"""The lifecycle stage of a contact, which moves only forward unless it is cleared first."""

from typing import Final

from sagaproof_fakes._records import Row
from sagaproof_fakes.crm.dialects.hubspot._properties import KINDS

STAGE: Final = "lifecyclestage"
DEFAULT_STAGES: Final = (
    "subscriber",
    "lead",
    "marketingqualifiedlead",
    "salesqualifiedlead",
    "opportunity",
    "customer",
    "evangelist",
    "other",
)


def stage_of(contact: Row) -> str | None:
    """Return the stage of a contact, or None if it is cleared."""
    return KINDS["contacts"].properties(contact)[STAGE]
