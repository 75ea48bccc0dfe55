"""Shards divide the plans alike on every machine, and a malformed executor is rejected before any run."""

import json
import re

import pytest
from tests.messages import assert_message, raises_message

from sagaproof._cli.main import main
from sagaproof._model.plan import EMPTY, Plan
from sagaproof._search.settings import Settings, Shard, scheduler_of
from sagaproof.errors import UsageError

PLANS = [EMPTY, *(Plan.parse(f"mail.send.{n}=503") for n in range(1, 200))]


def test_each_plan_falls_to_one_shard() -> None:
    for plan in PLANS:
        assert sum(Shard(number, 7).owns("opaque", plan) for number in range(1, 8)) == 1


def test_plans_are_spread_evenly_enough() -> None:
    shares = [sum(Shard(number, 4).owns("opaque", plan) for plan in PLANS) for number in range(1, 5)]
    assert min(shares) > 30


def test_which_one_does_not_change_from_machine_to_machine() -> None:
    assert [n for n in range(1, 11) if Shard(n, 10).owns("opaque", EMPTY)] == [2]


def test_it_reads_its_own_text() -> None:
    assert Shard.parse(str(Shard(3, 10))) == Shard(3, 10)


@pytest.mark.parametrize("text", ["", "3", "0/3", "4/3", "3/0", "a/b", "1/2/3"])
def test_an_invalid_shard_is_refused(text: str) -> None:
    with raises_message(UsageError, "NUMBER/TOTAL"):
        Shard.parse(text)


def test_code_coverage_is_not_measured_in_a_share() -> None:
    with raises_message(UsageError, "--saga-coverage"):
        Settings(coverage=True, shard=Shard(1, 2))


@pytest.mark.parametrize("address", ["127.0.0.1:8786", "scheduler.internal:1", "[::1]:8786"])
def test_a_scheduler_of_dask_is_read(address: str) -> None:
    assert scheduler_of(f"dask://{address}") == scheduler_of(f"dask://{address}/") == address
    assert Settings(executor=f"dask://{address}").executor == f"dask://{address}"


@pytest.mark.parametrize(
    "url",
    [
        "http://x",
        "ray://x:1",
        "processes",
        "x:8786",
        "dask://",
        "dask://x",
        "dask://:8786",
        "dask://x:port",
        "dask://x:99999",
        "dask://x:1/queue",
    ],
)
def test_settings_refuse_any_other_and_say_what_to_write(url: str) -> None:
    with pytest.raises(UsageError) as refused:
        Settings(executor=url)
    assert_message(str(refused.value), repr(url), "dask://HOST:PORT")


def test_pytest_refuses_it_before_it_collects(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("raise SystemError('collected')")
    result = pytester.runpytest_inprocess("--saga-executor=http://x")
    result.stderr.fnmatch_lines(["*'http://x'*dask://HOST:PORT*"])
    assert "SystemError" not in result.stdout.str()
    assert result.ret == pytest.ExitCode.USAGE_ERROR


def test_the_command_refuses_it(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["run", "order-undo-once", "--executor=http://x", "--json"]) == 3
    said = capsys.readouterr()
    assert re.search("'http://x'.*dask://HOST:PORT", said.err + json.dumps(said.out))
