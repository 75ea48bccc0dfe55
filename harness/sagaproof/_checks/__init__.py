"""Checks turn a history into a verdict."""
