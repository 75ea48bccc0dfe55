"""Fault injection: the gate applies a plan to calls, events and writes. No client library is used here."""
