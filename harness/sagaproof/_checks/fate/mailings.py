"""Compare mailings with the fault-free run by their messages, however the calls divide the recipients.

A mailing is one effect that sends several messages. Each is a new row, whatever the format of the request.
"""

from collections import Counter
from collections.abc import Hashable, Iterable, Iterator

from sagaproof._model.effect import Effect
from sagaproof._model.history import History
from sagaproof._model.masking import mask


def repeated_messages(
    history: History, fault_free: History, effects: Iterable[Effect]
) -> Iterator[list[Effect]]:
    """Yield the effects that sent one message of a mailing more often than the fault-free run does."""
    wanted: Counter[Hashable] = Counter()
    # A message that neither run sends in a mailing is left to the comparison of whole requests.
    of_mailings: set[Hashable] = set()
    for effect in fault_free.standing:
        messages = _messages(fault_free, effect)
        wanted += messages
        if messages.total() > 1:
            of_mailings.update(messages)
    senders: dict[Hashable, list[Effect]] = {}
    for effect in effects:
        messages = _messages(history, effect)
        if messages.total() > 1:
            of_mailings.update(messages)
        for message in messages.elements():
            senders.setdefault(message, []).append(effect)
    # Effects that have several messages in common are still one group.
    groups: dict[tuple[int, ...], list[Effect]] = {}
    for message, copies in senders.items():
        distinct = {effect.id: effect for effect in copies}
        if message in of_mailings and len(copies) > wanted[message] > 0 and len(distinct) > 1:
            groups[tuple(distinct)] = list(distinct.values())
    yield from groups.values()


def completed_mailings(history: History, fault_free: History) -> Counter[Hashable]:
    """Return the meanings of the fault-free mailings whose messages were all sent here, by any calls."""
    unsent: Counter[Hashable] = Counter()
    for effect in fault_free.standing:
        unsent.update(_messages(fault_free, effect))
    for effect in history.standing:
        unsent.subtract(_messages(history, effect))
    done: Counter[Hashable] = Counter()
    for effect in fault_free.standing:
        messages = _messages(fault_free, effect)
        if messages.total() > 1 and all(unsent[message] <= 0 for message in messages):
            done[fault_free.meaning(effect)] += 1
    return done


def has_mailing(history: History) -> bool:
    """Return whether an effect may have sent several messages. This is far cheaper than comparing them."""
    return any(len(effect.changes) > 1 and _is_mail(history, effect) for effect in history.effects)


def _is_mail(history: History, effect: Effect) -> bool:
    return "mail" in history.operations[effect.full].traits


def _messages(history: History, effect: Effect) -> Counter[Hashable]:
    """Return the rows that a mail effect added, without their ids and times."""
    added = [change for change in effect.changes if change.before is None]
    # Among rows of several tables, nothing tells the messages from the bookkeeping.
    if not _is_mail(history, effect) or len({change.table for change in added}) != 1:
        return Counter()
    volatile = history.tables[effect.system, added[0].table].volatile
    messages: Counter[Hashable] = Counter()
    for change in added:
        content = {field: value for field, value in (change.after or {}).items() if field not in volatile}
        messages[effect.system, change.table, mask(content, history.created)] += 1
    return messages
