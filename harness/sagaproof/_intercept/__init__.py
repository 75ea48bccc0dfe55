"""Interceptors: one module per client library, and the dispatcher that connects them to the gate."""
