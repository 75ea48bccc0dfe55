"""Complete the declarations of a test with the calls that went unobserved."""

from collections.abc import Collection, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import Final

from sagaproof._intercept.unobserved import Pointer, UnobservedCall
from sagaproof._search.draft_source import service_lines
from sagaproof._search.missed_calls import Miss, likeness_as_undo, may_fail_saga, misses, steps_without_undo
from sagaproof._wire.declarations import (
    ObjectName,
    ObservedService,
    Route,
    Write,
    observed,
    write,
)
from sagaproof._wire.messages import MOCK, Effect
from sagaproof._words import is_message

_SEEN_UNDO: Final = "guess: this undo follows a failure"
_MESSAGE: Final = "guess: a message cannot be undone"
_NO_UNDO: Final = "add undo= or effect=, or delete the line if the call is local"
_UNEXPLAINED: Final = "only after a failure: make it the undo= of its step, or add alert=True"


class Draft:
    """The observed services of a test, by name, while they are being completed.

    Unless it `adds_guesses`, a further mock is left out if nothing shows that it stands for a client.
    """

    def __init__(
        self, services: Iterable[ObservedService], taken: Collection[str], *, adds_guesses: bool
    ) -> None:
        self._adds_guesses = adds_guesses
        self._left_out: dict[str, None] = {}
        self.services = {spec.name: replace(spec, lent=()) for spec in services}
        self._taken = {*taken, "tools"}
        self._comments: dict[tuple[str, Route], str] = {}
        self.is_changed = False

    def watch(self, name: str) -> None:
        """Add an object of the test without any route, to see which of its methods are called."""
        self._service_for(Pointer(name, "__call__"))

    def complete(self, unobserved: Sequence[UnobservedCall], called: Collection[str]) -> bool:
        """Declare the calls that may matter, given the operations that were `called`. Return if any do."""
        before = dict(self.services)
        found = list(misses(self.services.values(), called, unobserved))
        for miss in found:
            self._correct(miss)
        rest = [call for call in unobserved if all(call is not miss.call for miss in found)]
        for call in sorted(rest, key=lambda call: not call.is_usual):
            if call.may_write and self._is_only_a_guess(call):
                self._left_out[str(call.pointer)] = None
            elif call.may_write:
                self._add_write(call)
            elif may_fail_saga(call):
                self._add_read(call.pointer)
        self.is_changed |= self.services != before
        return self.services != before

    def _is_only_a_guess(self, call: UnobservedCall) -> bool:
        is_known = call.effect is Effect.WRITE or call.pointer.service or self._step_of(call) is not None
        return not (is_known or self._adds_guesses)

    def _service_for(self, pointer: Pointer) -> ObservedService:
        """Return the service of a call, and add it if it is new."""
        if pointer.service:
            return self.services[pointer.service]
        for spec in self.services.values():
            if pointer.target == (spec.fixture or (spec.target if isinstance(spec.target, str) else None)):
                return spec
        is_address = " " in pointer.route or pointer.target.startswith(MOCK) or pointer.target == "aws"
        spec = observed(pointer.target if is_address else ObjectName(pointer.target))
        name, number = spec.name, 1
        while name in self._taken or name in self.services:
            number += 1
            name = f"{spec.name}_{number}"
        self.services[name] = replace(spec, name=name, source=None)
        return self.services[name]

    def _add_read(self, pointer: Pointer) -> None:
        spec, route = self._service_for(pointer), Route.parse(pointer.route)
        if route not in spec.routes:
            self.services[spec.name] = replace(spec, reads=(*spec.reads, route))

    def _put(self, service: str, new: Write | None, old: Route | None = None) -> None:
        """Add a write to a service, in place of the one with the route `old` if there is one."""
        spec = self.services[service]
        writes = [new if one.route == old else one for one in spec.writes]
        if old is None:
            writes.append(new)
        self.services[service] = replace(spec, writes=tuple(filter(None, writes)))

    def _correct(self, miss: Miss) -> None:
        """Move what the test says about a route that is never called to the call that is like it."""
        server, route = self._service_for(miss.call.pointer), Route.parse(miss.call.pointer.route)
        for one in self.services[miss.service].writes:
            if miss.route in one.undos and one.route != miss.route:
                others = [Route.parse(str(undo)) for undo in one.undos if undo != miss.route]
                self._put(
                    miss.service, self._with_undos(miss.service, one, [*others, route], server), one.route
                )
            elif one.route == miss.route and route not in self.services[server.name].routes:
                undos = [route if undo == one.route else undo for undo in one.undos]
                fitting = tuple(undo for undo in undos if undo.on or bool(undo.method) == bool(route.method))
                moved = replace(one, route=route, undos=fitting, by=one.by if fitting else None)
                if server.name == miss.service:
                    self._put(server.name, moved, one.route)
                else:
                    self._put(miss.service, None, one.route)
                    self._put(server.name, moved)

    def _with_undos(self, service: str, step: Write, undos: list[Route], server: ObservedService) -> Write:
        if server.name == service:
            return replace(step, undos=tuple(undos), undo_on=None)
        lender = replace(server, lent=tuple((route, service) for route in undos))
        return replace(step, undos=tuple(route.through(server.name) for route in undos), undo_on=lender)

    def _add_write(self, call: UnobservedCall) -> None:
        server, route = self._service_for(call.pointer), Route.parse(call.pointer.route)
        if route in server.routes:
            return
        if (step := self._step_of(call)) is not None:
            service, one = step
            self._put(service, self._with_undos(service, one, [route], server), one.route)
            self._comments[service, one.route] = _SEEN_UNDO
            return
        is_pivot = call.is_usual and is_message(route.name)
        self._put(server.name, write(str(route), effect="irreversible" if is_pivot else None))
        self._comments[server.name, route] = (
            _MESSAGE if is_pivot else _NO_UNDO if call.is_usual else _UNEXPLAINED
        )

    def _step_of(self, call: UnobservedCall) -> tuple[str, Write] | None:
        """Return the write that a call probably undoes, with its service."""
        steps = [
            (service, one)
            for service, one in steps_without_undo(self.services.values())
            if self._comments.get((service, one.route)) != _UNEXPLAINED
        ]
        best = max(steps, key=lambda step: likeness_as_undo(call, *step), default=None)
        return best if best is not None and any(likeness_as_undo(call, *best)) else None

    def lines(self) -> Iterator[str]:
        """Yield the entries of `systems=`."""
        for spec in self.services.values():
            # An object without routes was only watched, or its writes have moved to another service.
            if spec.writes or spec.reads or (spec.is_http and spec.source is not None):
                yield from service_lines(spec, self._comments)
        if self._left_out:
            yield f"# left out, because they may be local: {', '.join(self._left_out)}"
