"""Load an OpenAPI 3 document from a JSON or YAML file, within limits and without the network."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, Final

from sagaproof._input import DEPTH_MAX, parse_json, read_text, reason
from sagaproof.errors import UsageError

_BYTES_MAX: Final = 64 * 1024 * 1024
_NODES_MAX: Final = 5_000_000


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
        content = parse_json(text) if is_json else _parse_yaml(yaml, text)
        _require_version_3(content)
    except (OSError, ValueError, yaml.YAMLError) as error:
        raise unreadable(path, error) from error
    # A registry without `retrieve=` never fetches anything.
    resolver = Registry().resolver_with_root(Resource.opaque(content))

    def look_up(reference: str) -> Any:
        try:
            return resolver.lookup(reference).contents
        except (Unresolvable, TypeError, ValueError):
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


def _parse_yaml(yaml: Any, text: str) -> Any:
    loader = type("Loader", (getattr(yaml, "CSafeLoader", yaml.SafeLoader),), {})
    for tag in ("timestamp", "value"):  # JSON has neither type, and examples have dates such as 0000-00-00
        yaml.add_constructor(f"tag:yaml.org,2002:{tag}", yaml.SafeLoader.construct_yaml_str, loader)
    _require_small(yaml, yaml.parse(text, loader))
    return yaml.load(text, loader)


def _require_small(yaml: Any, events: Any) -> None:
    """Reject nesting that would overflow the parser's stack, and aliases that expand beyond all bounds."""
    nodes, sizes, open_nodes = 0, {}, []
    for event in events:
        if isinstance(event, yaml.CollectionStartEvent):
            open_nodes.append((event.anchor, nodes))
        elif isinstance(event, yaml.CollectionEndEvent):
            anchor, before = open_nodes.pop()
            sizes[anchor] = nodes - before
        nodes += sizes.get(event.anchor, 1) if isinstance(event, yaml.AliasEvent) else 1
        if len(open_nodes) > DEPTH_MAX:
            raise ValueError(f"it is nested deeper than the limit of {DEPTH_MAX} levels")
        if nodes > _NODES_MAX:
            raise ValueError(
                f"it has more than the limit of {_NODES_MAX:,} values, counting those of aliases"
            )
