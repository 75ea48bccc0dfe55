"""Remove credentials and personal details from campaign results, and cut long values, for a report.

Histories are redacted before formatting, which truncates values and drops their names. The finished texts are
redacted too, because checks and errors quote values.
"""

from collections.abc import Collection, Iterable, Iterator, Mapping
from dataclasses import replace
from itertools import repeat
from typing import Any, Final, Self

from sagaproof._checks.fate.derive import share_fates
from sagaproof._model.effect import Change
from sagaproof._model.event import Applied, Called, Shift
from sagaproof._model.field_paths import read_path
from sagaproof._model.finding import Finding
from sagaproof._model.history import History
from sagaproof._model.notice import Notice
from sagaproof._model.redacted_names import shown_names, with_shown_names
from sagaproof._model.state_wording import without_secrets
from sagaproof._report.cutting import cut, cut_text
from sagaproof._report.formatting import to_json_value
from sagaproof._search.campaign import Campaign
from sagaproof._validation import Model
from sagaproof._wire.endpoints import REF
from sagaproof._wire.normalize import Masked
from sagaproof._wire.personal_details import details_in, is_detail, named_values, names_an_id, without_values
from sagaproof._wire.url_credentials import redact_urls, url_credentials
from sagaproof.saga.redaction import REDACTED, is_secret, redact_data, redact_text, secrets_in

_DEPTH_MAX: Final = 24
_PROSE_MAX: Final = 20_000
"""The length of a finished text, which may be a traceback."""

_SEARCHED_MIN: Final = 4
"""A shorter value is hidden only in its place, since it would match statuses and counts."""

_LABELS: Final = ("name", "key")
_USER_DATA: Final = frozenset(
    {"args", "body", "record", "before", "after", "key", "text", "detail", "error", "raised", "path", "item"}
)
"""The fields of events, and of the tuples inside them, that come from the user's code."""

_IDENTIFIERS: Final = frozenset(
    {
        *("name", "plan", "script", "scripts", "replay", "snippet", "help", "check", "checks", "where"),
        *("operation", "point", "fault", "phase", "kind", "claim", "status", "how", "site", "about"),
        *("missing", "surplus", "tally", "grid", "cells", "sometimes", "settings", "code"),
        *("id", "mistake", "unless", "severity", "file", "subject", "state", "shows"),
    }
)
"""The fields of a report that replays, baselines and merges depend on. They hold no data of a run."""


class _Hidden(str):  # noqa: SLOT000  # a subclass of str cannot have slots of its own
    """Redacted text that compares as its original does, so that a changed credential remains a change."""

    original: object

    def __new__(cls, text: str, original: object = None) -> Self:
        hidden = super().__new__(cls, text)
        hidden.original = original
        return hidden

    def __eq__(self, other: object) -> bool:
        return self.original == (other.original if isinstance(other, _Hidden) else other)

    def __ne__(self, other: object) -> bool:
        return not self == other

    def __hash__(self) -> int:
        return hash(self.original) if isinstance(self.original, str | int) else 0


class Redactor:
    """Redacts fields with a well-known name or one of `names`, and their values in `histories` anywhere.

    `subject` is the test name, which replay commands need unchanged.
    """

    def __init__(self, names: Collection[str], histories: Iterable[History] = (), subject: str = "") -> None:
        self._names = tuple(names)
        self._texts: dict[str, str] = {}
        self._copies: dict[History, History] = {}
        self._cuts: dict[int, tuple[Any, Any]] = {}
        self._shown_names: dict[str, str] = {}
        self._ids: set[str] = set()
        self._positional: set[str] = set()
        values: set[str] = set()
        guessed: set[str] = set()
        public = {subject}
        refs: set[str | None] = set()
        data: dict[int, tuple[str, Any]] = {}  # by identity, because the events of a call share its arguments
        for history in histories:
            public.update(operation.shown_name or full for full, operation in history.operations.items())
            self._shown_names |= shown_names(history.operations)
            for event in (*history.events, *history.logs):
                for name, value in _data_of(event):
                    if name or id(value) not in data:
                        data[id(value)] = (name, value)
            for called in history.of(Called):
                for path in called.credentials:
                    if (found := read_path(called.args, path)) is not None:
                        (self._positional if path.startswith("args.") else guessed).add(str(found))
            refs.update(applied.effect.ref for applied in history.of(Applied))
        for _, value in data.values():
            shown = to_json_value(self._cut(value))
            values |= secrets_in(shown, self._names)
            guessed |= self._unnamed_secrets(shown)
        # The id of an object that the run has created is no credential, however random it looks in a path.
        values |= guessed - refs | self._positional
        values |= self._details_of(data.values())
        known = {value for value in values if len(value) >= _SEARCHED_MIN and value not in REDACTED}
        self._numbers = {value for value in known if any(map(str.isdigit, value))}
        self._values = [one for one in known if not (one.isdigit() or any(one in name for name in public))]
        self._subject = subject if self.details(redact_text(subject, self._names)) != subject else ""

    def _details_of(self, data: Iterable[tuple[str, Any]]) -> set[str]:
        """Collect the personal details and the masked credentials in named values, and note their ids."""
        named: set[str] = set()
        guessed: set[str] = set()
        for place, value in data:
            for name, leaf in named_values(self._cut(value), place):
                text = str(to_json_value(leaf)).strip("'\"")  # the state of `state=` has reprs
                if isinstance(leaf, Masked) and isinstance(leaf.original, str | int):
                    guessed.add(str(leaf.original))  # `authorization=` may be the id of a hold
                elif is_detail(name, leaf):
                    named.add(text)
                elif names_an_id(name) and not name.endswith(REF) and not details_in(f"{name} {text}"):
                    self._ids.add(text)
                else:
                    guessed |= details_in(f"{name} {text}")
        # A word, as in `{"otp": "failed"}`, is hidden only in its field.
        return {one for one in named if not (one.isalpha() and one.islower())} | guessed - self._ids

    def _unnamed_secrets(self, value: Any) -> set[str]:
        """Collect the credentials in the labelled records and the URLs of a JSON value."""
        found: set[str] = set()
        pending = [value]
        while pending:
            item = pending.pop()
            if isinstance(item, str):
                found |= url_credentials(item)
            elif isinstance(item, list):
                pending += item
            elif isinstance(item, dict):
                pending += item.values()
                found.update(item[name] for name in self._labelled(item) if isinstance(item[name], str))
        return found

    def _labelled(self, record: Mapping[Any, Any]) -> list[Any]:
        """Return the fields that another one calls secret, as in `{"name": "DB_PASSWORD", "value": ...}`."""
        names = [name for name in record if isinstance(name, str)]
        labels = (record[name] for name in names if name.lower().endswith(_LABELS))
        # A label is one word. "Password reset" is the name of something else.
        words = (label for label in labels if isinstance(label, str) and " " not in label)
        if any(is_secret(word, self._names) or word.endswith(("_TOKEN", "_KEY")) for word in words):
            return [name for name in names if name.lower().endswith("value")]
        return []

    def _cut(self, value: Any) -> Any:
        if id(value) not in self._cuts:
            self._cuts[id(value)] = (value, cut(value))  # the original is kept, so that its id stays unique
        return self._cuts[id(value)][1]

    @classmethod
    def of(cls, campaign: Campaign) -> Self:
        """Return a redactor that knows the credentials in all runs that a report of the campaign shows."""
        histories = [campaign.baseline, campaign.replayed]
        shown = (*campaign.findings, *(one.example for one in campaign.occurrences))
        histories += [one for found in shown for one in (found.history, found.twin_history)]
        return cls(campaign.settings.redact, set(filter(None, histories)), campaign.name)

    def text(self, text: str) -> str:
        """Redact free text."""
        if text not in self._texts:
            parts = text.split(self._subject) if self._subject else [text]
            parts = [
                redact_text(self.details(self._renamed(part)), self._names, self._values) for part in parts
            ]
            self._texts[text] = self._subject.join(map(redact_urls, parts))
        return self._texts[text]

    def details(self, text: str) -> str:
        """Redact only the personal details and the known numbers in a text."""
        return without_values(text, details_in(text) - self._ids | self._numbers)

    def _renamed(self, text: str) -> str:
        return with_shown_names(text, self._shown_names)

    def data(self, value: Any, depth: int = _DEPTH_MAX) -> Any:
        """Redact arguments or rows. What has no credential in it is returned unchanged."""
        if not depth or value is None or isinstance(value, bool | float):
            return value
        if isinstance(value, Mapping):
            fields = {name: self._field(name, inner, depth) for name, inner in value.items()}
            fields.update((name, _Hidden(REDACTED, value[name])) for name in self._labelled(value))
            keys = list(map(self._key, value))
            if all(
                key is name and fields[name] is value[name] for key, name in zip(keys, value, strict=True)
            ):
                return value
            return dict(zip(keys, fields.values(), strict=True))
        if isinstance(value, list | tuple):
            items = [self._item(inner, depth) for inner in value]
            if len(items) == 2 and isinstance(value[0], str):  # as in a list of headers
                items[1] = self._field(value[0], value[1], depth, items[1])
            return value if all(new is old for new, old in zip(items, value, strict=True)) else items
        shown = value if isinstance(value, str) else str(to_json_value(value))
        return value if self.text(shown) == shown else _Hidden(self.text(shown), value)

    def _key(self, key: Any) -> Any:
        if isinstance(key, str | int) and (shown := self.details(str(key))) != str(key):
            return _Hidden(shown, key)
        return key

    def _item(self, value: Any, depth: int) -> Any:
        if isinstance(value, str | int) and str(value) in self._positional:
            return _Hidden(REDACTED, value)
        return self.data(value, depth - 1)

    def _field(self, name: object, value: Any, depth: int, redacted: Any = None) -> Any:
        sample = value if value is None or isinstance(value, str | int) else 0
        is_personal = redacted is None and isinstance(name, str) and is_detail(name, value)
        if is_personal or redact_data({name: sample}, self._names)[name] == REDACTED != sample:
            return _Hidden(REDACTED, value)
        return self.data(value, depth - 1) if redacted is None else redacted

    def campaign(self, campaign: Campaign) -> Campaign:
        """Return a copy of a campaign with redacted histories."""
        return replace(
            campaign,
            findings=list(map(self._finding, campaign.findings)),
            occurrences=[replace(one, example=self._finding(one.example)) for one in campaign.occurrences],
            replayed=self._history(campaign.replayed),
            notices=list(map(self._notice, campaign.notices)),
        )

    def _notice(self, notice: Notice) -> Notice:
        # This subject can name a host that the saga called. The others are identifiers that merges match.
        if notice.kind == "unchecked":
            return notice._replace(subject=self.text(notice.subject))
        return notice

    def _finding(self, one: Finding) -> Finding:
        return replace(one, history=self._history(one.history), twin_history=self._history(one.twin_history))

    def _history(self, history: History | None) -> History | None:
        if history is None:
            return None
        if history not in self._copies:
            redacted = self._copies[history] = history.bare()
            redacted.events = [self._event(event) for event in history.events]
            redacted.logs = tuple(map(self._event, history.logs))
            redacted.remarks = ()  # no report shows them
            redacted.twin = self._history(history.twin)
            share_fates(redacted, history)
        return self._copies[history]

    def _event(self, event: Any) -> Any:
        if not isinstance(event, tuple):
            return event
        if not hasattr(event, "_fields"):
            return tuple(map(self._event, event))
        if isinstance(event, Shift):
            event = without_secrets(event, self._names)
        fields = zip(event._fields, event, strict=True)
        return type(event)(
            *(self.data(self._cut(v)) if name in _USER_DATA else self._event(v) for name, v in fields)
        )

    def scenario[Part: Model](self, part: Part) -> Part:
        """Return the report of a scenario with its free text and the names of its operations redacted."""
        part = self.part(part)
        if self._shown_names:  # they are also in identifiers, such as plans
            part = part.model_validate_json(self._renamed(part.model_dump_json()))
        return part

    def part[Part: Model](self, part: Part) -> Part:
        """Return a part of a report with all of its free text redacted."""
        return part.model_copy(update={name: self._shown(v) for name, v in part if name not in _IDENTIFIERS})

    def _shown(self, value: Any) -> Any:
        if isinstance(value, Model):
            return self.part(value)
        if isinstance(value, tuple):
            return tuple(map(self._shown, value))
        return self.text(cut_text(value, _PROSE_MAX)) if isinstance(value, str) else value


def _data_of(event: Any) -> Iterator[tuple[str, Any]]:
    """Yield the user's data in an event, each with the name of its operation, table or path, if any."""
    if not isinstance(event, tuple):
        return
    for name, value in zip(getattr(event, "_fields", repeat("")), event, strict=False):
        if name not in _USER_DATA:
            yield from _data_of(value)
        elif isinstance(event, Called) and name == "args":
            yield event.point.operation, value
        elif isinstance(event, Change | Shift) and name not in {"key", "path"}:
            yield event[0], value
        else:
            yield "", value
