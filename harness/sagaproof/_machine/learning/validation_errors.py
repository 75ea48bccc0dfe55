"""Repair a response by the `ValidationError` of pydantic, which names all wrong fields at once."""

from collections.abc import Iterator, Mapping, Sequence
from difflib import get_close_matches
from typing import Any, NamedTuple

from sagaproof._machine.learning.edits import Edits
from sagaproof._machine.learning.stated_values import stated_values
from sagaproof._machine.learning.watched_json import Place, place_of
from sagaproof._rest.lessons import MISSING
from sagaproof._words import words_of


class Complaint(NamedTuple):
    """One entry of the error. `pydantic.v1` does not say which value was `given`, so that is `MISSING`."""

    location: tuple[str | int, ...]
    kind: str
    message: str
    given: Any
    context: Mapping[str, Any]

    @property
    def is_missing(self) -> bool:
        """Whether the field is not there."""
        return self.kind.endswith("missing")

    @property
    def is_extra(self) -> bool:
        """Whether the model forbids the field."""
        return "extra" in self.kind


def complaints_of(error: BaseException) -> list[Complaint]:
    """Return the entries of a `ValidationError`, or none for any other exception."""
    if not any(cls.__module__.startswith("pydantic") for cls in type(error).__mro__):
        return []
    entries: list[dict[str, Any]] = getattr(error, "errors", list)()
    return [
        Complaint(tuple(one["loc"]), one["type"], one["msg"], one.get("input", MISSING), one.get("ctx", {}))
        for one in entries
    ]


def repairs(complaints: Sequence[Complaint], suspects: Sequence[Place], edits: Edits) -> Iterator[Edits]:
    """Yield a repair for each of the `suspects` that the model may have been built from, the best first."""
    # The code may have put one response into another, as in `Ticket(**ticket, notes=notes)`.
    innermost = [one._replace(location=one.location[-1:]) for one in complaints]
    for found in _matches(complaints, suspects) or _matches(innermost, suspects):
        yield _repaired(found, edits)
    # The code may pass fields one by one, as in `Ticket(title=body.get("subject"))`.
    for complaint in complaints[:1]:
        for place in _sources_of(complaint, suspects):
            yield _repaired([(complaint, place)], edits)


def _matches(
    complaints: Sequence[Complaint], suspects: Sequence[Place]
) -> list[list[tuple[Complaint, Place]]]:
    matches = []
    for base in suspects:
        found = [(one, place) for one in complaints if (place := _located(one, base)) is not None]
        if found:
            matches.append(found)
    return sorted(matches, key=lambda found: -len(found))


def _sources_of(complaint: Complaint, suspects: Sequence[Place]) -> list[Place]:
    if complaint.is_missing or complaint.is_extra:
        return []
    if (source := place_of(complaint.given)) is not None:
        return [source]
    given = complaint.given
    if given is None or "none" in complaint.kind:
        sources = [place for place in suspects if place.value is MISSING or place.value is None]
    else:
        sources = [place for place in suspects if given is MISSING or place.value == given]
    words = set(words_of(" ".join(map(str, complaint.location))))
    return sorted(sources, key=lambda place: words.isdisjoint(words_of(place.name)))


def _located(complaint: Complaint, base: Place) -> Place | None:
    """Return the place that a complaint is about if the model was built from `base`, or else None."""
    place = parent = base
    for position, part in enumerate(complaint.location):
        value, is_last = place.value, position == len(complaint.location) - 1
        has_item = isinstance(value, list) and isinstance(part, int) and part < len(value)
        has_field = isinstance(value, dict) and (part in value or (is_last and complaint.is_missing))
        if has_item or (has_field and isinstance(part, str)):
            parent, place = place, place.at(part)
        elif not position and part != "__root__":
            return None
        # Any other part names a member of a union, such as `str` in `owner.str`.
    if complaint.is_missing:
        is_same = complaint.given is MISSING or _overlap(complaint.given, parent.value)
        return place if place.value is MISSING and is_same else None
    return place if complaint.given is MISSING or complaint.given == place.value else None


def _overlap(given: Any, found: Any) -> bool:
    """Return whether a model's input comes from an object. The code may have added or removed fields."""
    if not isinstance(given, dict) or not isinstance(found, dict):
        return False
    shared = [name for name in found if dict.get(given, name, MISSING) == found[name]]
    return 2 * len(shared) >= min(len(given), len(found)) and (bool(shared) or not found)


def _repaired(found: Sequence[tuple[Complaint, Place]], edits: Edits) -> Edits:
    done: list[Place] = []
    for complaint, place in found:
        # Each member of a union complains, and the first one that does is enough.
        if any(_is_within(place, one) or _is_within(one, place) for one in done):
            continue
        done.append(place)
        edits = _repaired_field(complaint, place, edits)
    return edits


def _is_within(inner: Place, outer: Place) -> bool:
    if inner.path == outer.path:
        return bool(inner.value == outer.value)  # or else they are in different items of a list
    return inner.path[: len(outer.path)] == outer.path


def _repaired_field(complaint: Complaint, place: Place, edits: Edits) -> Edits:
    if complaint.is_extra:
        return edits.without_field(place)
    if complaint.is_missing or "none" in complaint.kind:
        return edits.supply(place)
    if "discriminator" in complaint.context and isinstance(place.value, dict):
        place = place.at(complaint.context["discriminator"].strip("'"))
        if place.value is MISSING:
            return edits.supply(place)
    if complaint.kind == "too_short" or complaint.kind.endswith("min_items"):
        return edits.give(place, [{}])
    return _with_stated_value(complaint, place, edits)


def _with_stated_value(complaint: Complaint, place: Place, edits: Edits) -> Edits:
    values = [value for value in stated_values(_demand_of(complaint)) if value != place.value]
    if not values:
        return edits
    if any(word in complaint.kind for word in ("enum", "literal", "const", "tag")):
        return edits.set(place, _closest(place.value, values))
    return edits.give(place, values[0])


def _demand_of(complaint: Complaint) -> str:
    """Return the part of a message that says what is valid. The rest may name another type."""
    choices = complaint.context.get("expected") or complaint.context.get("expected_tags")
    if choices:
        return f"one of {choices}"
    if complaint.kind.startswith("datetime"):
        return "valid datetime"
    if "permitted" in complaint.message:
        return complaint.message.partition("permitted")[2]
    return complaint.message.split(",")[0]


def _closest(value: Any, choices: Sequence[Any]) -> Any:
    """Prefer the vendor's spelling of the fake's word, such as `canceled` or `ACTIVE`."""
    by_word = {str(choice).lower(): choice for choice in choices}
    close = get_close_matches(str(value).lower(), by_word, cutoff=0.8)
    choice = by_word[close[0]] if close else choices[0]
    return int(choice) if str(choice).isdecimal() and str(value) != choice else choice
