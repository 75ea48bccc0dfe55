"""The pytest plugin: runs explored tests, and prints and writes their reports."""
