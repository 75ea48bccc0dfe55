"""Follow the source of a function from a failed request to its `raise` or `return`, without running it.

Before the request, every branch is searched for it. After it, the response or the error is that of the real
library, so that conditions on the status and `except` clauses can be decided. A class stands for its
instances, and a `Library` for any of its clients.
"""

import ast
import builtins
import inspect
import linecache
import operator
import re
import sys
from annotationlib import Format, get_annotations
from collections import ChainMap
from contextlib import suppress
from types import FunctionType
from typing import Any, Final

from sagaproof._intercept.failures.assumed import imported_library
from sagaproof._intercept.failures.construction import construct
from sagaproof._intercept.failures.failed_call import FailedCall
from sagaproof._intercept.failures.libraries import Library, library_of
from sagaproof._intercept.failures.source import definition_of, error_classes, imports_of
from sagaproof._intercept.mocks.origins import is_installed, is_property, original_of
from sagaproof._sandbox.call_sites import is_foreign
from sagaproof._sandbox.stdlib_patches import is_plain_module, without_switch
from sagaproof._wire.messages import Effect, Target
from sagaproof._wire.normalize import is_mock
from sagaproof._words import effect_of

type _Scope = ChainMap[str, Any]

UNKNOWN: Final[Any] = sentinel("UNKNOWN")

_CALLS_MAX: Final = 200
_DATA: Final = (int, str, bytes, type(None), tuple, list, set, frozenset, dict, range)
_SENDS: Final = frozenset({"post", "put", "patch", "delete", "request", "send", "urlopen"})
_RAISES_BY_ITSELF: Final = re.compile(r"(\b|event_)hooks ?[=\[]|raise_for_status=|status_forcelist")
_OPERATORS: Final[dict[type, Any]] = {
    ast.Eq: operator.eq,
    ast.NotEq: operator.ne,
    ast.Is: operator.is_,
    ast.IsNot: operator.is_not,
    ast.Lt: operator.lt,
    ast.LtE: operator.le,
    ast.Gt: operator.gt,
    ast.GtE: operator.ge,
    ast.In: lambda one, many: one in many,
    ast.NotIn: lambda one, many: one not in many,
}


class End(Exception):
    """A function `raises` a value, or returns it."""

    def __init__(self, value: Any, *, raises: bool = False) -> None:
        self.value, self.raises = value, raises


class _Unclear(Exception):
    """The source alone does not decide what happens."""


class Reading:
    """One failure on its way through the source.

    `is_guess`: the client, or something around it, is not known. `does_more`: the code reacts to the failure
    by other means than its result.
    """

    def __init__(self, failed: FailedCall) -> None:
        self.is_guess = self.does_more = self._has_failed = self._fails_reads = False
        self._failed = failed
        self._response = self._error = object()
        self._stack: list[FunctionType] = []
        self._calls = 0

    def end_of(self, function: FunctionType, owner: type | None) -> End | None:
        """Return how a function ends if its first write fails, or else its first read. None if unclear."""
        for fails_reads in (False, True):
            self._fails_reads = fails_reads
            # A function that is not named like a read probably writes through a client that was not found.
            self.is_guess |= fails_reads and effect_of(function.__name__) is not Effect.READ
            try:
                value = self._enter(function, owner, [], {})
            except End as end:
                return end
            except Exception:  # noqa: BLE001  # an odd value is unclear too, and no error of the application
                return None
            if self._has_failed:
                return End(value if self._is_known(value) else UNKNOWN)
        return None

    def _enter(self, function: FunctionType, owner: object, args: list[Any], kwargs: dict[str, Any]) -> Any:
        had_failed, is_decorated = self._has_failed, is_foreign(function.__code__.co_filename)
        function = inspect.unwrap(function) if is_decorated else function
        code = getattr(function, "__code__", None)
        node = None if code is None or is_foreign(code.co_filename) else definition_of(code)
        if code is None or node is None:
            return self._unknown_call([*args, *kwargs.values()])
        self._calls += 1
        if self._calls > _CALLS_MAX or (had_failed and function in self._stack):
            raise _Unclear
        if function in self._stack or code.co_flags & (inspect.CO_GENERATOR | inspect.CO_ASYNC_GENERATOR):
            return UNKNOWN
        scope = _scope_of(function, owner)
        names = [name for name in code.co_varnames[: code.co_argcount] if name not in {"self", "cls"}]
        given = dict(zip(names, args, strict=False), **kwargs)
        scope.update({name: value for name, value in given.items() if value is not UNKNOWN})
        self._stack.append(function)
        try:
            self._block(node.body, scope)
        except End as end:
            if end.raises:
                raise
            return end.value
        finally:
            self._stack.pop()
            self.is_guess |= is_decorated and self._has_failed != had_failed
        return None if self._has_failed else UNKNOWN

    def _block(self, body: list[ast.stmt], scope: _Scope) -> None:
        for position, node in enumerate(body, start=1):
            had_failed = self._has_failed
            try:
                self._statement(node, scope)
            except End:
                # The request may only fetch a token. A later write can fail in another way.
                self.is_guess |= self._has_failed and not had_failed and any(map(_may_write, body[position:]))
                raise

    def _statement(self, node: ast.stmt, scope: _Scope) -> None:
        had_failed = self._has_failed
        match node:
            case ast.Return(value):
                raise End(None if value is None else self._value(value, scope))
            case ast.Raise(error):
                self._raise(error, scope)
            case ast.Assign([target], value) | ast.AnnAssign(target, _, ast.expr() as value):
                self._assign(target, self._value(value, scope), scope)
            case ast.Expr(value):
                is_unknown = self._value(value, scope) is UNKNOWN
                self.does_more |= had_failed and is_unknown
            case ast.If():
                self._branch(node, scope)
            case ast.Try():
                self._try(node, scope)
            case ast.With(items) | ast.AsyncWith(items):
                self._with(items, node.body, scope)
            case ast.For() | ast.AsyncFor() if not had_failed:
                self._block([*node.body, *node.orelse], scope)  # a lasting fault ends each round alike
            case _:
                self._skip(node, scope)

    def _raise(self, node: ast.expr | None, scope: _Scope) -> None:
        if not self._has_failed:
            raise End(UNKNOWN)  # this path makes no request
        error = self._error if node is None else self._value(node, scope)
        for kind in error_classes(error):
            error = construct(kind, self._failed)
        if not issubclass(type(error), Exception):
            raise _Unclear
        raise End(error, raises=True)

    def _assign(self, target: ast.expr, value: object, scope: _Scope) -> None:
        if not self._has_failed and type(value) in {dict, list, set}:
            value = UNKNOWN  # what is added to it later is not followed
        if isinstance(target, ast.Name):
            scope[target.id] = value
        else:
            self._skip(target, scope)

    def _skip(self, node: ast.AST, scope: _Scope) -> None:
        """Pass over code that may or may not run. After the failure, it must not end the function."""
        for inner in ast.walk(node):
            if isinstance(inner, ast.Name) and isinstance(inner.ctx, ast.Store):
                scope[inner.id] = UNKNOWN
            leaves = isinstance(inner, ast.Return | ast.Raise | ast.Break | ast.Continue | ast.Assert)
            if self._has_failed and (leaves or getattr(inner, "attr", "") == "raise_for_status"):
                raise _Unclear
        self.does_more |= self._has_failed and not isinstance(node, ast.Pass)

    def _branch(self, node: ast.If, scope: _Scope) -> None:
        test = self._value(node.test, scope)
        if self._has_failed and self._is_known(test):
            self._block(node.body if test else node.orelse, scope)
            return
        for body in () if self._has_failed else (node.body, node.orelse):
            try:
                self._block(body, scope)
            except End:
                if self._has_failed:
                    raise
            if self._has_failed:
                return
        self._skip(node, scope)

    def _try(self, node: ast.Try, scope: _Scope) -> None:
        try:
            self._block(node.body, scope)
        except End as end:
            for handler in node.handlers if end.raises else ():
                kinds = error_classes(self._value(handler.type, scope) if handler.type else Exception)
                self.is_guess |= not kinds
                if isinstance(end.value, kinds):
                    self._error = scope[handler.name or ""] = end.value
                    self._block(handler.body, scope)
                    return
            raise
        else:
            self._block(node.orelse, scope)
        finally:
            self._block(node.finalbody, scope)

    def _with(self, items: list[ast.withitem], body: list[ast.stmt], scope: _Scope) -> None:
        may_catch = False
        for item in items:
            value = self._value(item.context_expr, scope)
            may_catch |= type(value) is not Library and value is not self._response
            if item.optional_vars is not None:
                self._assign(item.optional_vars, value, scope)
        try:
            self._block(body, scope)
        finally:
            self.is_guess |= may_catch and self._has_failed

    def _is_known(self, *values: object) -> bool:
        return all(
            one is self._response or (issubclass(type(one), _DATA) and type(one) is not Library)
            for one in values
        )

    def _value(self, node: ast.AST, scope: _Scope) -> Any:
        match node:
            case ast.Constant(constant):
                return constant
            case ast.Name(name):
                value = _unmocked(scope.get(name, UNKNOWN))
                # An import inside the function is not followed, and leaves its name unknown.
                return sys.modules.get(name, UNKNOWN) if value is UNKNOWN and library_of(name) else value
            case ast.Attribute(holder, name):
                return self._member(self._value(holder, scope), name)
            case ast.Call():
                return self._call(node, scope)
            case ast.JoinedStr():
                return self._failed.message
        children = [one for one in ast.iter_child_nodes(node) if isinstance(one, ast.expr)]
        parts = [] if isinstance(node, ast.Lambda) else [self._value(one, scope) for one in children]
        return self._combined(node, parts)

    def _combined(self, node: ast.AST, parts: list[Any]) -> Any:  # noqa: PLR0911  # one for each expression
        match node:
            case ast.Await():
                return parts[0]
            case ast.IfExp() if self._is_known(parts[0]):
                return parts[1] if parts[0] else parts[2]
            case ast.BoolOp(word):
                is_or = isinstance(word, ast.Or)
                return next(
                    (one for one in parts if not self._is_known(one) or bool(one) == is_or), parts[-1]
                )
            case ast.Tuple() if all(self._is_known(one) or error_classes(one) for one in parts):
                return tuple(parts)
            case _ if not self._is_known(*parts):
                return UNKNOWN
            case ast.List() | ast.Set():
                return parts if isinstance(node, ast.List) else set(parts)
            case ast.Dict(keys) if all(keys):
                return dict(zip(parts, parts[len(keys) :], strict=False))
            case ast.UnaryOp(ast.Not()):
                return not parts[0]
            case ast.Compare(ops=tests) if self._has_failed:
                return all(_OPERATORS[type(test)](*parts[at : at + 2]) for at, test in enumerate(tests))
        self.does_more |= self._has_failed and isinstance(node, ast.Subscript)  # it may raise KeyError
        return UNKNOWN

    def _member(self, holder: Any, name: str) -> Any:
        if holder is UNKNOWN or type(holder) is Library:
            return holder
        if holder is self._response:
            return getattr(holder, name, UNKNOWN)
        member = _unmocked(without_switch(inspect.getattr_static(holder, name, UNKNOWN)))
        if type(member) in {staticmethod, classmethod}:
            return member.__func__
        if is_property(member):
            getter = getattr(member, "fget", None) or getattr(member, "func", None)
            return self._enter(getter, holder, [], {}) if type(getter) is FunctionType else UNKNOWN
        if (member is UNKNOWN or member is None) and issubclass(type(holder), type):
            return UNKNOWN if self._has_failed else self._field(holder, name)
        return member

    def _field(self, cls: type, name: str) -> Any:
        """Return what an attribute holds, by its annotation or by what a constructor assigns to it."""
        for base in cls.__mro__:
            if is_installed(base.__module__):
                continue
            annotation = get_annotations(base, format=Format.STRING).get(name)
            names = getattr(sys.modules.get(base.__module__), "__dict__", {})
            if (kind := _annotated(annotation, names)) is not UNKNOWN:
                return kind
            constructor = vars(base).get("__init__")
            if type(constructor) is FunctionType and (definition := definition_of(constructor.__code__)):
                scope = _scope_of(constructor, UNKNOWN)
                for node in ast.walk(definition):
                    match node:
                        case ast.Assign([ast.Attribute(ast.Name("self"), field)], value) if field == name:
                            found = self._value(value, scope)
                            return UNKNOWN if self._is_known(found) else found  # data may have changed since
        return UNKNOWN

    def _call(self, node: ast.Call, scope: _Scope) -> Any:
        if isinstance(node.func, ast.Attribute):
            holder, name = self._value(node.func.value, scope), node.func.attr
            called = self._member(holder, name)
        else:
            holder, name, called = None, getattr(node.func, "id", ""), self._value(node.func, scope)
        args = [self._value(argument, scope) for argument in node.args]
        kwargs = {one.arg or "": self._value(one.value, scope) for one in node.keywords}
        if not self._has_failed and (library := self._library_of(holder, name, called, scope)):
            return self._call_library(library, name, args)
        if holder is self._response:
            return self._call_response(name)
        if issubclass(type(called), type):
            return self._built(called, args, kwargs, scope) if self._has_failed else called
        if type(called) is FunctionType and _library_with(called) is None:
            return self._enter(called, holder, args, kwargs)
        if called is sys.exit and self._has_failed:
            raise _Unclear
        return self._unknown_call([*args, *kwargs.values()])

    def _library_of(self, holder: object, name: str, called: object, scope: _Scope) -> Library | None:
        library = _library_with(holder if called is UNKNOWN else called)
        if library is not None or called is not UNKNOWN or name not in _SENDS - {"send", "delete"}:
            return library
        # A session that is passed in is probably one of the library that the module imports.
        library = imported_library((scope["__name__"],))
        self.is_guess = True
        return library if library is not None and library.response is not None else None

    def _built(self, kind: Any, args: list[Any], kwargs: dict[str, Any], scope: _Scope) -> Any:
        if not error_classes(kind):
            return self._failed.message if kind is str else self._unknown_call(args)
        if not issubclass(kind, Exception) or is_mock(scope.get(kind.__name__)):
            raise _Unclear
        if self._is_known(*args, *kwargs.values()):
            with suppress(Exception):  # the constructor is arbitrary code
                return kind(*args, **kwargs)
        return construct(kind, self._failed, imported_library((scope["__name__"],)))

    def _unknown_call(self, arguments: list[Any]) -> Any:
        self.is_guess |= any(one is self._response for one in arguments)  # it may check the status
        return UNKNOWN

    def _call_library(self, library: Library, name: str, args: list[Any]) -> Any:
        if library.response is None:
            is_write, is_read = effect_of(name) is Effect.WRITE, effect_of(name) is Effect.READ
        else:
            is_read = name == "get" or any(type(one) is str and one.upper() == "GET" for one in args[:1])
            is_write = name in _SENDS and not is_read
        if not is_write and not (is_read and self._fails_reads):
            return UNKNOWN if is_read else library
        failed, self._has_failed = self._failed._replace(target=Target.call(library.name, name)), True
        self._error = library.error(failed)
        if failed.failure is not None or library.response is None or not library.returns_errors:
            raise End(self._error, raises=True)
        lines = linecache.getlines(self._stack[-1].__code__.co_filename)
        self.is_guess |= any(map(_RAISES_BY_ITSELF.search, lines))
        response = getattr(self._error, "response", None)
        self._response = library.response(failed.response, failed.target) if response is None else response
        return self._response

    def _call_response(self, name: str) -> Any:
        if name == "raise_for_status":
            raise End(self._error, raises=True)
        body = self._failed.response.decoded()
        return body if name == "json" and isinstance(body, dict) else UNKNOWN


def _may_write(statement: ast.stmt) -> bool:
    called = (node.func for node in ast.walk(statement) if isinstance(node, ast.Call))
    return any(effect_of(getattr(one, "attr", getattr(one, "id", ""))) is Effect.WRITE for one in called)


def _scope_of(function: FunctionType, owner: object) -> _Scope:
    code = function.__code__
    own = dict.fromkeys((*code.co_varnames, *code.co_cellvars), UNKNOWN)
    own.update(
        zip(code.co_freevars, (cell.cell_contents for cell in function.__closure__ or ()), strict=True)
    )
    definition = definition_of(code)
    for one in () if definition is None else (*definition.args.args, *definition.args.kwonlyargs):
        own[one.arg] = _annotated(one.annotation and ast.unparse(one.annotation), function.__globals__)
    if owner is None:  # as behind a decorator
        owner = _unmocked(function.__globals__.get(code.co_qualname.partition(".")[0], UNKNOWN))
    own["self"] = own["cls"] = owner
    return ChainMap(own, function.__globals__, vars(builtins))


def _annotated(annotation: Any, names: dict[str, Any]) -> Any:
    """Return the class of a client that an annotation names. It may be imported only for type checkers."""
    if type(annotation) is str:
        first, *rest = annotation.strip("'").removesuffix(" | None").split(".")
        sources = (one.rpartition(".") for one in imports_of(names.get("__name__", "")))
        module = next((sys.modules.get(home) for home, _, name in sources if name == first), None)
        annotation = _unmocked(names.get(first, inspect.getattr_static(module, first, None)))
        for name in rest:
            annotation = _unmocked(inspect.getattr_static(annotation, name, None))
    is_class = issubclass(type(annotation), type) and annotation.__module__ not in {"builtins", "typing"}
    return annotation if is_class else UNKNOWN


def _unmocked(value: Any) -> Any:
    if type(value) is FunctionType:
        value = vars(value).get("mock", value)  # made by `autospec`
    return UNKNOWN if is_mock(value) and original_of(value) is None else original_of(value)


def _library_with(value: Any) -> Library | None:
    if type(value) is Library:
        return value
    if is_plain_module(value):
        return library_of(value.__name__)
    named = value if issubclass(type(value), type | FunctionType) else type(value)
    return library_of(str(named.__module__))
