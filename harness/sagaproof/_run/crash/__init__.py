"""Crashes, simulated or in a forked process, and the state that survives them."""
