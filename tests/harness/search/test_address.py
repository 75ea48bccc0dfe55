"""What names neither a scheduler of Dask nor a function is refused before anything is run."""

from __future__ import annotations

import json

import pytest

from sagaproof._cli.main import main
from sagaproof._search.settings import Settings, scheduler_of
from sagaproof.errors import UsageError

NOT_KNOWN = "'http://x' names an executor that is not known"


@pytest.mark.parametrize("address", ["127.0.0.1:8786", "scheduler.internal:1", "[::1]:8786"])
def test_a_scheduler_of_dask_is_read(address: str) -> None:
    assert scheduler_of(f"dask://{address}") == scheduler_of(f"dask://{address}/") == address
    assert Settings(executor=f"dask://{address}").executor == f"dask://{address}"


@pytest.mark.parametrize(
    ("url", "said"),
    [
        ("http://x", NOT_KNOWN),
        ("ray://x:1", "'ray://x:1' names an executor that is not known"),
        ("processes", "'processes' is no executor"),
        ("x:8786", "'x:8786' is no executor"),
        ("dask://", "'dask://' names no scheduler of Dask"),
        ("dask://x", "'dask://x' names no scheduler of Dask"),
        ("dask://:8786", "'dask://:8786' names no scheduler of Dask"),
        ("dask://x:port", "'dask://x:port' names no scheduler of Dask"),
        ("dask://x:99999", "'dask://x:99999' names no scheduler of Dask"),
        ("dask://x:1/queue", "'dask://x:1/queue' names no scheduler of Dask"),
    ],
)
def test_settings_refuse_any_other_and_say_what_to_write(url: str, said: str) -> None:
    with pytest.raises(UsageError) as refused:
        Settings(executor=url)
    assert str(refused.value).startswith(said)
    assert "Write dask://HOST:PORT." in str(refused.value)


def test_pytest_refuses_it_before_it_collects(pytester: pytest.Pytester) -> None:
    pytester.makepyfile("raise SystemError('collected')")
    result = pytester.runpytest_inprocess("--saga-executor=http://x")
    result.stderr.fnmatch_lines([f"*{NOT_KNOWN}*"])
    assert "SystemError" not in result.stdout.str()
    assert result.ret == pytest.ExitCode.USAGE_ERROR


def test_the_command_refuses_it(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["run", "order-undo-once", "--executor=http://x", "--json"]) == 3
    said = capsys.readouterr()
    assert NOT_KNOWN in said.err + json.dumps(said.out)
