"""`pytest --saga-audit`: explore the external writes of a whole test suite, without any declaration."""
