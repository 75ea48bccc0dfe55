"""A request as the REST fake carries it out."""

from collections.abc import Mapping
from enum import Enum, auto
from typing import Any, NamedTuple

from sagaproof._model.effect import Effect
from sagaproof._model.operation import Operation
from sagaproof._rest.objects import IdForm
from sagaproof._rest.routes import Route, collection_of
from sagaproof._words import is_undo


class Act(Enum):
    """What a request does to the state."""

    READ = auto()
    CREATE = auto()
    UPDATE = auto()
    DELETE = auto()
    RECORD = auto()  # adds a row for an action, such as a payment or a mail
    REVERT = auto()  # takes back the changes of an earlier step


class Order(NamedTuple):
    """A request to the fake.

    Attributes:
        act: What it does.
        route: The object or the collection that it is for.
        fields: What it writes, or for a read the filters.
        operations: Its operation, and then any other that it implies.
        step: The effect that it compensates.
        replaced: The effect whose place it takes.
        is_once: Whether it adds no row if an equal one is there.
        new_id: The id of a new object, if the request chooses it.
        id_form: How the id of a new object is spelt otherwise.
        is_unlisted: Whether the new object has no address but in the collection of its parent.
        former_name: The name that its words suggest, if its operation has another.
    """

    act: Act
    route: Route
    fields: Mapping[str, Any]
    operations: tuple[Operation, ...] = ()
    step: Effect | None = None
    replaced: Effect | None = None
    is_once: bool = False
    new_id: str = ""
    id_form: IdForm = IdForm()
    is_unlisted: bool = False
    former_name: str = ""

    @property
    def returns_record(self) -> bool:
        """Whether the response to an action has its own row, as for a refund, and not that of its object."""
        return self.act is Act.RECORD and (not self.route.id or is_undo(self.route.verb))

    @property
    def shown_collection(self) -> str:
        """The collection of the object in the response."""
        return collection_of(self.route.verb) if self.returns_record else self.route.collection
