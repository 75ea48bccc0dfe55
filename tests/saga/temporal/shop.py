"""Tools over a service in memory. A test scripts what each function does for its own workflow id."""

from collections import defaultdict
from datetime import date
from decimal import Decimal
from typing import Annotated, Any

from pydantic import AfterValidator
from temporalio import activity

from sagaproof.saga import ABSENT, CallableDesk, Retry, Verdict, tool
from sagaproof.saga.temporal import TemporalRuntime

TWICE = Retry(attempts=2, wait_s=0.01, wait_max_s=2, jitter_s=0.01)
RETRIES = {"retry": TWICE, "undo_retry": TWICE}


class Http(Exception):
    def __init__(self, status, text="", retry_after=None):
        super().__init__(f"{status} {text}".strip())
        self.status = status
        self.retry_after = retry_after


class Service:
    """`script` has the next outcomes of a function: an exception, a function to call, or a value."""

    def __init__(self):
        self.script = {}
        self.log = []

    @property
    def names(self):
        return " ".join(name for name, _ in self.log)

    def received(self, name):
        return [argument for called, argument in self.log if called == name]


SERVICES = defaultdict(Service)


def serve(name, argument, default=None):
    service = SERVICES[activity.info().workflow_id]
    service.log.append((name, argument))
    outcome = service.script[name].pop(0) if service.script.get(name) else default
    if isinstance(outcome, Exception):
        raise outcome
    return outcome() if callable(outcome) else outcome


def refund(step, *, key):
    serve("refund", (step.ref, key))
    return object()


async def release(step):
    serve("release", step.before)


def own_errors(error):
    if isinstance(error, KeyError):
        raise error
    return Verdict.DEFINITE if isinstance(error, PermissionError) else None


@tool(effect="read", **RETRIES)
def quote(day: date | None = None, price: Decimal | None = None, anything: Any = None):
    return serve("quote", (day, price, anything), {"total": 5})


@tool(
    effect="reversible",
    undo=release,
    before=lambda args: serve("before", args, {"stock": 3}),
    still_stands=lambda step: serve("stands", step.key, default=False),
    **RETRIES,
)
async def hold(cents: Annotated[int, AfterValidator(lambda dollars: dollars * 100)] = 0):
    return serve("hold", cents)


@tool(
    effect="compensable",
    ref="id",
    undo=refund,
    lookup=lambda step: serve("lookup", step.key, ABSENT),
    fence=lambda step: serve("fence", step.key),
    errors=own_errors,
    **RETRIES,
)
def charge(pin: str = "", *, key: str):  # noqa: ARG001
    return serve("charge", key, {"id": "ch_1"})


@tool(effect="irreversible", **RETRIES)
def mail(to: str = "kim"):
    return serve("mail", to)


@tool(effect="compensable", undo=refund, retry=Retry(attempts=1), key_lifetime_s=1)
def forgetful(*, key: str):
    return serve("forgetful", key)


@tool(effect="compensable", undo=lambda step, *, key: serve("shred", (step.call_id, key)), **RETRIES)
async def file(text: str):
    return serve("file", len(text))


@tool(effect="convergent", **RETRIES)
async def label(text: str, *, key: str):
    return serve("label", (text, key))


@tool(effect="compensable", undo=lambda step: serve("restore", step.key), **RETRIES)
async def rename(text: str, *, key: str):
    return serve("rename", (text, key))


@activity.defn
async def echo(text: str) -> str:
    return text


def runtime(name, **options):
    return TemporalRuntime(
        [quote, hold, charge, mail, forgetful, file, label, rename],
        desk=CallableDesk(lambda case, key: serve("desk", (case, key), 17)),
        desk_retry=TWICE,
        redact=["pin"],
        name=name,
        **options,
    )


RUNTIMES = {
    "saga": runtime("saga"),
    "careful": runtime(
        "careful",
        before_pivot=lambda view: serve("before_pivot", view),
        approval=lambda view: view.args["to"] == "kim",
    ),
    "hasty": runtime("hasty", timeout_s=3, decision_timeout_s=0),
    "impatient": runtime("impatient", approval=True, decision_timeout_s=0.1),
}
ACTIVITIES = [one for each in RUNTIMES.values() for one in each.activities]
