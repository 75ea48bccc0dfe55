"""The tools of test_kills.py, which call its service over HTTP."""

import asyncio
import json
import os
from contextlib import closing
from http.client import HTTPConnection

from sagaproof.saga import Found, NotApplied, Retry, tool
from sagaproof.saga.temporal import TemporalRuntime

# Enough for a saga that is a bystander at every kill.
RETRY = Retry(attempts=60, wait_s=0.05, factor=1)


def post(operation, order, key):
    request = {"operation": operation, "order": order, "key": key, "pid": os.getpid()}
    with closing(HTTPConnection("127.0.0.1", int(os.environ["SERVICE_PORT"]), timeout=30)) as connection:
        connection.request("POST", "/", json.dumps(request))
        return json.load(connection.getresponse())


def release(step, *, key):
    post("release", step.args["order"], key)


def refund(step, *, key):
    post("refund", step.args["order"], key)


def fence(step):
    return Found() if post("fence", step.args["order"], step.key) else None


@tool(effect="compensable", undo=release, retry=RETRY)
async def reserve(order: int, *, key: str):
    await asyncio.to_thread(post, "reserve", order, key)


@tool(effect="compensable", undo=refund, retry=RETRY)
def charge(order: int, *, key: str):
    post("charge", order, key)


@tool(effect="irreversible", key=False, fence=fence, retry=RETRY)
def ship(order: int, *, key: str):
    """The service does not deduplicate this call, so any repeat shows in its log."""
    if not post("ship", order, key):
        raise NotApplied("no such address")


runtime = TemporalRuntime([reserve, charge, ship], timeout_s=3, decision_timeout_s=0)
