"""A hook on a function leaves nothing behind."""

import asyncio
import gc
import weakref

from sagaproof._sandbox.patching import hooked


class ErrorKeeper:
    def __call__(self, original):
        return original()


def fail():
    raise ValueError("refused")


def test_a_hook_that_keeps_a_traceback_is_freed():
    keeper = ErrorKeeper()
    with hooked(fail, keeper):
        try:
            fail()
        except ValueError as error:
            keeper.error = error
    reference = weakref.ref(keeper)

    del keeper
    gc.collect()

    assert reference() is None


def test_a_coroutine_that_starts_after_the_hook_calls_the_function():
    async def double(number):
        return 2 * number

    async def negated(original, number):
        return -await original(number)

    with hooked(double, negated):
        assert asyncio.run(double(3)) == -6
        late = double(4)

    assert asyncio.run(late) == 8
