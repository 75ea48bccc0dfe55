"""Find the steps that only a fault reaches, and say what tells one request from another."""

import re
from collections import Counter
from collections.abc import Iterator

from sagaproof._model.history import Call, History, once_per_history
from sagaproof._model.mentions import words_of
from sagaproof._model.operation import EffectClass
from sagaproof._wire.normalize import leaves, plain
from sagaproof._wire.request_terms import Terms
from sagaproof._words import (
    ArgumentRole,
    is_about_messages,
    is_alert,
    is_free_text,
    is_time_field,
    mentions_trouble,
    role_of_argument,
)


def steps_in(history: History) -> list[Call]:
    """Return the writes to services that compensate nothing and are no alerts."""
    return [call for call in history.calls if _is_step(call)]


def _is_step(call: Call) -> bool:
    operation = call.operation
    return operation.writes and call.undoes is None and not (operation.escalates or operation.is_commit)


def unusual_steps(history: History) -> list[Call]:
    """Return the steps beyond those of the fault-free run, from the first request that it lacks altogether.

    Ids are masked, so `send_van(slot_2)` looks like `send_van(slot_1)`. It is unusual after the new request
    `take_slot("d2")`. Without such a request, the saga only repeats its work.
    """
    fault_free = history.twin
    if fault_free is None or fault_free is history or history.smooth:
        return []
    return _all_beyond(history)


@once_per_history
def _all_beyond(history: History) -> list[Call]:
    return list(_beyond(history, history.twin or history))


def _beyond(history: History, fault_free: History) -> Iterator[Call]:
    steps, usual = steps_in(history), steps_in(fault_free)
    # This is a shortcut for most runs, whose steps are the first ones of the fault-free run.
    if len(steps) <= len(usual) and all(map(_is_equal, steps, usual, strict=False)):
        return
    due = Counter(map(history.request_of, usual))
    operations = {call.operation.full for call in usual}
    meanings = {fault_free.meaning(effect) for effect in fault_free.effects}
    has_departed = False
    for step in steps:
        if step.operation.undoes and step.operation.full not in operations:
            continue  # an undo that has found no step
        request = history.request_of(step)
        is_new = request not in due and meanings.isdisjoint(map(history.meaning, step.effects))
        has_departed = has_departed or is_new
        if due[request] > 0:
            due[request] -= 1
        elif has_departed and (is_new or request in due):
            yield step


def _is_equal(one: Call, other: Call) -> bool:
    return one.operation.full == other.operation.full and one.first.args == other.first.args


def other_choices(call: Call, earlier: Call) -> set[str]:
    """Return the values by which a request chooses something else than an earlier one, such as a depot.

    Another amount is no such choice, and neither is an empty value, another sentence in a comment, or a
    part of the earlier request, such as the recipients that it has not reached.
    """
    before = {text for _, text in leaves(plain(earlier.first.args))}
    amounts = Terms.of(call.first.args).amounts
    choices = set()
    for path, text in leaves(plain(call.first.args)):
        role = role_of_argument(path)
        is_comment = role is ArgumentRole.OPTION and (" " in text or is_time_field(path))
        is_number = path in amounts or (role is ArgumentRole.AMOUNT and text.lstrip("-").isdigit())
        if text and text not in before and not (is_comment or is_number or role is ArgumentRole.KEY):
            choices.add(text)
    return choices


def tells_of_trouble(call: Call, earlier: Call) -> bool:
    """Return whether a request is about the failure of an earlier one, as a mail to the operators is."""
    if is_about_messages(call.operation.full):
        texts = {text for _, text in leaves(plain(call.first.args))}
    else:
        texts = other_choices(call, earlier)
    new_words = words_of(texts) - words_of(earlier.first.args)
    # `words_of` also has whole texts. A word with a digit is an id, although it may look like a status code.
    return any(mentions_trouble(word) for word in new_words if not re.search(r"[\s\d]", word))


def is_note(call: Call, failed: Call) -> bool:
    """Return whether a step only writes something down after another has failed."""
    if call.is_mark or is_alert(call.operation.full) or tells_of_trouble(call, failed):
        return True
    if Terms.of(call.first.args).amounts or _has_text(failed):
        return False
    return _has_text(call) or call.operation.cls is EffectClass.CONVERGENT


def _has_text(call: Call) -> bool:
    return any(is_free_text(path.rpartition(".")[2]) for path, _ in leaves(plain(call.first.args)))
