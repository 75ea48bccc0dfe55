"""The check behind `no_leftovers=`, which turns rows of the failure table into requirements."""

from collections.abc import Mapping, Sequence
from typing import Any

from sagaproof._checks.protocol import HELD, NOT_REACHED, Facts, Verdict, violated
from sagaproof._model.history import History
from sagaproof._model.plan import Plan
from sagaproof._model.redacted_names import is_named_by
from sagaproof._search.consequences import Consequences
from sagaproof.errors import UsageError


class NoLeftovers:
    """`forbidden` has the globs of the writes that must not stay, by plan. Raises `UsageError`."""

    slug = "no-leftovers"

    def __init__(self, entries: Mapping[Any, Any]) -> None:
        self.forbidden: dict[Plan, Sequence[str]] = {}
        for text, writes in entries.items():
            is_list = isinstance(writes, list | tuple) and all(isinstance(one, str) for one in writes)
            if not (isinstance(text, str) and Plan.parse(text) and is_list and writes):
                raise UsageError(
                    f"no_leftovers= has {text!r}: {writes!r}, which is not a plan with a list of writes",
                    advice='Write no_leftovers={"mail.send.1=422": ["billing.create_invoice"]}.',
                )
            self.forbidden[Plan.parse(text)] = writes

    def applies(self, facts: Facts) -> bool:  # noqa: ARG002
        """Return False, since its plans are always run and the search need not reach them."""
        return False

    def judge(self, history: History) -> Verdict:
        """Return the verdict for one run."""
        globs = self.forbidden.get(history.plan)
        if globs is None:
            return NOT_REACHED
        consequences = Consequences(history, history.twin or history)
        left = [one for one in consequences.stays if any(is_named_by(one.full, glob) for glob in globs)]
        if not left or consequences.state == "completed":
            return HELD
        return violated(
            f"the failure leaves {', '.join(dict.fromkeys(effect.full for effect in left))} behind",
            because="no_leftovers= forbids that. Compensate the write, or make it after the call that fails",
            calls=[effect.call for effect in left],
        )
