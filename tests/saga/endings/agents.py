"""Generate agents, with their tools and scripts, and play them on any of the runtimes."""

import asyncio
from collections import defaultdict
from dataclasses import dataclass, field, replace
from functools import partial, update_wrapper
from random import Random

from pydantic import BaseModel
from tests.saga.endings.service import ORIGINAL, Crash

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
    if not first.creates and first.effect != "irreversible" and random.random() < 0.3:
        effects = ["compensable"] if first.effect == "compensable" else ["convergent", "reversible"]
        options = _options(random)
        tools.append(Declaration("twin", first.table, False, random.choice(effects), 1, options))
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

    def _apply(self, target, value):
        declared, service = self.declared, self.service
        if declared.effect not in UNDONE:
            service.lasting.add(target)
        service.has_irreversible_effect |= declared.effect == "irreversible"
        return service.create(f"{target}={value}") if declared.creates else service.set(target, value)

    def _revert(self, step):
        if self.declared.creates:
            return self.service.delete(step.answer["id"])
        return self.service.set(step.args["target"], step.before or step.answer["previous"])

    def call(self, target, value, *, key):
        apply, honours_key = partial(self._apply, target, value), "key" in self.declared.options
        return self._request("call", lambda: self.service.once(key, apply, honours_key=honours_key))

    def undo(self, step, *, key):
        self._request("undo", lambda: self.service.once(key, partial(self._revert, step)))

    def lookup(self, step):
        response = self._request("lookup", lambda: self.service.responses.get(step.key))
        return ABSENT if response is None else Found(response)

    def fence(self, step):
        response = self._request("fence", lambda: self.service.fence(step.key))
        return None if response is None else Found(response)

    def before(self, args):
        return self._request("before", lambda: self.service.get(args["target"]))

    def still_stands(self, step):
        return self._request("still_stands", lambda: self.service.items[step.answer["id"]] is not None)


def tools_of(agent, service, *, is_async):
    return [_tool(declared, Client(declared, service), is_async=is_async) for declared in agent.tools]


def _tool(declared, client, *, is_async):
    names = {"call"} | declared.options & {"lookup", "fence"}
    if declared.effect in UNDONE:
        optional = {"before", "still_stands"} if declared.creates else {"before"}
        names |= {"undo"} | declared.options & optional
    wrap = _suspending if is_async else partial
    hooks = {name: update_wrapper(wrap(getattr(client, name)), getattr(client, name)) for name in names}
    if "undo" in hooks:
        hooks["undo"].__name__ = f"undo_{declared.table}"
    return Tool(
        name=declared.name,
        effect=declared.effect,
        schema=Arguments,
        key="key" in declared.options,
        ref="id" if "ref" in declared.options else None,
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
        return {"status": self.saga.ending.status.value, "told": self._story(), **self._expectations()}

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
                again = Request(request.wish, request.call_id)
                await self._send([again])
                if again.told == "ok" and again.wish.tool.creates:
                    created.add(again.wish)

        while not await self._survives(resume()):
            pass

    def _story(self):
        return [f"{one.call_id} {one.wish.tool.name} {_item(one.wish)}: {one.told}" for one in self.requests]

    def _expectations(self):
        """A field has the value that was confirmed last, or a later one whose outcome the agent lacks.

        An item exists once for each confirmed wish, and at most once for each other.
        """
        values = defaultdict(lambda: [ORIGINAL])
        wishes, confirmed = defaultdict(set), defaultdict(set)
        for request in self.requests:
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
