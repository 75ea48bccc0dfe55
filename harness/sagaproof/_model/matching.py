"""Match the effects of a run with those of the fault-free run, although their timestamps differ."""

import re
from collections import Counter
from collections.abc import Callable, Hashable, Iterable, Sequence
from typing import Final, NamedTuple

from sagaproof._model.batches import covering_groups
from sagaproof._model.effect import Effect
from sagaproof._model.masking import mask
from sagaproof._model.operation import Operation
from sagaproof._model.timestamps import Drift, same_request, without_timestamps
from sagaproof._words import is_id_field

_NUMBER: Final = re.compile(r"(?=[a-f-]*\d)[\da-f-]{8,}|\d+")
_UUID: Final = re.compile(r"[\da-f]{8}(-?[\da-f]{4}){4}[\da-f]{8}")


class Request(NamedTuple):
    """An effect's operation and masked arguments, when it was applied, and the meaning it counts under."""

    effect: int
    operation: str
    args: Hashable
    at: float
    meaning: Hashable


def without_numbers(text: str) -> str:
    """Blank out the decimal and hexadecimal numbers in a text, which is how generated ids differ."""
    return _NUMBER.sub("#", text)


def without_ids(field: str, value: object) -> object:
    """Blank out the UUIDs in a text, and all of its numbers if the name of its field suggests an id."""
    if not isinstance(value, str):
        return value
    return without_numbers(value) if is_id_field(field) else _UUID.sub("#", value)


def like_usual(request: Request, usual: Sequence[Request]) -> Request:
    """Give a request the meaning of one in `usual` that differs only in numbers, unless one is equal."""
    if any(other.meaning == request.meaning for other in usual):
        return request
    shape = (request.operation, without_numbers(repr(request.args)))
    similar = (other for other in usual if (other.operation, without_numbers(repr(other.args))) == shape)
    return next((request._replace(meaning=other.meaning) for other in similar), request)


def match_requests(
    requests: Iterable[Request], usual: Sequence[Request], drift_at: Callable[[float], Drift]
) -> dict[int, Request]:
    """Give each request the meaning of the first equivalent one in `usual` that is not matched yet.

    Failing that, it takes the meaning of any equivalent request seen before, or keeps its own.
    """
    unmatched = list(usual)
    matched: dict[int, Request] = {}
    for request in requests:
        matched[request.effect] = request
        if without_timestamps(request.args) == request.args:
            continue
        for other in (*unmatched, *usual, *matched.values()):
            drift = drift_at(max(request.at, other.at))
            if other.operation == request.operation and same_request(request.args, other.args, drift):
                matched[request.effect] = request._replace(meaning=other.meaning)
                unmatched = [one for one in unmatched if one is not other]
                break
    return matched


def batch_meanings(
    operation: Operation,
    effects: Iterable[Effect],
    usual_effects: Iterable[Effect],
    usual_meaning: Callable[[Effect], Hashable],
    created: frozenset[str],
) -> dict[int, Hashable | None]:
    """Return the meaning of the batch effects that add up to those of the fault-free run, by id.

    Where it took more calls here, the further ones have None, and count as part of the others. If an entry
    was applied twice, they are copies instead.
    """
    batch = operation.batch
    assert batch is not None

    def is_step(effect: Effect) -> bool:
        return effect.full == operation.full and effect.undoes is None

    def entries(effect: Effect) -> Counter[Hashable]:
        return Counter(mask(entry, created) for entry in batch.split(effect.args))

    sent = list(filter(is_step, effects))
    wanted = list(filter(is_step, usual_effects))
    meanings: dict[int, Hashable | None] = {}
    for parts, wholes, has_repeats in covering_groups(list(map(entries, sent)), list(map(entries, wanted))):
        if len(parts) < len(wholes):
            continue  # an effect has one meaning, so it cannot represent two
        for part, whole in zip(parts, wholes, strict=False):
            meanings[sent[part].id] = usual_meaning(wanted[whole])
        further = None
        if has_repeats and not batch.is_repeatable:
            further = usual_meaning(wanted[wholes[-1]])
        for part in parts[len(wholes) :]:
            meanings[sent[part].id] = further
    return meanings
