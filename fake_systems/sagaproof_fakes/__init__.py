"""Stateful fakes of external services. Each is imported on first use."""

lazy from sagaproof_fakes.billing import Billing
lazy from sagaproof_fakes.crm import Crm
lazy from sagaproof_fakes.desk import Desk
lazy from sagaproof_fakes.ledger import Ledger
lazy from sagaproof_fakes.mail import Mail

__all__ = ["Billing", "Crm", "Desk", "Ledger", "Mail"]
