"""Escalation cases: their content, text and redaction, and the desks that receive them."""
