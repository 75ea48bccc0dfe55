"""Intercept the calls that reach a `Mock`, or a function that a test has patched in."""
