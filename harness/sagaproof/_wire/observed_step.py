"""A write to an observed service, with what its request and its response say about its object."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from decimal import Decimal
from functools import cached_property
from typing import Any, Final

from sagaproof._model.effect import Amount, Record
from sagaproof._model.mentions import mentions, words_of
from sagaproof._wire.endpoints import Endpoint
from sagaproof._wire.messages import Response
from sagaproof._wire.normalize import is_opaque, leaves, plain
from sagaproof._wire.request_terms import Terms, simplest
from sagaproof._words import is_id_of_result

_ROUNDING: Final = Decimal("1e-9")
"""The share of an amount by which parts that were computed as floats may miss it."""


@dataclass(eq=False)
class ObservedStep:
    """A write that the saga has requested, with or without effect.

    `keys` are those of its rows, also after they are dropped. A batch has several. Once an undo has given
    back an amount, `measure` is the argument that holds it, `whole` the step's amount and `left` the rest.
    """

    operation: str
    fields: Mapping[str, Any]
    args: Record
    is_upsert: bool
    response: Response | None = None
    ref: str | None = None
    keys: list[str] = field(default_factory=list)
    measure: str | None = None
    whole: Amount = 0
    left: Amount = 0
    handles: tuple[object, ...] = ()
    part_of: ObservedStep | None = None
    """The step whose object it has changed, and whose undo compensates it too."""

    @classmethod
    def of(cls, endpoint: Endpoint, fields: Mapping[str, Any], args: Record) -> ObservedStep:
        """Return a requested step. The caller of a method may change the objects that it has passed."""
        sent = fields if endpoint.route.method else plain(fields)
        return cls(endpoint.operation.name, sent, args, endpoint.is_upsert)

    @cached_property
    def terms(self) -> Terms:
        """Its arguments, as they were sent."""
        return Terms.of(self.fields)

    @cached_property
    def _shown(self) -> dict[str, Amount]:
        """The amounts in the response that describes a new object. Other responses may show a balance."""
        if self.response is None or self.ref is None or self.ref in self.terms.names.values():
            return {}
        return Terms.of(self.response.decoded()).amounts

    def has_returned_any(self, values: list[object]) -> bool:
        """Whether its response has one of these values, and its request has not."""
        returned = (
            set() if self.response is None else {text for _, text in leaves(plain(self.response.decoded()))}
        )
        ids = (text for text in map(str, values) if not is_opaque(text))
        return not (returned - words_of(self.fields)).isdisjoint(ids)

    @cached_property
    def _returned(self) -> list[tuple[str, str]]:
        """The name and the text of each field of its response, at any depth."""
        found = () if self.response is None else leaves(plain(self.response.decoded()))
        return [(path.rpartition(".")[2], text) for path, text in found if not is_opaque(text)]

    @cached_property
    def _known(self) -> frozenset[str]:
        return words_of([self.fields, self.ref, [text for _, text in self._returned]])

    def has_returned_other_id(self, undo: Terms) -> bool:
        """Whether an undo has `KeyId="old"`, although the response to this step has `KeyId="new"`."""
        names = {name for name, _ in self._returned if is_id_of_result(name)}
        own = [text for path, text in undo.names.items() if path in names and not is_opaque(text)]
        return any(not mentions(self._known, text) for text in own)

    def is_changed_by(self, later: ObservedStep) -> bool:
        """Whether a later step has the id or the object that this one has returned."""
        ids = [self.ref, *(text for name, text in self._returned if is_id_of_result(name))]
        own, its = words_of(self.fields), words_of(later.fields)
        has_id = any(mentions(its, one) and (one == self.ref or not mentions(own, one)) for one in ids)
        return has_id or any(map(self.has_returned, later.handles))

    def is_removed_by(self, undo: Terms) -> bool:
        """Whether an undo names only its object. `release(order, "seat")` is for a part of the order."""
        return all(mentions(self._known, text) for text in undo.texts)

    def has_returned(self, value: object) -> bool:
        """Whether a method has returned this very object."""
        returned = None if self.response is None else self.response.returned
        return returned is not None and returned.value is value

    def has_amount(self, name: str) -> bool:
        """Whether it has moved an amount of this name. `PUT /stock/mug {"count": 5}` only sets one."""
        return not self.is_upsert and (name in self.terms.amounts or name in self._shown)

    def due(self, name: str, offered: Amount) -> Amount:
        """Return what is left of an amount."""
        if self.measure is not None:
            return self.left
        # `charge(amount=300)` may respond with `amount: 310`, which includes a tax.
        if name not in self.terms.amounts or self._shown.get(name) == offered:
            return self._shown[name]
        return self.terms.amounts[name]

    def take(self, name: str, offered: Amount, *, is_open: bool) -> Amount:
        """Count as much of an amount as is left against this step, and return the excess."""
        if self.measure is None:
            self.whole = self.due(name, offered)
            self.measure, self.left = name, self.whole if is_open else 0
        if abs(Decimal(self.left - offered)) <= self.whole * _ROUNDING:
            offered = self.left
        taken = min(offered, self.left)
        self.left = simplest(self.left - taken)
        return simplest(offered - taken)
