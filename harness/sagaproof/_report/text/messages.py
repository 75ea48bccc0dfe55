"""Sort what a campaign reports besides its problems into gaps, warnings, and notes that need -v."""

from typing import Final, Literal, NamedTuple

from sagaproof._checks import catalogue
from sagaproof._model.notice import is_uncalled_service
from sagaproof._report.formatting import plural
from sagaproof._report.schema import NoticePart, ScenarioPart

_GAP_NAMES: Final = {
    "check": "checks never reached",
    "sometimes": "required states",
    "undo": "compensations never run",
    "uncalled": "tools never called",
    "unused": "writes never called",
    "when": "conditions never met",
}
"""How a summary line names a gap, by the kind of its notice. An "unchecked" notice brings its own name.

"uncompensated" is absent because a correct saga never compensates its last step, so the gap never closes.
"""

_BUILT_IN_CHECKS: Final = frozenset(check.slug for check in catalogue.ALL)


class Message(NamedTuple):
    """A gap is something that was not tested. A warning deserves a look. A note calls for no action."""

    kind: Literal["gap", "warning", "note"]
    text: str

    def __str__(self) -> str:
        return f"{self.kind}: {self.text}"


def notice_messages(scenario: ScenarioPart, *, verbose: bool) -> list[Message]:
    """Return the notices that do not fail a scenario: gaps, warnings and, with `verbose`, notes."""
    messages = []
    for notice in scenario.notices:
        if notice.fails or not notice.text:
            continue
        if _is_note(notice):
            if verbose:
                messages.append(Message("note", notice.text))
        else:
            messages.append(Message("warning" if notice.kind == "note" else "gap", notice.text))
    order = ("gap", "warning", "note")
    return sorted(dict.fromkeys(messages), key=lambda message: order.index(message.kind))


def effect_warnings(scenario: ScenarioPart, *, verbose: bool = True) -> list[Message]:
    """Return a warning for each effect that the level allows to remain, with the plan that shows it.

    Without `verbose`, the escalated ones are only counted.
    """
    listed = [warning for warning in scenario.warnings if verbose or not warning.is_escalated]
    texts = [f"{warning.text} ({warning.plan or 'no fault'}) [{warning.kind}]" for warning in listed]
    if escalated := len(scenario.warnings) - len(listed):
        texts.append(f"{plural(escalated, 'failure')} can leave an effect that is escalated; details with -v")
    return [Message("warning", text) for text in texts]


def gap_names(scenario: ScenarioPart) -> list[str]:
    """Return the short names of the gaps, for a summary line."""
    names = set(scenario.unchecked)
    for notice in scenario.notices:
        if is_uncalled_service(notice.kind, notice.subject):
            names.add("services never called")
        elif notice.kind in _GAP_NAMES and not notice.fails and not _is_note(notice):
            names.add(_GAP_NAMES[notice.kind])
    return sorted(names)


def _is_note(notice: NoticePart) -> bool:
    # Whoever narrows the faults expects to miss some built-in checks, but not a check that they wrote.
    return notice.kind == "detail" or (notice.kind == "check" and notice.subject in _BUILT_IN_CHECKS)
