"""Batches: calls with several entries, each of which the service applies or refuses on its own.

Code that sends the refused entries again has the effect of the fault-free run, but in more calls.
"""

from collections import Counter
from collections.abc import Hashable, Iterator, Mapping, Sequence
from typing import Any, NamedTuple

from sagaproof._model.field_paths import read_path, with_path, without_path


class Batch(NamedTuple):
    """Where a request has its entries: a list, or a mapping of lists, at the dotted `path`.

    `label` is a field that only names an entry within its request. With `is_repeatable`, an entry that is
    applied again changes nothing more.
    """

    path: str
    label: str | None = None
    is_repeatable: bool = False

    def entries(self, args: Mapping[str, Any]) -> list[tuple[str | None, Any]]:
        """Return each entry, after the key of its list if there are several."""
        found = read_path(args, self.path)
        lists = found if isinstance(found, Mapping) else {None: found}
        return [
            (key, entry)
            for key, entries in lists.items()
            if isinstance(entries, list | tuple)
            for entry in entries
        ]

    def sliced(self, args: Mapping[str, Any], part: slice) -> dict[str, Any]:
        """Return the arguments with only some of the entries."""
        lists: dict[str | None, list[Any]] = {}
        for key, entry in self.entries(args)[part]:
            lists.setdefault(key, []).append(entry)
        is_mapping = isinstance(read_path(args, self.path), Mapping)
        return dict(with_path(args, self.path, lists if is_mapping else lists.get(None, [])))

    def split(self, args: Mapping[str, Any]) -> Iterator[Mapping[str, Any]]:
        """Yield the arguments for each entry alone, which are the same whichever request it is sent in."""
        for key, entry in self.entries(args):
            is_labelled = self.label is not None and isinstance(entry, Mapping)
            alone = [without_path(entry, str(self.label)) if is_labelled else entry]
            yield with_path(args, self.path, alone if key is None else {key: alone})


def covering_groups(
    ours: Sequence[Counter[Hashable]], theirs: Sequence[Counter[Hashable]]
) -> Iterator[tuple[range, range, bool]]:
    """Yield the shortest runs of our requests that have the entries of a run of theirs, and no others.

    The third value says whether ours repeat an entry.
    """
    our_start = their_start = 0
    sent: Counter[Hashable] = Counter()
    for our_end, entries in enumerate(ours, 1):
        sent += entries
        wanted: Counter[Hashable] = Counter()
        for their_end in range(their_start + 1, len(theirs) + 1):
            wanted += theirs[their_end - 1]
            if not wanted <= sent:
                break
            if sent.keys() == wanted.keys():
                yield range(our_start, our_end), range(their_start, their_end), sent != wanted
                our_start, their_start, sent = our_end, their_end, Counter()
                break
