"""The state of a run: systems with their tables and idempotency keys, the clock, ids and the event log."""
