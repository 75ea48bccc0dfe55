"""Read from an OpenAPI 3 document which requests a service offers, and what they do."""

import re
from collections import Counter
from collections.abc import Iterator, Sequence
from functools import cached_property, lru_cache
from itertools import chain, islice, pairwise, product
from pathlib import Path
from typing import Any, Final, NamedTuple

from sagaproof._rest.documented_bodies import BodyForm
from sagaproof._rest.openapi_file import load, unreadable
from sagaproof._rest.routes import Kind, Words, collection_of, own_words, segments_of
from sagaproof._rest.schemas import Schema, Schemas, as_mapping, as_sequence
from sagaproof._rest.values import Values
from sagaproof._words import Effect, effect_of, is_idempotency_key, is_key_name, verb_of, words_of

_METHODS: Final = ("get", "head", "post", "put", "patch", "delete")
_VARIABLE: Final = re.compile(r"\{([^{}]*)\}")
_SERVERS_MAX: Final = 100
"""The most addresses that the variables of one server stand for."""


def document_at(path: Path) -> Document:
    """Return the document in a file, which is read once while it is unchanged. Raises `UsageError`."""
    try:
        status = path.stat()
    except OSError as error:
        raise unreadable(path, error) from error
    return _document(path, status.st_mtime_ns, status.st_size)


@lru_cache(maxsize=16)
def _document(path: Path, _modified: int, _size: int) -> Document:
    return Document(path)


class Match(NamedTuple):
    """What a document says about a request.

    `parameters` has the name of the parameter in each segment of its path, or "". `path` is that path with
    each id as a segment of its own: `/companies/7` for `/companies(7)`. Without an `endpoint`, the document
    has the path only with other methods, which are `offered`.
    """

    path: str
    parameters: tuple[str, ...]
    endpoint: Endpoint | None
    offered: tuple[str, ...] = ()


class Document:
    """The endpoints of a document. Only those that are requested are interpreted."""

    def __init__(self, path: Path) -> None:
        self._path = path
        content, look_up = load(path)
        self.schemas = Schemas(look_up)
        self.values = Values(self.schemas, content)
        self._servers = content.get("servers")
        paths = [
            (segments_of(str(path)), self.schemas.resolved(one)) for path, one in content["paths"].items()
        ]
        self._paths = sorted(paths, key=lambda pair: sum("{" in segment for segment in pair[0]))
        self._endpoints: dict[tuple[str, tuple[str, ...]], Endpoint] = {}
        self.match = lru_cache(maxsize=4096)(self._match)
        """Returns the `Match` for a method and a path that may be below one of some prefixes, or None."""

    def __reduce__(self) -> tuple[Any, ...]:
        """Have another process read the file again. The caches go by the addresses of objects."""
        return document_at, (self._path,)

    def _match(self, method: str, path: str, prefixes: tuple[str, ...]) -> Match | None:
        segments, other = segments_of(path), None
        for template, item in self._paths:
            start = len(segments) - len(template)
            if start < 0 or not _fits(template, segments[start:]):
                continue
            operation = as_mapping(item.get(method.lower()))
            servers = operation.get("servers") or item.get("servers") or self._servers
            if not any(
                _fits(segments_of(one), segments[:start]) for one in (*prefixes, "", *_bases(servers))
            ):
                continue
            parts = [("", one) for one in segments[:start]] + _split(template, segments[start:])
            found = Match(
                "".join(f"/{_quoted(text)}" for _, text in parts), tuple(one for one, _ in parts), None
            )
            if operation:
                key = (method, tuple(template))
                if key not in self._endpoints:
                    self._endpoints[key] = Endpoint(self, item, operation)
                return found._replace(endpoint=self._endpoints[key])
            if offered := tuple(name.upper() for name in _METHODS if name in item):
                other = other or found._replace(offered=offered)
        return other

    @cached_property
    def example(self) -> str:
        """One of its paths, with the base path of its first server."""
        base = next(_bases(self._servers), "").rstrip("/")
        return f"{base}/{'/'.join(self._paths[0][0])}"

    @cached_property
    def addresses(self) -> dict[str, tuple[Words, ...]]:
        """For each collection, the `own_words` of the parameters that name one of its objects."""
        found: dict[str, list[Words]] = {}
        for template, _ in sorted(self._paths, key=lambda pair: len(pair[0])):
            for (is_id, segment), (parameter, _) in pairwise(_split(template, template)):
                if parameter and not is_id:
                    collection = collection_of(segment)
                    found.setdefault(collection, []).append(own_words(parameter, collection))
        for names in found.values():
            names.sort(
                key=lambda words: words != ("id",)
            )  # Xero has a `ContactNumber` beside its `ContactID`
        return {collection: tuple(dict.fromkeys(names)) for collection, names in found.items()}

    @cached_property
    def common_ids(self) -> tuple[Words, ...]:
        """The `addresses` that are ids in several collections, such as Lago's `lago_id` and Asana's `gid`."""
        counts = Counter(chain.from_iterable(self.addresses.values()))
        ids = (words for words, count in counts.most_common() if count > 1 and "".join(words).endswith("id"))
        return tuple(words for words in ids if words[0] not in self.addresses)  # a `call_sid` is a call's

    @cached_property
    def has_keys(self) -> bool:
        """Whether any operation takes an idempotency key."""
        operations = ((item, as_mapping(item.get(method))) for _, item in self._paths for method in _METHODS)
        return any(Endpoint(self, item, operation).keys for item, operation in operations if operation)


class Endpoint:
    """One operation of a document.

    Attributes:
        status: The status of a success.
        keys: The headers and fields in which it takes an idempotency key.
    """

    def __init__(self, document: Document, item: Schema, operation: Schema) -> None:
        self._document = document
        schemas = document.schemas
        request = schemas.resolved(operation.get("requestBody"))
        self._body = schemas.flat(schemas.content_of(request))
        self._needs_body = request.get("required") is True
        self._name = str(operation.get("operationId", ""))
        responses = {str(status): one for status, one in as_mapping(operation.get("responses")).items()}
        successes = sorted(status for status in responses if status.startswith("2"))
        self._may_create = "201" in successes
        self.status = int(successes[0]) if successes and successes[0].isdecimal() else 200
        self._response = schemas.content_of(responses[successes[0]]) if successes else None
        self._forms: dict[str, BodyForm] = {}
        nodes = [*as_sequence(item.get("parameters")), *as_sequence(operation.get("parameters"))]
        inputs = {
            str(one.get("name")): one for one in map(schemas.resolved, nodes) if one.get("in") != "path"
        }
        inputs |= {name: as_mapping(inner) for name, inner in self._body["properties"].items()}
        self.keys = tuple(name for name, one in inputs.items() if _is_key(name, one))

    @cached_property
    def kind(self) -> Kind | None:
        """Whether its status or its `operationId` says that it creates, updates or only reads."""
        verbs = [verb for verb in map(verb_of, words_of(self._name)) if verb]
        if verbs[:1] == ["update"]:
            return Kind.UPDATE if len(verbs) == 1 else None  # `updateOrCreateInvoices` may do either
        if self._may_create or (words_of(self._name)[:1] == ["create"] and "update" not in verbs):
            return Kind.CREATE
        if verbs and all(effect_of(verb) is Effect.READ for verb in verbs):
            return Kind.LIST
        return None

    def missing(self, fields: Schema, *, has_body: bool) -> str:
        """Return a required field that a request lacks, or an empty string."""
        # Of several alternatives, the client may have chosen another than the first.
        if self._body["options"] or not (has_body or self._needs_body):
            return ""
        for name in self._body["required"]:
            field = self._body["properties"].get(name)
            if name not in fields and not self._document.schemas.flat(field).get("readOnly"):
                return str(name)
        return ""

    def form(self, collection: str) -> BodyForm | None:
        """Return the form of its response for the objects of a collection, if it has a schema."""
        if self._response is not None and collection not in self._forms:
            document = self._document
            addresses = (*document.addresses.get(collection, ()), *document.common_ids)
            form = BodyForm(document.schemas, document.values, self._response, collection, addresses)
            self._forms[collection] = form
        return self._forms.get(collection)


def _is_key(name: str, parameter: Schema) -> bool:
    """QuickBooks has `requestid`, of which only the description says what it is for."""
    is_described = "idempoten" in str(parameter.get("description")).lower()
    return is_idempotency_key(name) or (is_described and is_key_name(name))


def _bases(servers: object) -> Iterator[str]:
    """Yield the base paths of some servers, with the values of their variables and then with any."""
    for server in map(as_mapping, as_sequence(servers)):
        url, variables = str(server.get("url", "")), as_mapping(server.get("variables"))
        parts = _VARIABLE.split(url)
        choices = [[part] for part in parts]
        for at in range(1, len(parts), 2):
            variable = as_mapping(variables.get(parts[at]))
            values = [variable["default"]] if "default" in variable else []
            choices[at] = [*map(str, [*values, *as_sequence(variable.get("enum"))]), f"{{{parts[at]}}}"]
        for chosen in islice(product(*choices), _SERVERS_MAX):
            yield re.sub(r"^([^/]*//[^/]*|\{[^/]*\}(?=/|$))", "", "".join(chosen))


@lru_cache(maxsize=4096)
def _pattern(segment: str) -> re.Pattern[str]:
    """Compile a segment with parameters, such as `{sid}.json`, `{name}:cancel` or `companies({id})`."""
    return re.compile("(.+)".join(map(re.escape, _VARIABLE.split(segment)[::2])), re.DOTALL)


def _fits(template: Sequence[str], segments: Sequence[str]) -> bool:
    if len(template) != len(segments):
        return False
    pairs = zip(template, segments, strict=True)
    return all(
        _pattern(wanted).fullmatch(given) if "{" in wanted else given == wanted for wanted, given in pairs
    )


def _split(template: Sequence[str], segments: Sequence[str]) -> list[tuple[str, str]]:
    """Return each segment with the name of its parameter. `companies(7)` is two segments."""
    parts = []
    for wanted, given in zip(template, segments, strict=True):
        inside = re.fullmatch(r"(\w+)\('?\{([^{}]+)\}'?\)", wanted)
        if inside is not None:
            parts += [("", inside[1]), (inside[2], given[len(inside[1]) :].strip("(')"))]
        else:
            name = _VARIABLE.match(wanted)
            parts.append((name[1] or "id" if name else "", given))
    return parts


def _quoted(segment: str) -> str:
    return segment.replace("%", "%25").replace("/", "%2F")
