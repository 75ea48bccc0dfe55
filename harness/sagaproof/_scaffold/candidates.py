"""Find the HTTP writes of each function by static analysis.

URLs are templates: a part that is not known from the source appears as `{name}`.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Final, NamedTuple

from sagaproof._scaffold.sources import Module

_CLIENTS: Final = {"aiohttp", "httpx", "httpx2", "requests", "urllib", "urllib3"}
_WRITE_METHODS: Final = {"POST", "PUT", "PATCH", "DELETE"}
_URL: Final = re.compile(r"(https?:/|\{\w+\})?/")
_MAX_REQUESTS: Final = 30
_MAX_URL_LENGTH: Final = 300

_Function = ast.FunctionDef | ast.AsyncFunctionDef


class Request(NamedTuple):
    """A possible HTTP request. `client` is the library that sends it, or empty if that is unknown."""

    method: str
    url: str
    client: str


@dataclass(frozen=True)
class Candidate:
    """A function or method, with the writes that it makes directly or through other functions."""

    module: Module
    qualname: str
    node: _Function
    writes: tuple[Request, ...]

    @property
    def name(self) -> str:
        """The full dotted name."""
        return f"{self.module.name}.{self.qualname}"

    @property
    def looks_like_saga(self) -> bool:
        """Whether it is public and makes at least two different writes."""
        return len(self.writes) > 1 and not self.node.name.startswith("_")


def find_candidates(modules: Sequence[Module]) -> list[Candidate]:
    """Return all functions and methods: first those with a `try` statement, then by number of writes."""
    index = _Index(modules)
    candidates = []
    for name, (module, _, node) in index.definitions.items():
        if isinstance(node, _Function):
            found = (one._replace(method=one.method.upper()) for one in index.requests(name))
            writes = {(one.method, one.url): one for one in found if _is_write(one)}
            qualname = name.removeprefix(f"{module.name}.")
            candidates.append(Candidate(module, qualname, node, tuple(writes.values())))
    return sorted(candidates, key=lambda one: (not _has_try(one.node), -len(one.writes), one.name))


def _is_write(request: Request) -> bool:
    return request.method.upper() in _WRITE_METHODS and bool(request.client or _URL.match(request.url))


def _has_try(function: _Function) -> bool:
    return any(isinstance(node, ast.Try | ast.TryStar) for node in ast.walk(function))


class _Definition(NamedTuple):
    """A function or the value of a variable, with the class in which it is defined."""

    module: Module
    owner: ast.ClassDef | None
    node: _Function | ast.expr


class _Index:
    """The definitions of a project by dotted name, and the requests that each one leads to."""

    def __init__(self, modules: Sequence[Module]) -> None:
        self.definitions: dict[str, _Definition] = {}
        self._methods: dict[str, list[str]] = {}
        self._imports = {f"{m.name}.{name}": target for m in modules for name, target in m.imports.items()}
        self._requests: dict[str, list[Request]] = {}
        self._constants: dict[str, str] = {}
        self._base_urls: dict[ast.AST, str] = {}
        for module in modules:
            self._add(module, None)

    def _add(self, module: Module, owner: ast.ClassDef | None) -> None:
        prefix = f"{module.name}.{owner.name}" if owner else module.name
        for node in (owner or module.tree).body:
            if isinstance(node, _Function):
                self.definitions[f"{prefix}.{node.name}"] = _Definition(module, owner, node)
                if owner:
                    self._methods.setdefault(node.name, []).append(f"{prefix}.{node.name}")
            elif isinstance(node, ast.ClassDef) and not owner:
                self._add(module, node)
            for name, value in _assignments(node):
                self.definitions[f"{prefix}.{name}"] = _Definition(module, owner, value)

    def requests(self, name: str) -> list[Request]:
        """Return the requests of a definition, with its parameters left as placeholders."""
        if name not in self._requests:
            self._requests[name] = []  # Ends recursive calls.
            with suppress(RecursionError):
                found = dict.fromkeys(self._scan(self.definitions[name]))
                self._requests[name] = sorted(found, key=lambda one: not _is_write(one))[:_MAX_REQUESTS]
        return self._requests[name]

    def _scan(self, scope: _Definition) -> Iterator[Request]:
        variables: dict[str, str] = {}
        called = set()
        for node in _walk(scope.node):
            for name, value in _assignments(node):
                if "/" in (text := self._text(value, scope, variables)):
                    variables[name] = text
            if isinstance(node, ast.Call):
                called.add(node.func)
                yield from self._call(node, scope, variables)
            elif isinstance(node, ast.Name | ast.Attribute) and node not in called:
                # A callback, or a table of functions such as the tools of an agent.
                name = self._resolve(node, scope)
                target = self.definitions.get(name)
                if target and isinstance(target.node, _Function | ast.List | ast.Tuple | ast.Dict):
                    yield from self.requests(name)

    def _call(self, call: ast.Call, scope: _Definition, variables: Mapping[str, str]) -> Iterator[Request]:
        def argument(position: int, keyword: str) -> str:
            node = _argument(call, position, keyword)
            return self._text(node, scope, variables) if node else ""

        name = self._resolve(call.func, scope)
        package, attribute = name.partition(".")[0], name.rpartition(".")[2]
        client = package if package in _CLIENTS else ""
        is_http = attribute.upper() in _WRITE_METHODS or attribute in {"request", "stream", "urlopen"}
        if not is_http and not client and len(self._methods.get(attribute, ())) == 1 and package == "?":
            name = self._methods[attribute][0]  # The receiver is unknown, but only one class has the method.
        target = self.definitions.get(name)
        if target and isinstance(target.node, _Function):
            positional = [arg.arg for arg in (*target.node.args.posonlyargs, *target.node.args.args)]
            parameters = [parameter for parameter in positional if parameter not in {"self", "cls"}]
            keywords = [keyword.arg for keyword in call.keywords if keyword.arg]
            for method, url, sender in self.requests(name):
                values = {one: argument(i, one) for i, one in enumerate(parameters)}
                values |= {one: argument(len(call.args), one) for one in keywords}
                yield Request(_substitute(method, values), _substitute(url, values), sender)
        elif name in {"urllib.request.Request", "urllib.request.urlopen"}:
            default = "POST" if argument(1, "data") else "GET"
            yield Request(argument(5, "method") or default, argument(0, "url"), client)
        elif is_http:
            named = attribute.upper() in _WRITE_METHODS
            method = attribute if named else argument(0, "method")
            url = argument(0 if named else 1, "url")
            if not client and attribute not in {"put", "delete"}:  # Queues and ORMs have these two as well.
                imported = {one.partition(".")[0] for one in scope.module.imports.values()}
                client = min(imported & _CLIENTS, default="")
            if url:
                base = "" if "://" in url or package in _CLIENTS else self._base_url(scope)
                yield Request(method, base + url, client)

    def _base_url(self, scope: _Definition) -> str:
        """Return the nearest `base_url=` argument: in the function, its class or its module."""
        for outer in filter(None, (scope.node, scope.owner, scope.module.tree)):
            if outer not in self._base_urls:
                keywords = (node for node in ast.walk(outer) if isinstance(node, ast.keyword))
                urls = (self._text(one.value, scope, {}) for one in keywords if one.arg == "base_url")
                self._base_urls[outer] = next(urls, "").rstrip("/")
            if self._base_urls[outer]:
                return self._base_urls[outer]
        return ""

    def _resolve(self, node: ast.expr, scope: _Definition) -> str:
        """Return the dotted name of an expression. It starts with `?` if its origin is unknown."""
        if isinstance(node, ast.Attribute):
            receiver = self._resolve(node.value, scope)
            is_object = receiver in self.definitions or _is_self(getattr(node.value, "value", None))
            name = f"{'?' if is_object else receiver}.{node.attr}"
        elif not isinstance(node, ast.Name):
            return "?"
        elif _is_self(node) and scope.owner:
            return f"{scope.module.name}.{scope.owner.name}"
        else:
            name = f"{scope.module.name}.{node.id}"
            name = name if name in self.definitions else scope.module.imports.get(node.id, "?")
        return name if name in self.definitions else self._imports.get(name, name)

    def _text(self, node: ast.expr, scope: _Definition, variables: Mapping[str, str]) -> str:
        """Evaluate a string expression as a template."""
        parts: list[ast.expr]
        match node:
            case ast.Constant(value=str(text)):
                return text[:_MAX_URL_LENGTH]
            case ast.JoinedStr(values=parts):
                pass
            case ast.BinOp(left=left, op=ast.Add(), right=right):
                parts = [left, right]
            case (
                ast.FormattedValue(value=value)
                | ast.BoolOp(values=[*_, value])
                | ast.Call(func=ast.Attribute(value=value, attr="format" | "rstrip"))
                | ast.Call(func=ast.Attribute(attr="get" | "getenv"), args=[_, value])
            ):
                parts = [value]
            case (
                ast.Subscript(slice=ast.Constant(value=str(key)))
                | ast.Call(args=[ast.Constant(value=str(key))])
            ) if key.isidentifier():
                return f"{{{key}}}"
            case ast.Name(id=name) | ast.Attribute(attr=name):
                local = variables.get(name) if isinstance(node, ast.Name) else None
                return local or self._constant(self._resolve(node, scope)) or f"{{{name}}}"
            case _:
                return "{value}"
        return "".join(self._text(part, scope, variables) for part in parts)[:_MAX_URL_LENGTH]

    def _constant(self, name: str) -> str:
        if name not in self._constants:
            self._constants[name] = ""  # Ends circular definitions.
            target = self.definitions.get(name)
            if target and isinstance(target.node, ast.expr):
                self._constants[name] = self._text(target.node, target, {})
        return "" if self._constants[name] == "{value}" else self._constants[name]


def _walk(node: ast.AST) -> Iterator[ast.AST]:
    """Yield nodes in source order, without decorators: `@app.post("/orders")` is not a request."""
    yield node
    for child in node.body if isinstance(node, _Function) else ast.iter_child_nodes(node):
        yield from _walk(child)


def _is_self(node: object) -> bool:
    return isinstance(node, ast.Name) and node.id in {"self", "cls"}


def _assignments(node: ast.AST) -> Iterator[tuple[str, ast.expr]]:
    match node:
        case ast.Assign(targets=[ast.Tuple(elts=targets)], value=ast.Tuple(elts=values)):
            pairs = zip(targets, values, strict=False)
            yield from ((target.id, value) for target, value in pairs if isinstance(target, ast.Name))
        case (
            ast.Assign(targets=[ast.Name(id=name)], value=value)
            | ast.AnnAssign(target=ast.Name(id=name), value=ast.expr() as value)
        ):
            yield name, value


def _argument(call: ast.Call, position: int, keyword: str) -> ast.expr | None:
    if position < len(call.args):
        return call.args[position]
    return next((one.value for one in call.keywords if one.arg == keyword), None)


def _substitute(template: str, values: Mapping[str, str]) -> str:
    return re.sub(r"\{(\w+)\}", lambda match: values.get(match[1]) or match[0], template)[:_MAX_URL_LENGTH]
