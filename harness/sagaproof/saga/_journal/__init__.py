"""Journal storage: idempotency keys, saga state, leases and the SQLite implementation."""
