"""The saga engine, shared by the sync and async runtimes."""
