"""`observed` and `write`: declare what the calls to one of your own mocks, servers or objects mean."""

import ast
import inspect
import re
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from functools import cached_property, lru_cache
from ipaddress import ip_address
from itertools import filterfalse
from typing import Any, Final, Literal, NamedTuple
from urllib.parse import unquote, urlsplit

from sagaproof._model.operation import EffectClass, EffectName, effect_class
from sagaproof._wire.declaration_source import Source, source_of_caller
from sagaproof._wire.messages import AWS, MAIL, MAIL_SEND, MOCK
from sagaproof._words import is_filler, words_of
from sagaproof.errors import UsageError

type Errors = Callable[[int], Exception] | Mapping[str, Any]
"""The `errors=` of `observed`: a function of the status, or an exception for each kind of failure."""

ACTIVITIES: Final = "activities"
"""The target of the service whose routes are the names of Temporal activities."""

ACTIVITY_KEY: Final = "activity-id"
"""Its default idempotency key, which is the same for all attempts of one scheduled activity."""

EVIDENCE_LINE: Final = re.compile(
    r"((?P<occasion>\d{3}|timeout|connection) )?(?P<verb>raises|returns|logs and returns) (?P<value>.+)"
)
_FAILURE_KINDS: Final = ("status", "timeout", "connection")
_HTTP_ROUTE: Final = re.compile(r"([A-Z]+) +(/[^\s?#]*)")
_CALL_ROUTE: Final = re.compile(r"[^\W\d][\w-]*(\.\w+)*")
_DOTTED_NAME: Final = re.compile(r"[^\W\d]\w*(\.[^\W\d]\w*)*")
_PARAMETER: Final = re.compile(r"\{([^\W\d]\w*)\}")
_VARIABLE: Final = re.compile(r"\$(\w+)(/.*)?")
_VERSION: Final = re.compile(r"v\d+(\.\d+)?|api|[\d.-]+")
_NAME: Final = re.compile(r"[A-Za-z_]\w*", re.ASCII)


@dataclass(frozen=True, slots=True)
class Route:
    """`METHOD /path/{parameter}`, or the name of a method or an AWS operation, which has no `method`.

    An undo that goes through another service is `on` the service of that name.
    """

    method: str
    path: str
    pattern: re.Pattern[str]
    on: str = ""

    @classmethod
    def parse(cls, text: object) -> Route:
        """Parse a route. Raises `UsageError`."""
        if isinstance(text, str) and _CALL_ROUTE.fullmatch(text):
            return cls("", text, re.compile(re.escape(text)))
        found = _HTTP_ROUTE.fullmatch(text.strip()) if isinstance(text, str) else None
        parts = _PARAMETER.split(found[2].rstrip("/")) if found else []
        literals, names = parts[::2], parts[1::2]
        if not found or len(set(names)) < len(names) or re.search("[{}]", "".join(literals)):
            raise UsageError(
                f"{text!r} is not a valid route",
                advice='Write "POST /orders/{order_id}/refunds" without host or query, '
                'a method name such as "charge", or an AWS operation such as "s3.PutObject".',
            )
        regex = "".join(f"(?P<{part}>[^/]+)" if i % 2 else re.escape(part) for i, part in enumerate(parts))
        return cls(found[1], found[2], re.compile(f"{regex}/?"))

    def through(self, service: str) -> Route:
        """Return this route as another service declares it. It matches the paths of `path_through`."""
        prefix = re.escape(path_through(service, ""))
        return Route(self.method, self.path, re.compile(prefix + self.pattern.pattern), service)

    @property
    def parameters(self) -> list[str]:
        """The names of the path parameters, in order."""
        return list(self.pattern.groupindex)

    @property
    def name(self) -> str:
        """The default name of the operation in plans and reports, such as `post_orders_refunds`."""
        if not self.method:
            return re.sub(r"\W", "_", self.path)
        segments = [s for s in _PARAMETER.sub("", self.path).split("/") if not _VERSION.fullmatch(s)]
        return "_".join([self.method.lower(), *re.findall(r"\w+", " ".join(segments))])

    def match(self, method: str, path: str) -> dict[str, str] | None:
        """Return the path parameters of a matching request, or None."""
        found = self.pattern.fullmatch(path) if method == self.method else None
        return None if found is None else {name: unquote(text) for name, text in found.groupdict().items()}

    def __str__(self) -> str:
        return f"{self.method} {self.path}".lstrip()


def path_through(service: str, path: str) -> str:
    """Return the path under which a call to one service is handed to another, whose step it undoes."""
    return f"{service}:{path}"


class ObjectName(str):
    """A target that is known to name an object, even before it has any route."""

    __slots__ = ()


class Address(NamedTuple):
    """The base URL of a service. Without a `port` it matches every port."""

    host: str
    port: int | None
    prefix: str

    @classmethod
    @lru_cache(maxsize=64)
    def parse(cls, url: str) -> Address:
        """Parse a base URL. Raises `UsageError`."""
        try:
            parts = urlsplit(url if "://" in url else f"//{url}")
            host, port = parts.hostname, parts.port
        except ValueError:
            host = None
        if not host or parts.query or re.search(r"[\s*{}$]", host):
            raise UsageError(
                f"{url!r} is not the address of a service",
                advice='Write a base URL such as "https://shop.test/api", or "$SHOP_URL" to read it from '
                "the environment.",
            )
        return cls(host, port, parts.path.rstrip("/"))

    def relative(self, host: str, port: int, path: str) -> str | None:
        """Return the path below this address, or None if the request goes elsewhere."""
        if host != self.host or self.port not in {None, port} or not path.startswith(self.prefix):
            return None
        rest = path[len(self.prefix) :]
        return rest if not self.prefix or rest[:1] in {"", "/"} else None


@dataclass(frozen=True, slots=True)
class Write:
    """A call that changes something. See `write`."""

    route: Route
    undos: tuple[Route, ...]
    ref: str | Callable[[Any], object] | None
    by: str | None
    effect: EffectClass
    upsert: bool | None
    alert: bool
    key: str | bool | None
    name: str | None
    replaces: Route | Literal[False] | None = None
    undo_on: ObservedService | None = None
    source: Source | None = field(default=None, compare=False, repr=False)

    @property
    def is_undoable(self) -> bool:
        """Whether a rollback should compensate the call."""
        return self.effect in {EffectClass.REVERSIBLE, EffectClass.COMPENSABLE}


@dataclass(frozen=True)
class ObservedService:
    """A service whose calls are observed. See `observed`."""

    name: str
    target: object
    fixture: str | None
    writes: tuple[Write, ...]
    reads: tuple[Route, ...]
    key: str | None
    canned: bool
    app: object
    errors: Errors | None
    lent: tuple[tuple[Route, str], ...] = ()
    """Its routes that undo the steps of other services, each with the name of that service."""
    source: Source | None = field(default=None, compare=False, repr=False)

    @property
    def own_routes(self) -> list[Route]:
        """The routes of the calls that this service receives."""
        return [*(route for route in self.routes if not route.on), *(route for route, _ in self.lent)]

    def server_of(self, route: Route) -> ObservedService:
        """Return the service that receives the calls of one of its routes."""
        return next((one.undo_on for one in self.writes if one.undo_on and route in one.undos), self)

    @property
    def routes(self) -> list[Route]:
        """Every declared route."""
        undos = [undo for declared in self.writes for undo in declared.undos]
        return list(dict.fromkeys([*(one.route for one in self.writes), *undos, *self.reads]))

    @property
    def is_http(self) -> bool:
        """Whether the service is reached by HTTP requests."""
        if self.fixture is None:
            return isinstance(self.target, str) and not self._is_reserved and not self.is_named_object
        return any(route.method for route in self.own_routes)

    @property
    def _is_reserved(self) -> bool:
        return self.is_aws or self.is_mail or self.is_mock or self.is_activities

    @cached_property
    def is_named_object(self) -> bool:
        """Whether the target names a variable or what a test patches. With HTTP routes, `a.b` is a host."""
        if type(self.target) is ObjectName:
            return True
        if not isinstance(self.target, str) or not _DOTTED_NAME.fullmatch(self.target) or self._is_reserved:
            return False
        return bool(self.own_routes) and not any(route.method for route in self.own_routes)

    @property
    def is_aws(self) -> bool:
        """Whether the service is AWS, as boto3 calls it. With routes like `create_role`, it is a variable."""
        if type(self.target) is not str or self.target != AWS:
            return False
        return not self.own_routes or any(route.method or "." in route.path for route in self.own_routes)

    @property
    def is_mail(self) -> bool:
        """Whether the service is the mail that the code sends. With HTTP routes, `smtp` is a host."""
        if not isinstance(self.target, str) or self.target != MAIL:
            return False
        return any(not route.method for route in self.own_routes)

    @property
    def is_served(self) -> bool:
        """Whether sagaproof stands in for its server, and so has to respond outside the saga too."""
        return self.app is not None or self.is_mail

    @property
    def is_mock(self) -> bool:
        """Whether the service is the mocks that go by one name."""
        return isinstance(self.target, str) and self.target.startswith(MOCK)

    @property
    def is_activities(self) -> bool:
        """Whether the service is the activities of a workflow. With HTTP routes, `activities` is a host."""
        if not isinstance(self.target, str) or self.target != ACTIVITIES:
            return False
        return any(not route.method for route in self.own_routes)

    @property
    def is_object(self) -> bool:
        """Whether the service is an object whose methods are called."""
        return self.is_named_object or (not self.is_http and not isinstance(self.target, str))

    @property
    def variable(self) -> tuple[str, str] | None:
        """The environment variable that holds the address, and the path that follows it."""
        found = _VARIABLE.fullmatch(self.target) if isinstance(self.target, str) else None
        return None if found is None else (found[1], found[2] or "")


def write(
    route: str,
    *,
    effect: EffectName | EffectClass | None = None,
    undo: str | Sequence[str] | None = None,
    ref: str | Callable[[Any], object] | None = None,
    by: str | None = None,
    idempotent: bool | None = None,
    alert: bool = False,
    key: str | bool | None = None,
    name: str | None = None,
    replaces: str | Literal[False] | None = None,
    undo_on: object = None,
) -> Write:
    """Declare a call that changes something in an observed service.

    Args:
        route: `"POST /orders/{order_id}/holds"`, a method name, or an AWS operation (`"s3.PutObject"`).
        effect: "compensable" (the default), "reversible", "convergent" (safe to repeat, never undone) or
            "irreversible" (the pivot, such as an email).
        undo: The route that compensates it. An update can be its own undo. A list of routes is a compensation
            that takes several calls, all of which have to succeed.
        ref: Where the reference of the created object is: a dotted path into the response or the request
            (`"data.id"`; attributes and list indexes work too), a response header (`"Location"`), `"."` for
            the whole result, or a function of the decoded result. The default is the field that the undo
            names, else `id`.
        by: The field of the undo that names the object. The default is its last path parameter, or whichever
            field holds a known reference.
        idempotent: Whether repeating the call changes nothing more. That is the default for a convergent
            effect, PUT, DELETE and idempotent AWS operations.
        alert: Whether the call notifies a person.
        key: Replaces the idempotency key of the service, or the token of an AWS operation. False says that
            the call has none.
        name: The name of the operation in plans and reports.
        replaces: The route of an earlier write that needs no undo after this one, as an authorization needs
            none after its capture. False says that it replaces nothing, although it looks as if it did.
        undo_on: The service that receives the undo, if that is another one: the result of `observed`, or a
            target as `observed` takes it.
    """
    parsed, undos = Route.parse(route), _undo_routes(undo)
    if effect is not None:
        cls = effect_class(effect, of=f"write({route!r})")
    else:
        cls = EffectClass.CONVERGENT if alert else EffectClass.COMPENSABLE
    if cls is EffectClass.READ:
        raise UsageError(f'write({route!r}) has effect="read"', advice="List it in observed(reads=[...]).")
    replaced = replaces if replaces is None or replaces is False else Route.parse(replaces)
    has_undo, is_convergent = undo is not None, cls is EffectClass.CONVERGENT
    problems = {
        "has an empty list as its undo": has_undo and not undos,
        f"lists a route twice in undo={undo!r}": len(set(undos)) < len(undos),
        f"is one of several routes in its own undo={undo!r}": parsed in undos and len(undos) > 1,
        "has an undo, so it is not irreversible": has_undo and cls is EffectClass.IRREVERSIBLE,
        "is an alert, which has no undo and is not the pivot": alert and (has_undo or not is_convergent),
        "has an undo, but a convergent effect is never undone": has_undo and is_convergent,
        "replaces itself": replaced == parsed,
        "has by= but no undo=": by is not None and not has_undo,
        "has undo_on= but no undo=": undo_on is not None and not has_undo,
        f"has ref={ref!r}, which is neither a path nor a function": not (
            ref is None or callable(ref) or (type(ref) is str and ref)
        ),
    }
    for problem, found in problems.items():
        if found:
            raise UsageError(f"write({route!r}) {problem}", advice="Remove or correct one of the options.")
    _check_name(name)
    if idempotent is None and is_convergent and not alert:  # a second alert is a second message
        idempotent = True
    server = None if undo_on is None else _service_for_undos(undo_on, undos)
    if server is not None:
        undos = tuple(one.through(server.name) for one in undos)
    source = source_of_caller()
    return Write(parsed, undos, ref, by, cls, idempotent, alert, key, name, replaced, server, source)


def _service_for_undos(given: object, undos: tuple[Route, ...]) -> ObservedService:
    """Return the service of `undo_on=`. Only its routes say whether `a.b` is a host or an object."""
    lent = tuple((route, "") for route in undos)
    if type(given) is ObservedService:
        spec = replace(given, lent=lent)
    else:
        spec = ObservedService("", given, None, (), (), None, canned=False, app=None, errors=None, lent=lent)
        spec = replace(spec, name=default_name(spec))
    _check(spec)
    return spec


def _undo_routes(undo: object) -> tuple[Route, ...]:
    if isinstance(undo, list | tuple):
        return tuple(map(Route.parse, undo))
    return () if undo is None else (Route.parse(undo),)


def observed(
    target: object = None,
    *,
    writes: Iterable[Write] = (),
    reads: Iterable[str] = (),
    key: str | None = None,
    canned: bool = False,
    fixture: str | None = None,
    app: object = None,
    errors: Errors | None = None,
    name: str | None = None,
) -> ObservedService:
    """Declare a service that your test already mocks or serves. Pass it to `@explore(systems=[...])`.

    `target` is a Mock or another object, a class or a module whose functions are the service; the name of a
    variable of the test that holds one, such as `"cloud"`; or the target of the test's `patch`, such as
    `"shop.billing.client"`. The service includes the objects that its calls return.

    It may also be a base URL, `"$NAME"` for a base URL in an environment variable, `"aws"` for boto3,
    `"smtp"` for mail, `"mock:NAME"` for the mocks that replace that package or module, or
    `"activities"` for the activities of a Temporal workflow. With `fixture`, the URL or the object is the
    value of that fixture in each run.

    `writes` are made with `write`. `reads` are calls that change nothing although they look like writes,
    such as `"POST /search"`. `key` names the header or field in which the real service accepts an
    idempotency key; a repeated key then gets the stored response. With `canned`, a declared undo, alert or
    convergent write that has no mock succeeds.

    `app` is an ASGI or WSGI application, or the name of a fixture that returns one, that serves the URL for
    every client. `errors` builds the exception that an object raises for a status such as 503, or maps
    `"status"`, `"timeout"` and `"connection"` to exception classes, and the dotted names of mocked functions
    to lines such as `["503 returns False"]`. `name` is the name of the system in plans and reports.
    """
    if (target is None) == (fixture is None):
        raise UsageError(
            "observed() needs either a target or fixture=",
            advice='Write observed("https://shop.test", ...) or observed(fixture="shop", ...).',
        )
    if isinstance(reads, str) or isinstance(writes, str | Write):
        raise UsageError("writes= and reads= of observed() are lists", advice="Put the value in brackets.")
    _check_name(name)
    spec = ObservedService(
        name or "", target, fixture, tuple(writes), tuple(map(Route.parse, reads)), key, canned, app, errors
    )
    for one in spec.writes:
        if not isinstance(one, Write):
            where = f"observed service {name or default_name(replace(spec, writes=()))!r}"
            raise UsageError(f"writes= contains {one!r}", where=where, advice=f"Write write({one!r}).")
    spec = replace(spec, name=name or default_name(spec), source=source_of_caller())
    if spec.is_activities and key is None:
        spec = replace(spec, key=ACTIVITY_KEY)  # Temporal requires that, and a mock cannot show it
    _check(spec)
    return spec


def default_name(spec: ObservedService) -> str:
    """Return the name that a service has without `name=`."""
    if spec.fixture is not None:
        return name_for(f"${spec.fixture.partition('.')[0]}")
    if spec.is_named_object:
        *holders, last = str(spec.target).split(".")
        is_function = holders and any(route.path == last for route in spec.own_routes)
        return name_for(MOCK + identifier_for(holders[-1] if is_function else last))
    return name_for(spec.target)


def name_for(target: object) -> str:
    """Derive the name of a system: `shop` from `https://api.shop.test`, `$SHOP_URL` or `FakeShop`."""
    if not isinstance(target, str):
        owner = target if inspect.isclass(target) or inspect.ismodule(target) else type(target)
        words = words_of(owner.__name__.rpartition(".")[2])
    elif target.startswith(MOCK):
        words = [target.removeprefix(MOCK)]
    elif found := _VARIABLE.fullmatch(target):
        words = found[1].split("_")
    else:
        host = Address.parse(target).host
        labels = ["local"] if host == "localhost" or _is_ip(host) else host.split(".")
        words = [label for label in labels if not is_filler(label)][:1] or labels[:1]
    kept = [word for word in map(str.lower, words) if not is_filler(word)] or words
    name = re.sub(r"\W", "_", "_".join(kept).lower(), flags=re.ASCII)
    return name if _NAME.fullmatch(name) and name != "tools" else f"service_{name}"


def identifier_for(name: str) -> str:
    """Derive the name of a mocked service from that of a class, a module or a variable: `jira_client`."""
    words = [word for word in words_of(name) if word not in {"mock", "mocked", "fake"}]
    return "_".join(words) or "mock"


def _is_ip(host: str) -> bool:
    try:
        ip_address(host)
    except ValueError:
        return False
    return True


def _check_name(name: object) -> None:
    if name is not None and not (isinstance(name, str) and _NAME.fullmatch(name)):
        raise UsageError(f"name={name!r} is not valid", advice="Use letters, digits and underscores.")


def is_evidence(line: object) -> bool:
    """Whether a value says how a function fails, as `503 returns False` or `raises shop.Down` does."""
    match = EVIDENCE_LINE.fullmatch(line) if isinstance(line, str) else None
    if match is None or match["verb"] == "raises":
        return match is not None
    try:
        ast.literal_eval(match["value"])
    except SyntaxError, ValueError, TypeError:
        return False
    return match["occasion"] is not None


def _check_errors(errors: object, where: str) -> None:
    if errors is None:
        return
    by_kind = errors if isinstance(errors, Mapping) else {"status": errors}
    for kind, error in by_kind.items():
        if "." in str(kind) and isinstance(error, list):
            for line in filterfalse(is_evidence, error):
                raise UsageError(
                    f"{line!r} in errors= is not valid",
                    where=where,
                    advice='Write a line such as "503 returns False" or "timeout raises shop.errors.Down".',
                )
        elif kind not in _FAILURE_KINDS or not callable(error):
            raise UsageError(
                f"errors={errors!r} is not valid",
                where=where,
                advice='Pass a function of the status, or map "status", "timeout" and "connection" to '
                "exception classes.",
            )


def _check(spec: ObservedService) -> None:
    check_service(spec, f"observed service {spec.name!r}")


def check_service(spec: ObservedService, where: str) -> None:
    """Raise `UsageError` if the parts of a declaration do not fit together."""
    _check_errors(spec.errors, where)
    if spec.is_http and isinstance(spec.target, str) and spec.variable is None:
        Address.parse(spec.target)
    for route in spec.own_routes:
        if spec.is_mail and str(route) != MAIL_SEND.path:
            raise UsageError(
                f"mail has no route {str(route)!r}",
                where=where,
                advice='Its only route is "send": write("send", effect="irreversible"). For a mock in a '
                "variable of that name, rename the variable.",
            )
        if bool(route.method) != spec.is_http:
            example = "POST /charges" if spec.is_http else "s3.PutObject" if spec.is_aws else "charge"
            raise UsageError(
                f"the route {str(route)!r} does not fit this kind of service",
                where=where,
                advice=f"Its routes look like {example!r}.",
            )
    declared = [*(one.route for one in spec.writes), *spec.reads]
    for route in declared:
        if declared.count(route) > 1:
            raise UsageError(f"{str(route)!r} is declared twice", where=where, advice="Remove one.")
    _check_replaced(spec, where)
    if spec.app is not None and not spec.is_http:
        raise UsageError("app= needs a URL to serve", where=where, advice="Pass a URL as the target.")


def _check_replaced(spec: ObservedService, where: str) -> None:
    for one in spec.writes:
        if one.replaces and one.replaces not in (other.route for other in spec.writes):
            raise UsageError(
                f"write({str(one.route)!r}) replaces {str(one.replaces)!r}, which is no declared write",
                where=where,
                advice="Spell its route as in its own write().",
            )
