"""Make one run of a tiny saga that is written on one line, with its faults in place.

    status=pending, credit, mail !422 | reverse, status=open

The steps run until one fails. Then the part after `|` runs, whichever call fails in it, and the step's error
is raised. `A or B` does B if A fails, and `A + B` does both. An action may end with `#KEY` for an
idempotency key, and with `!FAULT` for a fault. `Actor` has the actions; `NAME=VALUE` updates a ticket.
"""

import logging
import sqlite3
from contextlib import closing
from dataclasses import dataclass

from tests.harness.checks.conftest import Bank, Desk, Hotel, Mail

from sagaproof import Script, ToolCall, ToolError, database, explore, observed, write
from sagaproof._api.explored_test import exploration_of
from sagaproof._api.options import ProjectOptions
from sagaproof._api.subjects import subject_of_test, systems_of_test
from sagaproof._checks.protocol import Facts
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof._model.event import Called
from sagaproof._model.plan import EMPTY, Plan
from sagaproof._search.subject import runner_of
from sagaproof._world.operation import Refusal, operation
from sagaproof._world.system import System
from sagaproof._world.table import Table
from sagaproof.machine import IfFailed

log = logging.getLogger("stories")
log.propagate = False

FAILURES = (ToolError, OSError, sqlite3.Error, ValueError)
TICKET = {"status": "open", "owner": "ada", "points": 100}
GIVE_UP = "give up"


class Crm(System):
    """A fake. `set_status` declares its field, and the others do not."""

    name = "crm"
    tickets = Table(volatile=("version",))

    @operation(effect="read")
    def get(self, *, ticket: str) -> dict:
        return {"id": ticket, **self.tickets[ticket]}

    @operation(effect="reversible", ref="ticket", restores=("tickets", "status"))
    def set_status(self, *, ticket: str, status: str) -> dict:
        return self._patch(ticket, {"status": status})

    @operation(effect="reversible", ref="ticket", restores=("tickets", "*"))
    def update(self, *, ticket: str, fields: dict) -> dict:
        return self._patch(ticket, fields)

    @operation(effect="reversible", ref="ticket", restores=("tickets", "*"))
    def remind(self, *, ticket: str) -> dict:
        return self._patch(ticket, {"status": "reminded"})

    @operation(effect="reversible", ref="ticket", restores=("tickets", "*"))
    def update_in_parts(self, *, ticket: str, parts: list) -> dict:
        return self._patch(ticket, {name: value for part in parts for name, value in part.items()})

    @operation(effect="reversible", ref="ticket", restores=("tickets", "*"))
    def set_stage(self, *, ticket: str, stage: str) -> dict:
        return self._patch(ticket, {"status": stage})

    @operation(effect="convergent", ref="ticket")
    def reopen(self, *, ticket: str) -> dict:
        return self._patch(ticket, {"status": "open"})

    def _patch(self, ticket, fields):
        if self.tickets[ticket]["status"] == "closed":
            raise Refusal(409, "closed", f"ticket {ticket} is closed")
        version = self.next_version(self.tickets[ticket])
        return {"id": ticket, **self.tickets.patch(ticket, **fields, version=version)}


class Helpdesk:
    """A user's mock. The harness knows of its fields only from requests, and from the responses of `get`."""

    def __init__(self):
        self.tickets = {"t1": dict(TICKET), "t2": dict(TICKET)}

    def get(self, ticket):
        return {"id": ticket, **self.tickets[ticket]}

    def update(self, ticket, **fields):
        self.tickets[ticket].update(fields)


SYSTEMS = {
    "fake": Crm,
    "mock": lambda: observed(
        Helpdesk, reads=["get"], writes=[write("update", effect="reversible", undo="update", ref="ticket")]
    ),
    "rows": lambda: database(lambda world: world.path / "shop.db"),
}
"""Where the tickets are. With `on="fake rows"` they are in the fake, and there is a database too."""


@dataclass(eq=False)
class Action:
    words: list
    key: str | None
    fault: str | None

    @classmethod
    def parse(cls, text):
        words = text.split()
        marked = {word[0]: word[1:] for word in words if word[0] in "#!"}
        return cls([word for word in words if word[0] not in "#!"], marked.get("#"), marked.get("!"))

    @property
    def fields(self):
        pairs = (word.split("=") for word in self.words if "=" in word)
        return {name: int(value) if value.isdigit() else value for name, value in pairs}


class Story:
    def __init__(self, text):
        steps, _, rollback = text.partition("|")
        self.steps, self.rollback = self._parsed(steps), self._parsed(rollback)

    @staticmethod
    def _parsed(text):
        choices = (step.split(" or ") for step in text.split(",") if step.strip())
        return [[list(map(Action.parse, one.split(" + "))) for one in choice] for choice in choices]


class Returned(BaseException):
    """Ends a story with an outcome."""


class Actor:
    """Carries out the stories of one run. A method `do_NAME` is an action, and gets its other words."""

    def __init__(self, world, on, extras):
        self.world, self.direct, self.on, self.extras = world, world.direct, on[0], extras
        self.helpdesk, self.credits, self.rooms = Helpdesk(), [], []
        self.errors, self.latest = [], None
        self.began = {}
        """The position of the history at which each action first began."""
        if "fake" in on:
            for ticket in ("t1", "t2"):
                world.crm.tickets.put(ticket, {**TICKET, "version": 1})
        if "rows" in on:
            world.db.execute("CREATE TABLE tickets (id TEXT PRIMARY KEY, status, owner, points, reason)")
            world.db.execute("CREATE TABLE notes (id TEXT PRIMARY KEY, status, text)")
            for ticket in ("t1", "t2"):
                world.db.execute("INSERT INTO tickets VALUES (?, ?, ?, ?, NULL)", [ticket, *TICKET.values()])

    def tell(self, story):
        try:
            try:
                for step in story.steps:
                    self._step(step)
            except FAILURES:
                self.roll_back(story)
                raise
        except Returned as returned:
            return returned.args[0]
        return None

    def roll_back(self, story):
        for step in story.rollback:
            try:
                self._step(step)
            except FAILURES:
                if self.latest.words[0] in {"raise", "reraise"}:
                    raise

    def _step(self, choices):
        for actions in choices:
            try:
                for action in actions:
                    self._act(action)
            except FAILURES as error:
                self.errors.append(error)
                if actions is choices[-1]:
                    raise
            else:
                return

    def _act(self, action):
        self.began.setdefault(action, len(self.world.state.log))
        self.latest = action
        is_named = action.words[0].replace("_", "").isalpha()  # unlike `status=open` and `t2 status=open`
        name, *words = action.words if is_named else ["update", *action.words]
        words = [word for word in words if "=" not in word]
        if name in self.extras:
            self.extras[name](self.world, *words)
        else:
            getattr(self, f"do_{name}")(*words, **action.fields)

    def _keyed(self):
        return {"key": self.latest.key} if self.latest.key else {}

    def _commit(self, *statements):
        with closing(sqlite3.connect(self.world.path / "shop.db")) as connection:
            connection.execute("PRAGMA synchronous = OFF")
            with connection:
                for statement in statements:
                    connection.execute(*statement)

    def do_update(self, ticket="t1", **fields):
        if self.on == "rows":
            self._commit(_update(ticket, fields))
        elif self.on == "mock":
            self.helpdesk.update(ticket, **fields)
        elif list(fields) == ["status"]:
            self.direct.crm.set_status(ticket=ticket, **fields, **self._keyed())
        else:
            self.direct.crm.update(ticket=ticket, fields=fields, **self._keyed())

    def do_get(self, ticket="t1"):
        (self.helpdesk if self.on == "mock" else self.direct.crm).get(ticket=ticket)

    def do_remind(self):
        self.direct.crm.remind(ticket="t1")

    def do_reopen(self):
        self.direct.crm.reopen(ticket="t1")

    def do_stage(self, stage):
        """Set the status under another name, as a vendor's API may."""
        self.direct.crm.set_stage(ticket="t1", stage=stage)

    def do_parts(self, **fields):
        self.direct.crm.update_in_parts(ticket="t1", parts=[{name: one} for name, one in fields.items()])

    def do_other(self, ticket="t1", **fields):
        """Another writer updates the fake."""
        self.world.crm.tickets.patch(ticket, **fields)

    def do_insert(self, note, *text, **fields):
        """Add a row, and update the ticket in the same commit."""
        insert = ("INSERT INTO notes VALUES (?, 'new', ?)", [note, " ".join(text)])
        self._commit(insert, *([_update("t1", fields)] if fields else []))

    def do_add(self, points, ticket="t1"):
        self._commit(("UPDATE tickets SET points = points + ? WHERE id = ?", [int(points), ticket]))

    def do_delete(self, note):
        self._commit(("DELETE FROM notes WHERE id = ?", [note]))

    def do_credit(self, to="ann"):
        self.credits.append(self.direct.bank.issue(to=to, amount=3, **self._keyed())["id"])

    def do_reverse(self, credit=None):
        self.direct.bank.reverse(credit=credit or self.credits[-1])

    def do_book(self):
        self.rooms.append(self.direct.hotel.book(guest="ann")["id"])

    def do_cancel(self):
        self.direct.hotel.cancel(room=self.rooms[-1])

    def do_mail(self, to="ann"):
        self.direct.mail.send(to=to, **self._keyed())

    def do_fence(self, name):
        """Undo the call with this key, as in `fence mail.send #k1`."""
        system, _, called = name.partition(".")
        getattr(self.direct, system).undo_by_key(called, self.latest.key)

    def do_lookup(self, name):
        system, _, called = name.partition(".")
        getattr(self.direct, system).lookup(operation=called, key=self.latest.key)

    def do_alert(self, *text):
        self.direct.desk.open_case(text=" ".join(text))

    def do_log(self, *text):
        """Log an error. Without a text, the record has the latest exception."""
        log.error(" ".join(text) or "failed", exc_info=None if text else self.errors[-1])

    def do_warn(self, *text, **fields):
        """Log a warning, with the fields as extras. Without either, it has the latest exception."""
        error = None if text or fields else self.errors[-1]
        log.warning(" ".join(text) or "failed", exc_info=error, extra=fields)

    def do_print(self, *text):
        print(*text)  # noqa: T201

    def do_raise(self, *text):
        """Raise the latest exception, or a new one without a cause."""
        if text:
            raise ValueError(" ".join(text)) from None
        self.do_reraise(len(self.errors))

    def do_reraise(self, number):
        """Raise the exception of a failure again, counted from 1."""
        error = self.errors[int(number) - 1]
        raise error from error.__context__

    def do_return(self, outcome):
        raise Returned(outcome)

    def do_troubled(self):
        """Fail unless something has failed before, so that the fault-free run does not get beyond it."""
        if not self.errors:
            raise ValueError("nothing has failed")

    def do_pass(self):
        pass


def _update(row, fields):
    table = "tickets" if row.startswith("t") else "notes"
    names = ", ".join(f"{name} = ?" for name in fields)
    return f"UPDATE {table} SET {names} WHERE id = ?", [*fields.values(), row]


class Stage:
    """The systems of a story, and the other options of `@explore`.

    `extras` are further actions, each a function of the world and its words. `plan` has the faults and
    choices that belong to no action. `relays` are the ways on which the result of a tool can be lost.
    """

    def __init__(self, on="fake", *, systems=(), extras=None, plan="", relays=(), **options):
        self.on, self.extras, self.plan, self.actors = on.split(), extras or {}, plan, []
        self.relays = relays
        self.options = {
            "systems": [*(SYSTEMS[one]() for one in self.on), Bank(), Hotel(), Mail(), Desk(), *systems],
            **options,
        }

    @property
    def actor(self):
        return self.actors[-1]

    def set_up(self, world):
        self.actors.append(Actor(world, self.on, self.extras))
        world.state.declare(self.relays)

    def history(self, body, **options):
        """Run again until each fault has its point, which may exist only after an earlier fault."""
        exploration = exploration_of(explore(level="basic", **self.options, **options)(body))
        world = WorldHandle(systems_of_test(exploration, ProjectOptions()))
        subject = subject_of_test(exploration, "story", {}, world, ProjectOptions())
        if self.relays:
            subject.driver.relays = self.relays
        with runner_of(subject, exploration.settings(), world) as runner:
            fault_free, began = self._run(runner, subject.scripts[0], [], None)
            history, placed = fault_free, {}
            while action := next((one for one in began if one.fault and one not in placed), None):
                point = next(one.point for one in history.events[began[action] :] if isinstance(one, Called))
                placed[action] = f"{point}={action.fault}"
                history, began = self._run(runner, history.script, placed.values(), fault_free)
            if self.plan:
                history, _ = self._run(runner, history.script, [*placed.values(), self.plan], fault_free)
        return history

    def _run(self, runner, script, faults, fault_free):
        """Return a history and where its actions began. The runner may add runs to compare it with."""
        first = len(self.actors)
        history = runner.run(script, Plan.parse(",".join(faults)) if faults else EMPTY, fault_free)
        return history, self.actors[first].began


def told(text, on="fake", *, recovery=None, redelivery=None, **options):
    """Return the history of a story. `recovery` is the story after a crash."""
    stage, story = Stage(on, **options), Story(text)

    def body(world):
        stage.set_up(world)
        return stage.actor.tell(story)

    def teller(sequel):
        return lambda: stage.actor.tell(sequel)

    sequels = {"recover": recovery, "redeliver": redelivery}
    return stage.history(body, **{name: teller(Story(one)) for name, one in sequels.items() if one})


def told_together(texts, on="fake", **options):
    """Return the history of stories in `world.together`. Their faults have to be in `plan=`."""
    stage, stories = Stage(on, **options), list(map(Story, texts))

    def body(world):
        with world.gate.hooks.set_up():
            stage.set_up(world)
        world.together(*(lambda story=story: stage.actor.tell(story) for story in stories))

    return stage.history(body)


class Dispatcher:
    def __init__(self, actor, stories, rollback):
        self.actor, self.stories, self.rollback = actor, stories, rollback

    def call(self, _tool, _args, call_id):
        return self.actor.tell(self.stories[call_id.removesuffix("_again")])

    def give_up(self):
        self.actor.roll_back(self.rollback)
        return "compensated"

    def finish(self):
        return "completed"


def told_by_agent(text, on="fake", *, resumes=False, **options):
    """Return the history of an agent, whose tools are stories: `A; B & C; give up || ROLLBACK`.

    Here B and C are one turn. The arguments of a tool are the fields of its first action, unless it has a
    name, as in `reopen: status=open`. The agent gives up after a failure, unless the tool ends with `?`.
    """
    stage, tools = Stage(on, **options), {}
    steps, _, rollback = text.partition("||")
    texts = (turn.split("&") for turn in steps.split(";") if turn.strip() != GIVE_UP)
    turns = [tuple(_tool_call(tool.strip(), tools) for tool in turn) for turn in texts]
    calls = tuple(turn[0] if len(turn) == 1 else turn for turn in turns)
    script = Script("story", calls, give_up_after=len(calls) if GIVE_UP in steps else None, is_cut=False)
    undos = Story(f"|{rollback}")

    def dispatcher():
        return Dispatcher(stage.actor, tools, undos)

    sequel = {"recover": dispatcher} if resumes else {}
    return stage.history(lambda world: stage.set_up(world), agent=dispatcher, scripts=[script], **sequel)  # noqa: PLW0108


def _tool_call(text, tools):
    name, _, story = text.removesuffix("?").rpartition(":")
    call_id = f"c{len(tools) + 1}"
    tools[call_id] = Story(story)
    first = tools[call_id].steps[0][0][0]
    args = {"tool": name} if name else first.fields or {"tool": first.words[0]}
    return ToolCall(name or "tool", args, call_id, IfFailed.GO_ON if text.endswith("?") else IfFailed.GIVE_UP)


class Cache:
    def setnx(self, key): ...

    def delete(self, key): ...


def with_marker():
    """Return the options for the actions `guard` and `release`, which set and delete a marker."""
    return {
        "systems": [observed(Cache, writes=[write("setnx", undo="delete", ref="key")])],
        "extras": {"guard": lambda _: Cache().setnx("sent"), "release": lambda _: Cache().delete("sent")},
    }


class Wallet:
    def debit(self, account, amount): ...

    def refund(self, account, amount): ...


def with_wallet():
    """Return the options for the actions `debit N` and `refund N`. A refund names no debit."""
    return {
        "systems": [observed(Wallet, writes=[write("debit", undo="refund")])],
        "extras": {
            "debit": lambda _, amount: Wallet().debit("a-1", int(amount)),
            "refund": lambda _, amount: Wallet().refund("a-1", int(amount)),
        },
    }


def facts_of(**seen):
    """Return the facts of a campaign that has seen only these things."""
    nothing = dict.fromkeys(("called", "undos", "classes", "claims", "faults"), frozenset())
    return Facts(**nothing | dict.fromkeys(("escalates", "amounts", "keys", "retried"), False) | seen)
