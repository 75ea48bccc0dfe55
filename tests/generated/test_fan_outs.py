"""However a saga runs steps side by side, it passes if its rollback waits, and has a problem if not."""

from itertools import cycle, product

import pytest
from tests.campaigns import problems
from tests.generated.fan_outs import IN_TASKS, IN_THREADS, SERVICES, campaign_of

FAN_OUTS = [*IN_TASKS, *IN_THREADS]
QUICK = [
    *zip(cycle(SERVICES), IN_TASKS),
    *zip(reversed(SERVICES), IN_THREADS, strict=False),
    ("direct", "retries"),
    ("direct", "task_group"),
]
SAGAS = [
    pytest.param(*pair, marks=() if pair in QUICK else pytest.mark.soak)
    for pair in product(SERVICES, FAN_OUTS)
]


@pytest.mark.sampled(1)
@pytest.mark.parametrize(("service", "fan_out"), SAGAS)
def test_the_verdict_depends_only_on_what_the_rollback_waits_for(service, fan_out):
    def verdict(rollback, **options):
        return problems(campaign_of(service, fan_out, rollback, **options))

    assert verdict("parts-in-order") == set()
    assert verdict("parts-at-once") == set()
    assert verdict("all-at-once") == {"wrong-compensation-order"}
    assert verdict("first-step-first") == {"wrong-compensation-order"}
    if fan_out != "task_group":  # which cannot leave a task running
        assert verdict("reversed", waits=False) == {"missing-compensation"}
    if fan_out in IN_TASKS:
        assert verdict("parts-at-once", own_loop=True) == set()
        expected = set() if fan_out == "task_group" else {"missing-compensation"}
        assert verdict("reversed", waits=False, own_loop=True) == expected
