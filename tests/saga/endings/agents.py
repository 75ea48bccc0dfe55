"""Generate agents, with their tools and scripts, and play them on any of the runtimes."""

import asyncio
from collections import defaultdict
from dataclasses import dataclass, field, replace
from functools import partial, update_wrapper
from itertools import takewhile
from random import Random

import httpx
from pydantic import BaseModel
from tests.saga.endings.service import ORIGINAL, Crash, Rejected, Throttled

from sagaproof.saga import ABSENT, Call, Found, Retry, Tool

UNDONE = ("reversible", "compensable")


class Arguments(BaseModel):
    target: str
    value: str


@dataclass(frozen=True)
class Declaration:
    """A tool that creates items or sets fields. Tools with the same `table` set the same fields."""

    name: str
    table: str
    creates: bool
    effect: str
    attempts: int
    options: frozenset


@dataclass(frozen=True)
class Wish:
    """Something that the agent wants done once, however often it has to ask."""

    turn: int
    tool: Declaration
    target: str
    value: str


@dataclass(frozen=True)
class Turn:
    """Asks for `wishes` at once, or else again for an earlier one whose result the agent lacks."""

    wishes: tuple
    keeps_id: bool
    deadline: int | None  # in iterations of the event loop
    awaits_cancellation: bool
    crashes_afterwards: bool


@dataclass(frozen=True)
class Agent:
    seed: str
    tools: tuple
    turns: tuple
    ids: str  # "none", "own", or "replayed": after a crash, it sends its calls again from the first
    gives_up: bool


def generate(seed):
    random = Random(seed)
    # Most mistakes need several writes to one field, so half of the agents do nothing else.
    is_narrow = random.random() < 0.5
    count, targets = (1, "x") if is_narrow else (random.randint(1, 3), "xxy")
    tools = [_declaration(random, f"tool{number}", may_create=not is_narrow) for number in range(count)]
    first = tools[0]
    if not first.creates and random.random() < 0.5:
        tools.append(replace(_declaration(random, "twin", may_create=False), table=first.table))
    if random.random() < 0.2:
        tools.append(Declaration("mail", "mail", True, "irreversible", 1, _options(random)))
    turns = []
    for number in range(random.randint(2, 5)):
        chosen = {tool.table: tool for tool in random.choices(tools, k=random.choice([1, 1, 1, 2]))}
        wishes = tuple(
            Wish(number, tool, f"{tool.table}/{random.choice(targets)}", random.choice("AB"))
            for tool in chosen.values()
        )
        turns += [_turn(random, wishes), *(_turn(random, ()) for _ in range(random.choice([0, 0, 0, 1])))]
    turns += [_turn(random, ()) for _ in range(random.choice([0, 4, 4, 4]))]
    ids = random.choice(["none", "own", "replayed"])
    if ids == "replayed" and random.random() < 0.5:  # so that there is much to replay
        turns[-1] = replace(turns[-1], crashes_afterwards=True)
    return Agent(seed, tuple(tools), tuple(turns), ids, gives_up=random.random() < 0.45)


def _declaration(random, name, *, may_create):
    effect = random.choice(["convergent", *UNDONE] * 3 + ["irreversible"])
    creates = may_create and effect != "convergent" and random.random() < 0.6
    return Declaration(name, name, creates, effect, random.choice([1, 1, 1, 2]), _options(random))


def _options(random):
    shares = {"key": 0.85, "lookup": 0.4, "fence": 0.3, "before": 0.3, "ref": 0.5, "still_stands": 0.3}
    shares |= {"ref is the change": 0.5, "undo by key": 0.2, "undo without key": 0.2}
    shares |= {"http": 0.5, "returns": 0.5, "reads back": 0.2, "writes again": 0.2}
    return frozenset(option for option, share in shares.items() if random.random() < share)


def _turn(random, wishes):
    deadline = random.randint(1, 5) if random.random() < 0.2 else None
    return Turn(wishes, random.random() < 0.2, deadline, random.random() < 0.6, random.random() < 0.05)


class Client:
    """The function and the hooks of one declared tool."""

    def __init__(self, declared, service):
        self.declared = declared
        self.service = service

    def _request(self, operation, work):
        return self.service.request(self.declared.name, operation, work)

    def _write(self, operation, work):
        """Make a write. Over HTTP, another request may follow, and an error response may be returned."""
        options = self.declared.options
        if "http" not in options:
            return self._request(operation, work)
        response = self._over_http("POST", operation, work)
        for option, method in (("reads back", "GET"), ("writes again", "PATCH")):
            if option in options and response.is_success:
                response = self._over_http(method, "follow-up", response.json)
        return response if "returns" in options else response.raise_for_status().json()

    def _over_http(self, method, operation, work):
        def respond(_request):
            try:
                return httpx.Response(200, json=self._request(operation, work) or {})
            except (Rejected, Throttled) as error:
                return httpx.Response(error.status, json={"id": "error", "change": "error"})
            except TimeoutError:
                return httpx.Response(504, json={})

        with httpx.Client(transport=httpx.MockTransport(respond), trust_env=False) as client:
            return client.request(method, "http://service.test")

    def _apply(self, target, value, fields):
        declared, service = self.declared, self.service
        if declared.effect not in UNDONE:
            service.lasting.add(target)
        if declared.effect == "irreversible" and service.at_pivot is None:
            service.at_pivot = fields
        return service.create(f"{target}={value}") if declared.creates else service.set(target, value)

    def _revert(self, step):
        answer = self.service.fence(step.key) if "undo by key" in self.declared.options else step.answer
        if answer is None:
            return None
        if self.declared.creates:
            return self.service.delete(answer["id"])
        return self.service.set(step.args["target"], step.before or answer["previous"])

    def call(self, target, value, *, key):
        apply = partial(self._apply, target, value, dict(self.service.fields))
        honours_key = "key" in self.declared.options
        return self._write("call", lambda: self.service.once(key, apply, honours_key=honours_key))

    def undo(self, step, *, key):
        return self._write("undo", lambda: self.service.once(key, partial(self._revert, step)))

    def undo_without_key(self, step):
        return self._write("undo", partial(self._revert, step))

    def lookup(self, step):
        response = self._request("lookup", lambda: self.service.responses.get(step.key))
        return ABSENT if response is None else Found(response)

    def fence(self, step):
        response = self._request("fence", lambda: self.service.fence(step.key))
        return None if response is None else Found(response)

    def before(self, args):
        return self._request("before", lambda: self.service.get(args["target"]))

    def still_stands(self, step):
        if self.declared.creates:
            return self._request("still_stands", lambda: self.service.items[step.answer["id"]] is not None)
        value = step.args["value"]
        has_changed = step.answer is None or step.answer["previous"] != value
        return self._request(
            "still_stands", lambda: has_changed and self.service.get(step.args["target"]) == value
        )


def tools_of(agent, service, *, is_async):
    return [_tool(declared, Client(declared, service), is_async=is_async) for declared in agent.tools]


def _tool(declared, client, *, is_async):
    names = {"call"} | declared.options & {"lookup", "fence"}
    if declared.effect in UNDONE:
        names |= {"undo"} | declared.options & {"before", "still_stands"}
    wrap = _suspending if is_async else partial
    hooks = {name: update_wrapper(wrap(getattr(client, name)), getattr(client, name)) for name in names}
    if "undo" in hooks and declared.options & {"undo without key", "undo by key"} == {"undo without key"}:
        hooks["undo"] = update_wrapper(wrap(client.undo_without_key), client.undo_without_key)
    if "undo" in hooks:
        hooks["undo"].__name__ = f"undo_{declared.name}"
    return Tool(
        name=declared.name,
        effect=declared.effect,
        schema=Arguments,
        key="key" in declared.options,
        ref=("change" if "ref is the change" in declared.options else "id")
        if "ref" in declared.options
        else None,
        undo_by_key="undo" in hooks and "undo by key" in declared.options,
        retry=Retry(declared.attempts, wait_s=0),
        **hooks,
    )


def _suspending(hook):
    """Make a hook async, so that it can be cancelled before and after its effect."""

    async def run(*args, **kwargs):
        await asyncio.sleep(0)
        response = hook(*args, **kwargs)
        await asyncio.sleep(0)
        return response

    return run


@dataclass
class Request:
    wish: Wish
    call_id: str | None
    told: str = "nothing"
    is_replay: bool = False


@dataclass
class Player:
    """Plays an agent on a saga with the methods of `AsyncSaga`, and remembers what it was told.

    `restart` returns the saga after a crash. It is None if the agent does not notice one, as on Temporal.
    """

    agent: Agent
    saga: object
    restart: object = None
    requests: list = field(default_factory=list)
    has_crashed: bool = False

    async def play(self):
        """Return the status, and what the service may hold if that is "completed"."""
        for turn in self.agent.turns:
            wishes = [wish for wish in turn.wishes if self._is_distinguishable(wish)]
            requests = [Request(wish, self._new_id(wish)) for wish in wishes] or self._repeat(turn)
            if requests and not await self._survives(self._ask(requests, turn)):
                await self._recover()
            if turn.crashes_afterwards and self.restart:
                await self._recover()
        while not await self._survives(self._end()):
            await self._recover(replays=False)
        ending = {"status": self.saga.ending.status.value, "told": self._story(), "pivots": [*self._pivots()]}
        return ending | self._expectations(self.requests)

    def _pivots(self):
        """Yield the values on which each irreversible call may go out."""
        for number, request in enumerate(self.requests):
            if request.wish.tool.effect == "irreversible" and request.told != "failed":
                earlier = self.requests[:number]
                yield self._expectations(earlier)["values"]
                if request.is_replay:  # the calls that the replay has yet to reach are in place already
                    calls = {one.call_id for one in takewhile(lambda one: one.is_replay, reversed(earlier))}
                    ahead = [one for one in earlier if one.call_id not in calls]
                    yield self._expectations(earlier + ahead)["values"]

    def _is_distinguishable(self, wish):
        """An equal creation counts as a repeat while the first is unconfirmed, or just after a crash."""
        equal = [request for request in self.requests if _item(request.wish) == _item(wish)]
        if not wish.tool.creates or not equal:
            return True
        if "before" in wish.tool.options:
            return False  # a crash in that hook leaves the same journal as one just after the first creation
        return not self.has_crashed and not any(request in equal for request in self._unconfirmed())

    def _new_id(self, wish):
        # Generated ids start again after a crash, so from then on a creation needs its own.
        if self.agent.ids == "none" and not (self.has_crashed and wish.tool.creates):
            return None
        return f"{wish.tool.name}-{len(self.requests)}"

    def _unconfirmed(self):
        """Return the latest request of each wish that has not succeeded, as far as the agent knows."""
        latest = {request.wish: request for request in self.requests}
        done = {request.wish for request in self.requests if request.told == "ok"}
        return [request for wish, request in latest.items() if wish not in done]

    def _repeat(self, turn):
        return [
            Request(last.wish, last.call_id if turn.keeps_id else self._new_id(last.wish))
            for last in self._unconfirmed()[:1]
        ]

    async def _ask(self, requests, turn):
        if turn.deadline is None:
            return await self._send(requests)
        task = asyncio.create_task(self._send(requests))
        for _ in range(turn.deadline):
            await asyncio.sleep(0)
        if task.cancel() and not turn.awaits_cancellation:
            retries = [Request(request.wish, self._new_id(request.wish)) for request in requests]
            try:
                await self._send(retries)
            finally:
                await asyncio.gather(task, return_exceptions=True)
        (error,) = await asyncio.gather(task, return_exceptions=True)  # as `wait_for` does
        if error is not None and not isinstance(error, asyncio.CancelledError):
            raise error
        return None

    async def _send(self, requests):
        self.requests += requests
        calls = [
            Call(one.wish.tool.name, {"target": one.wish.target, "value": one.wish.value}, one.call_id)
            for one in requests
        ]
        try:
            if len(calls) == 1:
                results = [await self.saga.call(calls[0].tool, calls[0].args, calls[0].call_id)]
            else:
                results = await self.saga.call_all(calls)
        except Crash:
            for request in requests:
                request.told = "crash"
            raise
        for request, result in zip(requests, results, strict=True):
            request.told = result.outcome.name.lower()

    async def _end(self):
        await (self.saga.give_up("no stock") if self.agent.gives_up else self.saga.finish())

    async def _survives(self, work):
        try:
            await work
        except Crash:
            return False
        return True

    async def _recover(self, *, replays=True):
        self.has_crashed = True
        latest = {request.call_id: request for request in self.requests}
        script = [request for request in self.requests if latest[request.call_id] is request]

        async def resume():
            self.saga = await self.restart()
            created = set()  # a handler does not retry what has succeeded this time
            for request in script if replays and self.agent.ids == "replayed" else ():
                if request.wish in created:
                    continue
                again = Request(request.wish, request.call_id, is_replay=True)
                await self._send([again])
                if again.told == "ok" and again.wish.tool.creates:
                    created.add(again.wish)

        while not await self._survives(resume()):
            pass

    def _story(self):
        return [f"{one.call_id} {one.wish.tool.name} {_item(one.wish)}: {one.told}" for one in self.requests]

    def _expectations(self, requests):
        """A field has the value that was confirmed last, or a later one whose outcome the agent lacks.

        An item exists once for each confirmed wish, and at most once for each other.
        """
        values = defaultdict(lambda: [ORIGINAL])
        wishes, confirmed = defaultdict(set), defaultdict(set)
        for request in requests:
            wish = request.wish
            if wish.tool.creates:
                wishes[_item(wish)].add(wish)
                if request.told == "ok":
                    confirmed[_item(wish)].add(wish)
            elif request.told == "ok":
                values[wish.target] = [wish.value]
            elif request.told != "failed":
                values[wish.target].append(wish.value)
        counts = {item: list(range(len(confirmed[item]), len(wishes[item]) + 1)) for item in wishes}
        return {"values": dict(values), "counts": counts}


def _item(wish):
    return f"{wish.target}={wish.value}"
