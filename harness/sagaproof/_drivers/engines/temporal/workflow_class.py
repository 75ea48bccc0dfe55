"""Recognize a Temporal workflow in `saga=`, without importing the SDK."""

import inspect
from dataclasses import dataclass
from typing import Any

from sagaproof.errors import UsageError


@dataclass(frozen=True, slots=True)
class WorkflowClass:
    """A class that is decorated with `@workflow.defn`."""

    cls: type


def workflow_of(saga: object) -> WorkflowClass | None:
    """Return the workflow of a class or of its `run` method, and None for anything else."""
    if not (inspect.isclass(saga) or inspect.isfunction(saga)):
        return None
    definition: Any = getattr(saga, "__temporal_workflow_definition", None)
    if definition is None:
        return None
    if definition.name is None:
        raise UsageError(
            f"saga={definition.cls.__name__} is a dynamic workflow, which has no name to recognize it by",
            advice="Pass a workflow that has a name.",
        )
    return WorkflowClass(definition.cls)
