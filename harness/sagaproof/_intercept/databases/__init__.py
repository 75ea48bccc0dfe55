"""The user's own database as a system: its commits get faults, and their row changes are effects."""
