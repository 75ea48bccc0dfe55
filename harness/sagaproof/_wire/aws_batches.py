"""The AWS operations that refuse single entries of a batch inside a 200 response, and how they say so."""

from collections.abc import Mapping
from typing import Any, Final, Literal, NamedTuple

from sagaproof._model.batches import Batch
from sagaproof._model.field_paths import read_path

ACCEPTED_HEADER: Final = "x-sagaproof-accepted"
"""Marks the response to the first entries of a batch, with their number. The others are to be refused."""

_MESSAGE: Final = "the entry was not applied; send it again"


class AwsBatch(NamedTuple):
    """A batch operation. Its output reports refusals in the member `results`, in one of three styles.

    `listed`: an error for each refused entry, which the fields in `echoed` identify. `positional`: a result
    for every entry, and the number of errors in `counter`. `returned`: the refused entries themselves.
    """

    batch: Batch
    style: Literal["listed", "positional", "returned"]
    results: str
    echoed: tuple[str, ...] = ()
    counter: str = ""

    @property
    def least_accepted(self) -> int:
        """How many entries a 200 response has accepted at least. DynamoDB raises if it can process none."""
        return 1 if self.style == "returned" else 0

    def refusing(self, output: Mapping[str, Any], params: Mapping[str, Any], accepted: int) -> dict[str, Any]:
        """Return the output with all but the first entries refused. A recorder's output covers them all."""
        rest = self.batch.sliced(params, slice(accepted, None))
        if self.style == "returned":
            return {**output, self.results: read_path(rest, self.batch.path)}
        refused = [entry for _, entry in self.batch.entries(rest)]
        if self.style == "positional":
            results: list[Any] = [*output.get(self.results, ()), *({} for _ in range(accepted))][:accepted]
            results += [{"ErrorCode": "InternalFailure", "ErrorMessage": _MESSAGE} for _ in refused]
            return {
                **output,
                self.results: results,
                self.counter: sum("ErrorCode" in item for item in results),
            }
        names = [{field: entry[field] for field in self.echoed if field in entry} for entry in refused]
        error: dict[str, Any] = {"Code": "InternalError", "Message": _MESSAGE}
        successes = "Deleted"
        if self.results == "Failed":
            error["SenderFault"], successes = False, "Successful"
        refused_ids = [name.get(self.echoed[0]) for name in names]
        return {
            **output,
            successes: [
                item for item in output.get(successes, ()) if item.get(self.echoed[0]) not in refused_ids
            ],
            self.results: [*output.get(self.results, ()), *({**name, **error} for name in names)],
        }


_DELETE_OBJECTS: Final = AwsBatch(Batch("Delete.Objects"), "listed", "Errors", ("Key", "VersionId"))


def batch_in_model(path: str, operation: Mapping[str, Any], shapes: Mapping[str, Any]) -> AwsBatch | None:
    """Recognize a batch operation by the shapes of its input and output in botocore's model."""
    if path == "s3.DeleteObjects":  # the only one whose entries are nested
        return _DELETE_OBJECTS
    inputs, outputs = (_members(operation.get(side), shapes) for side in ("input", "output"))
    for result, member in outputs.items():
        same = [name for name, given in inputs.items() if given["shape"] == member["shape"]]
        if result.startswith("Unprocessed") and len(same) == 1 and _has_lists(member, shapes):
            return AwsBatch(Batch(same[0]), "returned", result)
    lists = [name for name, member in inputs.items() if _fields_of_items(member, shapes)]
    if len(lists) != 1:
        return None
    if {"Id", "SenderFault"} <= _fields_of_items(outputs.get("Failed"), shapes).keys():
        return AwsBatch(Batch(lists[0], label="Id"), "listed", "Failed", ("Id",))
    count = next((name for name in outputs if name.startswith("Failed") and name.endswith("Count")), None)
    for result, member in outputs.items():
        if count and not result.startswith("Failed") and "ErrorCode" in _fields_of_items(member, shapes):
            return AwsBatch(Batch(lists[0]), "positional", result, counter=count)
    return None


def _members(reference: Mapping[str, Any] | None, shapes: Mapping[str, Any]) -> Mapping[str, Any]:
    return {} if reference is None else shapes[reference["shape"]].get("members", {})


def _fields_of_items(reference: Mapping[str, Any] | None, shapes: Mapping[str, Any]) -> Mapping[str, Any]:
    """Return the members of a list's items; none if it is not a list of structures."""
    return {} if reference is None else _members(shapes[reference["shape"]].get("member"), shapes)


def _has_lists(reference: Mapping[str, Any], shapes: Mapping[str, Any]) -> bool:
    """Whether a shape is a list, or a map of lists."""
    shape = shapes[reference["shape"]]
    return "member" in (shapes[shape["value"]["shape"]] if "value" in shape else shape)
