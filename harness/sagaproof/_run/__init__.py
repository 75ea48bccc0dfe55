"""Run a script under a plan in a fresh world, and record the history."""
