"""Load an OpenAPI 3 document from a JSON or YAML file, within limits and without the network."""

import re
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final, NamedTuple

from sagaproof._input import DEPTH_MAX, parse_json, read_text, reason
from sagaproof.errors import UsageError

_BYTES_MAX: Final = 64 * 1024 * 1024
_NODES_MAX: Final = 5_000_000
_TAG: Final = "tag:yaml.org,2002:"
_CONSTANTS: Final = {
    **dict.fromkeys(("", "~", "null", "Null", "NULL")),
    **dict.fromkeys(("true", "True", "TRUE"), True),
    **dict.fromkeys(("false", "False", "FALSE"), False),
}
_NUMBER: Final = re.compile(r"[-+]?(0|[1-9][0-9]{0,99})(?P<fraction>\.[0-9]*)?(?P<exponent>[eE][-+]?[0-9]+)?")


def load(path: Path) -> tuple[Mapping[str, Any], Callable[[str], Any]]:
    """Return a document, and the function that follows a `$ref` in it. Raises `UsageError`."""
    try:
        import yaml  # type: ignore[import-untyped]  # noqa: PLC0415  # an extra
        from referencing import Registry, Resource  # noqa: PLC0415
        from referencing.exceptions import Unresolvable  # noqa: PLC0415
    except ImportError as error:
        raise UsageError(
            f"openapi= needs {error.name}", advice="Install it with: pip install PyYAML referencing"
        ) from error
    try:
        text = read_text(path, _BYTES_MAX)
        is_json = text.lstrip().startswith(("{", "[")) and path.suffix.lower() not in {".yaml", ".yml"}
        content = _parse_json(text) if is_json else _parse_yaml(yaml, text)
        _require_version_3(content)
    except (OSError, ValueError, yaml.YAMLError) as error:
        raise unreadable(path, error) from error
    # A registry without `retrieve=` never fetches anything.
    resolver = Registry().resolver_with_root(Resource.opaque(content))

    def look_up(reference: str) -> Any:
        try:
            return resolver.lookup(reference).contents
        except Unresolvable, TypeError, ValueError:
            return None

    return content, look_up


def unreadable(path: Path, error: Exception) -> UsageError:
    """Return the error for a document that cannot be used."""
    return UsageError(
        f"the OpenAPI document cannot be read: {' '.join(reason(error).split())}",
        where=str(path),
        advice="Pass an OpenAPI 3 document in JSON or YAML, or omit openapi=.",
    )


def _require_version_3(content: object) -> None:
    if not isinstance(content, dict) or not ("openapi" in content or "swagger" in content):
        raise ValueError("it has no field 'openapi'")
    version = str(content.get("openapi") or content.get("swagger"))
    if not version.startswith("3"):
        raise ValueError(f"it has version {version:.20}")
    if not isinstance(content.get("paths"), dict) or not content["paths"]:
        raise ValueError("it has no paths")


def _parse_json(text: str) -> Any:
    # An empty list takes 3 bytes of the file and about 70 of memory. Brackets in texts count too.
    if text.count("[") + text.count("{") > _NODES_MAX:
        raise ValueError(f"it has more than the limit of {_NODES_MAX:,} lists and objects")
    return parse_json(text)


class _Collection(NamedTuple):
    """A list or a mapping that is being read. `items` has the keys and the values of a mapping in turn."""

    start: Any
    items: list[Any]
    nodes_before: int


def _parse_yaml(yaml: Any, text: str) -> Any:
    """Build the values from the events of the parser.

    `yaml.load` would first make a node of 300 bytes for each, could not be stopped at a limit, and follows
    YAML 1.1, in which `on` is true and `12:30` is 750. OpenAPI has YAML 1.2.
    """
    nodes = 0
    anchors: dict[str, tuple[Any, int]] = {}
    open_ones = [_Collection(None, [], 0)]
    for event in yaml.parse(text, getattr(yaml, "CSafeLoader", yaml.SafeLoader)):
        start, size = event, 1
        if isinstance(event, yaml.ScalarEvent):
            value = _scalar(event)
        elif isinstance(event, yaml.CollectionStartEvent):
            _require_standard_tag(event)
            open_ones.append(_Collection(event, [], nodes))
            if len(open_ones) > DEPTH_MAX:
                raise ValueError(f"it is nested deeper than the limit of {DEPTH_MAX} levels")
            continue
        elif isinstance(event, yaml.CollectionEndEvent):
            start, items, before = open_ones.pop()
            value = _mapping(items, start) if isinstance(start, yaml.MappingStartEvent) else items
            size, nodes = nodes - before + 1, before
        elif isinstance(event, yaml.AliasEvent):
            if event.anchor not in anchors:
                raise ValueError(f"the alias in line {_line(event)} does not follow the value that it names")
            value, size = anchors[event.anchor]
        else:
            continue
        if start.anchor is not None:
            anchors[start.anchor] = (value, size)
        open_ones[-1].items.append(value)
        nodes += size
        if nodes > _NODES_MAX:
            raise ValueError(
                f"it has more than the limit of {_NODES_MAX:,} values, counting those of aliases"
            )
    return _only_document(open_ones[0].items)


def _only_document(documents: list[Any]) -> Any:
    if len(documents) > 1:
        raise ValueError("it has several YAML documents")
    return documents[0] if documents else None


def _scalar(event: Any) -> Any:
    text = event.value
    if event.tag is not None:
        _require_standard_tag(event)
    if event.style or event.tag == f"{_TAG}str":  # it is quoted, or a block
        return text
    if text in _CONSTANTS:
        return _CONSTANTS[text]
    number = _NUMBER.fullmatch(text)
    if number is None:
        return text
    return float(text) if number["fraction"] or number["exponent"] else int(text)


def _mapping(items: list[Any], start: Any) -> dict[Any, Any]:
    try:
        mapping = dict(zip(items[::2], items[1::2], strict=True))
    except TypeError:
        raise ValueError(f"the mapping in line {_line(start)} has a list or a mapping as a key") from None
    merged = mapping.pop("<<", [])
    for other in merged if isinstance(merged, list) else [merged]:
        mapping = other | mapping if isinstance(other, dict) else mapping
    return mapping


def _require_standard_tag(event: Any) -> None:
    if event.tag not in {None, "!"} and not re.fullmatch(rf"{_TAG}\w+", event.tag):
        raise ValueError(f"line {_line(event)} has the tag {event.tag:.80}, which JSON has no value for")


def _line(event: Any) -> int:
    return int(event.start_mark.line) + 1
