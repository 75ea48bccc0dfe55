"""`server(..., deduplicate=True)` recognizes a repeated call by its arguments."""

import asyncio

import pytest
from tests.saga.frameworks.mcp_support import saga_client, text_of

pytestmark = [pytest.mark.integration, pytest.mark.asyncio]


async def test_an_equal_call_gets_the_recorded_result(runtime, shop):
    async with saga_client(runtime, "order", deduplicate=True) as client:
        results = [await client.call_tool("charge", {"amount": amount}) for amount in (1, 2, 1)]
        await client.call_tool("give_up", {"reason": "no"})
        after_refund = await client.call_tool("charge", {"amount": 1})
    assert text_of(results[0]) == text_of(results[2]) != text_of(results[1])
    assert after_refund["isError"]
    assert shop.log == ["charge 1", "charge 2", "refund 2", "refund 1"]


async def test_a_call_that_overlaps_its_original_waits_for_it(runtime, shop):
    async with saga_client(runtime, "order", deduplicate=True) as client:
        results = await asyncio.gather(*(client.call_tool("charge", {"amount": 1}) for _ in range(2)))
    assert text_of(results[0]) == text_of(results[1])
    assert shop.log == ["charge 1"]


async def test_it_lasts_across_a_restart_but_not_across_sagas(shop):
    for saga in ("one", "one", "two"):
        runtime = shop.runtime()
        async with saga_client(runtime, saga, deduplicate=True) as client:
            await client.call_tool("charge", {"amount": 1})
        runtime.close()
    assert shop.log == ["charge 1", "charge 1"]


async def test_invalid_arguments_are_still_refused(runtime, shop):
    async with saga_client(runtime, "order", deduplicate=True) as client:
        result = await client.call_tool("charge", {"amount": "much"})
    assert text_of(result).startswith("failed, not applied")
    assert shop.log == []
