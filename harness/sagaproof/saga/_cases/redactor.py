"""Redact the output of one saga, using the configured field names and the secrets in its arguments."""

from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any, Final

from sagaproof.saga._cases.case import Case, CaseStep
from sagaproof.saga._journal.state import SagaState
from sagaproof.saga.redaction import redact_data, redact_text, secrets_in

_CONTENT: Final = frozenset(
    {
        *("args", "before", "answer", "error", "undo_error", "undo_how", "handled"),
        *("goal", "cause", "todo", "notes", "decisions", "how", "text", "why"),
    }
)
"""The fields of cases and records that can hold a credential. Ids, keys and references are left as they are,
since a person needs them to act."""


class Redactor:
    """Redacts text, records and cases of a saga, which may still be running."""

    def __init__(self, state: SagaState, names: Iterable[str] = ()) -> None:
        self._state = state
        self._names = tuple(names)
        self._values: frozenset[str] = frozenset()
        self._steps_read = 0

    @property
    def names(self) -> tuple[str, ...]:
        """The user's field names: those of this runtime and those with which the saga was started."""
        return (*self._names, *self._state.redact)

    def text(self, text: str, args: object = None) -> str:
        """Redact a text. `args` are the arguments of a call that is not in the journal."""
        return redact_text(text, self.names, self._known() | secrets_in(args, self.names))

    def data(self, value: Any) -> Any:
        """Redact a JSON value."""
        return redact_data(value, self.names, self._known())

    def fields(self, body: Mapping[str, Any]) -> dict[str, Any]:
        """Redact the body of a record, or one part of a case."""
        shown = {name: self.data(value) if name in _CONTENT else value for name, value in body.items()}
        if isinstance(steps := body.get("steps"), dict):  # of a decision: what was done about each call id
            shown["steps"] = {call_id: self.data(done) for call_id, done in steps.items()}
        return shown

    def steps(self, steps: Iterable[CaseStep]) -> tuple[CaseStep, ...]:
        """Redact steps before a case quotes and shortens them."""
        names = _CONTENT & CaseStep.__dataclass_fields__.keys()
        return tuple(
            replace(step, **{name: self.data(getattr(step, name)) for name in names}) for step in steps
        )

    def case(self, package: Mapping[str, Any]) -> Case:
        """Read a case from its package, which an earlier release may have journalled unredacted."""
        shown = self.fields(package)
        for name in ("steps", "undo_failures"):
            shown[name] = [self.fields(item) for item in package[name]]
        if package.get("question") is not None:
            shown["question"] = self.fields(package["question"])
        return Case.from_json(shown)

    def _known(self) -> frozenset[str]:
        if len(self._state.steps) > self._steps_read:
            steps = list(self._state.steps.values())
            self._values |= secrets_in([step.args for step in steps[self._steps_read :]], self.names)
            self._steps_read = len(steps)
        return self._values
