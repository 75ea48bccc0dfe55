"""The toy saga on which the tools are compared, right and with one bug each: credit, ticket, mail.

It imports none of them. Whoever drives it lends it an `Outside`: tools, notes that outlive its process, time.
"""

import uuid
from collections.abc import Coroutine, Mapping
from dataclasses import asdict, dataclass, field
from typing import Any, ClassVar, Final, NamedTuple, Protocol

__all__ = ["BUGS", "TOOLS", "Bug", "Outside", "Saga", "drive"]

KEY_LIFETIME_S: Final = 24 * 3600.0

TOOLS: Final = {
    "issue_credit": ("customer", "amount", "key"),
    "set_status": ("ticket", "status", "key"),
    "send_mail": ("to", "text", "key"),
    "undo_credit": ("key",),
    "undo_status": ("key",),
    "recall_mail": ("key",),
    "find_credit": ("key",),
    "find_status": ("key",),
    "open_case": ("title", "package", "key"),
}
"""What the saga calls, with the arguments."""


class Outside(Protocol):
    """What a saga needs of the rest of the world. What it notes is there again in a new process."""

    notes: list[dict[str, Any]]

    async def call(self, tool: str, args: Mapping[str, Any]) -> Any:
        """Call a tool. Any exception is an error; one with a `code` and a `status` of 4xx is a refusal."""

    def note(self, record: dict[str, Any]) -> None:
        """Keep a record."""

    def now(self) -> float:
        """Seconds, by a clock that nobody sets."""

    async def wait(self, seconds: float) -> None:
        """Let time pass."""


@dataclass
class Step:
    """One call, and what became of it: new, begun, done, refused, unknown, undone or left."""

    tool: str
    args: dict[str, Any]
    undo: str
    pivot: bool = False
    key: str = ""
    state: str = "new"
    error: str = ""
    at: float = 0.0
    answer: dict[str, Any] = field(default_factory=dict)

    @property
    def may_stand(self) -> bool:
        """Whether there may be something to take back."""
        return self.state in {"begun", "done", "unknown", "left"}


class Result(NamedTuple):
    """What is known after a call and its repetitions: done, refused or unknown."""

    state: str
    answer: Any = None
    code: str = ""
    error: str = ""


class Saga:
    """The right one: keys on every call, noted before it; undone by key, newest first; the rest is told."""

    tries: ClassVar[int] = 3
    undo_tries: ClassVar[int] = 4
    desk_tries: ClassVar[int] = 6

    def __init__(self, outside: Outside) -> None:
        self.outside = outside
        self.steps = [
            Step("issue_credit", {"customer": "cus_7", "amount": 250000}, "undo_credit"),
            Step("set_status", {"ticket": "9104", "status": "solved"}, "undo_status"),
            Step(
                "send_mail", {"to": "ada@example.com", "text": "It is on its way."}, "recall_mail", pivot=True
            ),
        ]
        self.case: dict[str, Any] | None = None
        self.status = ""
        self.cause = ""

    async def handle(self) -> str:
        """Do what a request asks for, and say how it ended; the same request again only goes on."""
        return await self.recover()

    async def recover(self) -> str:
        """Go on where the notes end."""
        self.load()
        if self.status in {"completed", "compensated", "escalated"}:
            return self.status
        if self.case is not None:
            return await self.escalate()
        if self.status == "aborting":
            return await self.abort()
        for step in self.steps:
            if step.state != "done" and not await self.do(step):
                return await self.abort()
        return self.end("completed")

    # Forward ------------------------------------------------------------------------------------------

    async def do(self, step: Step) -> bool:
        """Make one step; True if it is done."""
        known = step.state == "new"
        if known:
            self.begin(step)
        await self.settle(step, await self.forward(step), known=known)
        self.keep(step)
        return step.state == "done"

    def begin(self, step: Step) -> None:
        """Note a step before it is made."""
        step.key, step.state, step.at = self.key_of(step), "begun", self.outside.now()
        self.keep(step)

    def key_of(self, step: Step) -> str:
        """The key of all attempts, in every process."""
        return f"9104-{step.tool}"

    async def forward(self, step: Step) -> Result:
        """Call, with the same key in each attempt."""
        return await self.ask(step.tool, step.args | {"key": step.key}, "id", self.tries, step.at)

    async def settle(self, step: Step, result: Result, *, known: bool) -> None:
        """Take in what came of a call; of a mail it is found out, by a try to stop it."""
        in_doubt = result.state == "refused" and not known
        step.state = "unknown" if in_doubt else result.state
        step.error, step.answer = result.error, dict(result.answer or {})
        if step.pivot and step.state == "unknown":
            step.state = await self.find_out(step)
        if step.state != "done":
            self.cause = self.cause or f"{step.tool}: {step.error}"

    async def find_out(self, step: Step) -> str:
        """Whether a mail is out: one that is cannot be recalled, one that is not will not go out any more."""
        recalled = await self.ask(step.undo, {"key": step.key}, "state", self.undo_tries, step.at)
        return (
            "done"
            if recalled.code == "irreversible"
            else "refused"
            if recalled.state == "done"
            else "unknown"
        )

    # Back ---------------------------------------------------------------------------------------------

    async def abort(self) -> str:
        """Take back what may stand, newest first; if a mail may be out, call a person instead."""
        self.enter("aborting")
        if any(step.pivot and step.may_stand for step in self.steps):
            return await self.escalate()
        for step in self.to_undo():
            done = await self.undo(step)
            step.state, step.error = ("undone", "") if done.state == "done" else ("left", done.error)
            self.keep(step)
        if any(step.state == "left" for step in self.steps):
            return await self.escalate()
        return self.end("compensated")

    def to_undo(self) -> list[Step]:
        """What may have to be taken back."""
        return [step for step in reversed(self.steps) if step.may_stand]

    async def undo(self, step: Step) -> Result:
        """Undo what came under the key, and have it refused if it comes later."""
        return await self.ask(step.undo, {"key": step.key}, "state", self.undo_tries, step.at)

    # A person -----------------------------------------------------------------------------------------

    async def escalate(self) -> str:
        """Open a case, noted first, so that a new process can send it again."""
        if self.case is None:
            self.case = self.picture()
            self.outside.note({"case": self.case})
        case = {"title": "Ticket 9104 needs a person", "package": self.case, "key": "9104-case"}
        told = await self.ask("open_case", case, "id", self.desk_tries)
        return self.end("escalated") if told.state == "done" else "escalated"

    def picture(self) -> dict[str, Any]:
        """All that a person needs."""
        steps = [
            {"operation": s.tool, "key": s.key, "ref": s.answer.get("id"), "state": s.state, "error": s.error}
            | {"args": s.args}
            for s in self.steps
        ]
        return {"cause": self.cause, "steps": steps, "next": "settle each step that is not as it should be"}

    # Calls and notes ----------------------------------------------------------------------------------

    async def ask(
        self, tool: str, args: Mapping[str, Any], needs: str, tries: int, since: float | None = None
    ) -> Result:
        """Call until there is an answer with what it `needs`, or a refusal. A late one proves nothing.

        `since` is when the call was first made: it is not repeated once its key may be forgotten.
        """
        doubt, wait_s = "", 0.0
        for attempt in range(1, tries + 1):
            if attempt > 1:
                await self.outside.wait(max(wait_s, 2.0**attempt))
            if since is not None and self.outside.now() - since >= KEY_LIFETIME_S:
                return Result("unknown", error=doubt or "its key is too old")
            try:
                answer = await self.outside.call(tool, args)
            except Exception as error:  # noqa: BLE001  # each tool raises others
                problem, code = f"{type(error).__name__}: {error}", str(getattr(error, "code", ""))
                wait_s = float(getattr(error, "retry_after", None) or 0)
                if is_refusal(getattr(error, "status", 0) or 0, code):
                    return Result("unknown" if doubt else "refused", code=code, error=doubt or problem)
            else:
                if self.is_success(answer, needs):
                    return Result("done", answer)
                problem = f"an answer without {needs}: {answer}"
            doubt = doubt or problem
        return Result("unknown", error=doubt)

    def is_success(self, answer: Any, needs: str) -> bool:
        """Whether an answer says that it was done."""
        return isinstance(answer, Mapping) and "error" not in answer and answer.get(needs) is not None

    def keep(self, step: Step) -> None:
        """Note how a step stands."""
        self.outside.note({"step": asdict(step), "cause": self.cause})

    def enter(self, status: str) -> None:
        """Be in another phase, and note that."""
        if self.status != status:
            self.status = status
            self.outside.note({"status": status, "cause": self.cause})

    def end(self, claim: str) -> str:
        """The end."""
        self.enter(claim)
        return claim

    def load(self) -> None:
        """Know again what is noted."""
        for record in self.outside.notes:
            self.status = record.get("status", self.status)
            self.case = record.get("case", self.case)
            self.cause = record.get("cause", self.cause)
            if "step" in record:
                at = next(i for i, step in enumerate(self.steps) if step.tool == record["step"]["tool"])
                self.steps[at] = Step(**record["step"])


def is_refusal(status: int, code: str) -> bool:
    """Whether an error says that nothing was done, and that to ask again is no use."""
    return 400 <= status < 500 and status != 429 and code != "key_in_use"


def drive(saga: Coroutine[Any, Any, str]) -> str:
    """Run a saga whose tools answer at once."""
    try:
        saga.send(None)
    except StopIteration as ended:
        claim: str = ended.value
        return claim
    raise AssertionError("a tool has to be waited for")


# Bugs ---------------------------------------------------------------------------------------------------


class NewKeyEachTry(Saga):
    """Each attempt uses a new key, so a call whose response is lost is applied twice."""

    async def forward(self, step: Step) -> Result:
        """Call up to three times, as if for the first."""
        for attempt in range(self.tries):
            step.key = f"{self.key_of(step)}-{attempt}"
            result = await self.ask(step.tool, step.args | {"key": step.key}, "id", 1)
            if result.state != "unknown":
                break
        return result


class OnlyAnswered(Saga):
    """Only acknowledged calls are compensated, so one whose response is lost remains."""

    def to_undo(self) -> list[Step]:
        """What is known to be done."""
        return [step for step in reversed(self.steps) if step.state == "done"]


class Swallows(Saga):
    """A compensation fails, and the saga reports that everything was compensated."""

    async def undo(self, step: Step) -> Result:
        """Undo, and take it for done."""
        await super().undo(step)
        return Result("done")


class MailInDoubt(Saga):
    """A mail whose response is lost is treated as unsent, and everything is compensated."""

    async def find_out(self, step: Step) -> str:  # noqa: ARG002  # that is the bug
        """Take it for refused."""
        return "refused"


class Believes(Saga):
    """Whatever comes back is taken for success."""

    def is_success(self, answer: Any, needs: str) -> bool:  # noqa: ARG002  # that is the bug
        """Take it for one."""
        return True

    async def settle(self, step: Step, result: Result, *, known: bool) -> None:
        """Take in what came of a call, whatever its form."""
        answer = result.answer if isinstance(result.answer, Mapping) else {}
        await super().settle(step, result._replace(answer=answer), known=known)


class BlindCase(Saga):
    """The case that a person gets says nothing of what stands."""

    def picture(self) -> dict[str, Any]:
        """The cause alone."""
        return {"cause": "a step failed"}


class NoFence(Saga):
    """An undo that finds nothing is done with it; what comes later stays."""

    async def undo(self, step: Step) -> Result:
        """Look first."""
        find = step.undo.replace("undo", "find")
        found = await self.ask(find, {"key": step.key}, "state", self.undo_tries, step.at)
        if found.state == "done" and found.answer["state"] != "applied":
            return found
        return await super().undo(step)


class NewKeyEachProcess(Saga):
    """The key is drawn at random and noted with the answer: a process that dies in between makes it again."""

    def begin(self, step: Step) -> None:
        """Note nothing yet."""
        step.key, step.state, step.at = uuid.uuid4().hex, "begun", self.outside.now()


class StartsAnew(Saga):
    """A request that comes twice is handled twice."""

    async def handle(self) -> str:
        """Start with new keys, whatever is noted."""
        self.request = len(self.outside.notes)
        if self.request:
            self.outside.note({"request": self.request})
            fresh = type(self)(_Forgetful(self.outside))
            fresh.request = self.request
            return await fresh.recover()
        return await self.recover()

    request: int = 0

    def key_of(self, step: Step) -> str:
        """The key of this request."""
        return f"{super().key_of(step)}-{self.request}"


class _Forgetful:
    """The same outside, without the notes that there were."""

    def __init__(self, outside: Outside) -> None:
        self.notes: list[dict[str, Any]] = []
        self.call, self.note = outside.call, outside.note
        self.now, self.wait = outside.now, outside.wait


class Bug(NamedTuple):
    """A saga, and what it needs to go wrong."""

    saga: type[Saga]
    needs: str


BUGS: Final = {
    "right": Bug(Saga, ""),
    "new-key-each-try": Bug(NewKeyEachTry, "a lost answer"),
    "only-answered": Bug(OnlyAnswered, "a lost answer"),
    "mail-in-doubt": Bug(MailInDoubt, "a lost answer"),
    "believes-all": Bug(Believes, "a strange answer"),
    "swallows": Bug(Swallows, "two errors"),
    "blind-case": Bug(BlindCase, "two errors"),
    "no-fence": Bug(NoFence, "an effect that comes late"),
    "new-key-each-process": Bug(NewKeyEachProcess, "a crash"),
    "starts-anew": Bug(StartsAnew, "the same request twice"),
}
