"""Run the engine inside a Temporal workflow. Importing this package checks that a suitable SDK is there."""

try:
    import temporalio
    from temporalio.workflow import Info
except ModuleNotFoundError as error:
    raise ModuleNotFoundError(
        f"sagaproof.saga.temporal needs temporalio: {error}. Run: pip install 'temporalio>=1.16'",
        name=error.name,
    ) from error

if "first_execution_run_id" not in Info.__dataclass_fields__:
    raise ImportError(
        f"sagaproof.saga.temporal cannot use temporalio {temporalio.__version__}, whose workflows lack "
        "their first run id. Run: pip install 'temporalio>=1.16'"
    )
