"""Run the engine inside a Temporal workflow. Importing this package checks that a suitable SDK is there."""

from sagaproof.saga._versions import requires

with requires("sagaproof.saga.temporal", "temporalio"):
    import temporalio  # noqa: F401
