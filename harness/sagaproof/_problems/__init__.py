"""Trace findings to the mistakes that cause them, and say how to fix each."""
