"""Immutable values that all other layers share. Nothing here uses I/O, a clock or randomness."""
