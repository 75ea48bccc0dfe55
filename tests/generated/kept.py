"""Write a generated saga as one call, so that what a soak has found is replayed without its seed."""

from tests.generated.operations import PIVOTS, UNDOABLE
from tests.generated.sagas import CORRECT, STYLES, Saga, Step

OPERATIONS = {operation.name: operation for operation in UNDOABLE + PIVOTS}
DEFAULTS = {name: values[0] for name, values in STYLES.items()}


def saga(steps, bug=CORRECT, level="basic", target=None, **style):
    """Build a saga from "operation=value ...". `target` names the operation that has the bug."""
    pairs = [step.split("=") for step in steps.split()]
    made = tuple(Step(OPERATIONS[name], int(value) if value.isdigit() else value) for name, value in pairs)
    return Saga(made, **DEFAULTS | style, level=level, bug=bug, target=target and OPERATIONS[target])


def call_of(generated):
    """Return the source of the call of `saga` that builds a generated saga."""
    steps = " ".join(f"{step.operation.name}={step.value}" for step in generated.steps)
    arguments = [repr(steps), repr(generated.bug), repr(generated.level)]
    if generated.target is not None:
        arguments.append(f"target={generated.target.name!r}")
    for name, default in DEFAULTS.items():
        if getattr(generated, name) != default:
            arguments.append(f"{name}={getattr(generated, name)!r}")
    return f"saga({', '.join(arguments)})"
