"""Drivers start, feed and restart the code under test, and read the outcome that it reports."""
