"""Judge updates and commits by the values that they write. `judge.py` is the entry point."""
