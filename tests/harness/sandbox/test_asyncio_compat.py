"""asyncio's private API is used in one module, which checks that it exists and relies on what it means."""

import ast
import asyncio
import math
import socket
import threading
from contextlib import closing
from pathlib import Path

import pytest

import sagaproof
from sagaproof._sandbox import asyncio_compat as compat
from sagaproof.errors import InternalError

SOURCE = Path(sagaproof.__file__).parent
OF_OTHER_LIBRARIES = {
    ("_drivers/engines/dbos/compat.py", "_context"),
    ("_intercept/clients/aiohttp.py", "_loop"),
    ("_intercept/databases/asyncpg_driver.py", "_loop"),
}


@pytest.fixture
def loop():
    with closing(asyncio.SelectorEventLoop()) as loop:
        yield loop


def names_used(path):
    """Yield the attributes of objects other than `self`, the imported names, and the string arguments."""
    for node in ast.walk(ast.parse(path.read_text(encoding="utf-8"))):
        if isinstance(node, ast.Attribute) and getattr(node.value, "id", "") != "self":
            yield node.attr
        elif isinstance(node, ast.alias):
            yield node.name
        elif isinstance(node, ast.Call):
            yield from (argument.value for argument in node.args if isinstance(argument, ast.Constant))


def test_only_one_module_of_the_harness_uses_private_names_of_asyncio(loop):
    owners = (loop, asyncio, asyncio.tasks, asyncio.events, asyncio.Task, asyncio.TimerHandle)
    private = {name for owner in owners for name in dir(owner) if name[0] == "_" and name[1] != "_"}
    uses = {
        (path.relative_to(SOURCE).as_posix(), name)
        for path in SOURCE.rglob("*.py")
        if not path.is_relative_to(SOURCE / "saga")
        for name in private.intersection(names_used(path))
    }
    allowed = {use for use in uses if use[0] == "_sandbox/asyncio_compat.py"}
    assert allowed
    assert uses - allowed - OF_OTHER_LIBRARIES == set()


@pytest.mark.parametrize("name", ["_selector", "_ready", "_scheduled", "_clock_resolution"])
def test_a_missing_attribute_of_a_loop_is_named(loop, name):
    with pytest.MonkeyPatch.context() as patch:
        patch.delattr(loop, name)
        with pytest.raises(InternalError, match=name):
            compat.replace_select(loop, lambda _: [])


def test_an_attribute_may_be_none_but_not_missing(loop):
    assert compat.thread_of(loop) is None
    with pytest.MonkeyPatch.context() as patch:
        patch.delattr(loop, "_thread_id")
        with pytest.raises(InternalError, match="_thread_id"):
            compat.thread_of(loop)


def test_callbacks_timers_and_sockets_are_seen(loop):
    def state():
        return compat.has_ready_callbacks(loop), compat.next_timer(loop), compat.watches_files(loop)

    assert state() == (False, math.inf, False)
    loop.call_soon(int)
    loop.call_at(5, int).cancel()
    loop.call_at(7, int)
    reader, writer = socket.socketpair()
    with reader, writer:
        loop.add_reader(reader, int)
        assert state() == (True, 7, True)


def test_a_task_can_run_another_loop_and_continue(loop):
    async def main():
        task = asyncio.current_task()
        with compat.outside_loop(), closing(asyncio.new_event_loop()) as inner:
            assert inner.run_until_complete(asyncio.sleep(0, "done")) == "done"
        assert asyncio.current_task() is task
        assert compat.running_loop() is loop
        assert compat.thread_of(loop) == threading.get_ident()

    loop.run_until_complete(main())
