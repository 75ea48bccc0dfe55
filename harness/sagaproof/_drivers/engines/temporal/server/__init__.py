"""A stand-in for the Temporal server and for the Rust core of the SDK, which runs on the test's event loop.

The Python SDK is unchanged: it polls for activations and activity tasks, and sends back their completions.
The stand-in consists of callbacks and starts no tasks, so that it does everything in the same order in every
run. `tests/temporal/test_agreement.py` compares it with the real server.
"""
