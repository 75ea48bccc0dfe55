"""`sagaproof replay` on scenarios."""

import pytest
from tests.harness.cli.till import FED, RIGHT, WRONG, Register

from sagaproof._cli import main as cli


def test_a_replay_shows_the_finding_and_a_right_one_ends_with_0(
    register: Register, capsys: pytest.CaptureFixture[str]
) -> None:
    register(RIGHT, WRONG)

    assert cli.main(["replay", "till-wrong", "till.sell.2=lost"]) == 1
    assert "compensated-is-clean" in capsys.readouterr().out
    assert cli.main(["replay", "till-wrong", "till.sell.2=503"]) == 0


def test_a_script_can_be_chosen_by_name(register: Register, capsys: pytest.CaptureFixture[str]) -> None:
    register(FED)

    assert (
        cli.main(["replay", "till-fed", "till.sell.1=lost", "--script", "sell, void, given up after 1"]) == 1
    )
    assert "--script 'sell, void, given up after 1'" in capsys.readouterr().out
