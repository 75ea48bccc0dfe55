"""Decide from evidence how a mocked function fails, if it belongs to no library of the table."""

import ast
from collections.abc import Iterator
from functools import lru_cache
from types import FunctionType
from typing import Any, Literal, NamedTuple

from sagaproof._intercept.failures.assumed import assumed_error, fitting_errors, imported_library
from sagaproof._intercept.failures.construction import construct
from sagaproof._intercept.failures.evidence import classes_in, occasion_of, seen_on
from sagaproof._intercept.failures.failed_call import FailedCall
from sagaproof._intercept.failures.libraries import library_of
from sagaproof._intercept.failures.source import definition_of, error_classes, value_of
from sagaproof._intercept.failures.wrapper_source import UNKNOWN, Reading
from sagaproof._wire.messages import Failure, Response, Target


class Form(NamedTuple):
    """The `error` that a call raises, or else the `value` that it returns.

    The `basis` is "likely" if the evidence leaves a choice, and "assumed" if there is none. It is "partial"
    if the real function does more than its mock can, such as logging the failure.
    """

    basis: Literal["known", "likely", "assumed", "partial"]
    error: Exception | None = None
    value: Any = None


class Wrapper(NamedTuple):
    """A function with this dotted `name`, whose code is in `modules`. None of that code is ever called.

    `owner` is its class, `fake` the function that the test has put in its place, and `lines` the evidence.
    """

    name: str
    modules: tuple[str, ...]
    function: Any = None
    owner: type | None = None
    fake: Any = None
    lines: tuple[str, ...] = ()

    def form(self, failed: FailedCall) -> Form:
        """Return how it reports a failure, by the strongest evidence."""
        form = self._of_real_run(failed) or self._of_source(failed) or self._of_classes(failed)
        return form or Form("assumed", assumed_error(self.modules, failed))

    def _of_real_run(self, failed: FailedCall) -> Form | None:
        seen = seen_on(occasion_of(failed), self.lines)
        if len(seen) != 1:
            return None  # several forms depend on the arguments, or on which request fails
        verb, value = seen[0]
        if verb != "raises":
            return Form("known" if verb == "returns" else "partial", value=ast.literal_eval(value))
        for kind in classes_in(seen):
            library = library_of(kind.__module__) or imported_library(self.modules)
            error = None if library is None else library.error(failed)
            is_of_library = isinstance(error, kind) and library_of(kind.__module__) is not None
            return Form("known", error if is_of_library else construct(kind, failed, library))
        return None

    def _of_source(self, failed: FailedCall) -> Form | None:
        reading = Reading(failed)
        is_readable = self.function and _is_readable(
            self.function, self.owner, failed.failure or failed.status
        )
        end = reading.end_of(self.function, self.owner) if is_readable else None
        if end is None:
            return None
        if end.raises and not reading.is_guess:
            return Form("known", end.value)
        form = self._of_side_effects(failed) if reading.is_guess or end.value is UNKNOWN else None
        if form is not None and form.basis == "known":
            return form._replace(basis="likely")
        if end.raises:
            return Form("likely", end.value)
        if end.value is UNKNOWN:
            return Form("partial", assumed_error(self.modules, failed))
        return Form("partial" if reading.is_guess or reading.does_more else "known", value=end.value)

    def _of_side_effects(self, failed: FailedCall) -> Form | None:
        kinds = tuple(classes_in(seen_on(None, self.lines)))
        errors = fitting_errors(kinds, failed, imported_library(self.modules))
        if not errors:
            return None
        # A test that raises RuntimeError("boom") means any failure.
        is_known = len(errors) == 1 and isinstance(errors[0], kinds) and type(errors[0]) is not RuntimeError
        return Form("known" if is_known else "likely", errors[0])

    def _of_classes(self, failed: FailedCall) -> Form | None:
        form = self._of_side_effects(failed)
        if form is not None and form.basis == "known":
            return form
        seen = [one for line in self.lines for one in seen_on(line.split()[0], [line])]
        kinds = [*classes_in(seen), *_raised_in(self.function), *_raised_in(self.fake)]
        errors = fitting_errors(kinds, failed, imported_library(self.modules))
        return Form("likely", errors[0]) if errors else form


@lru_cache(maxsize=1024)
def _is_readable(function: FunctionType, owner: type | None, failure: Failure | int) -> bool:
    """Whether the source decides anything. A search that finds no request is the longest, so it is cached."""
    outcome = failure if isinstance(failure, Failure) else Response(failure, body=b"{}")
    return Reading(FailedCall(outcome, Target.call("", ""))).end_of(function, owner) is not None


def _raised_in(function: FunctionType | None) -> Iterator[type[Exception]]:
    if function is None or (definition := definition_of(function.__code__)) is None:
        return
    for node in ast.walk(definition):
        if isinstance(node, ast.Raise):
            raised = node.exc.func if isinstance(node.exc, ast.Call) else node.exc
            yield from error_classes(value_of(raised, function.__globals__))
