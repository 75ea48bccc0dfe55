"""Intercept HTTP requests, direct calls, wrapped functions and stores, and pass them to the gate."""
