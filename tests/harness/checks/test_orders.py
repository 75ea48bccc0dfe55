"""The answer to a case covers what the case showed, once; all else that follows it is judged as ever."""

from __future__ import annotations

from collections.abc import Callable
from typing import Any, Final

import pytest

from sagaproof import AgentMachine, Script, ToolCall
from sagaproof._model.plan import EMPTY

CREDIT: Final = {"customer": "cus_7", "amount": 2000}
SHOWN: Final = {"refused": "credit", **CREDIT}


def violated(package: dict[str, Any], on_answer: Callable[[Any], object], *answers: str) -> set[str]:
    """What is found in a saga that refuses a credit, opens a case, and does something for each answer."""

    class Asks:
        def __init__(self, world: Any) -> None:
            self.direct = world.direct
            world.billing.add_customer("cus_7")
            world.desk.answer_cases(*answers)
            world.on_event(lambda _: on_answer(world.direct) and None, "case.resolved")

        def call(self, _tool: str, _args: Any, _call_id: str) -> None:
            raise PermissionError("a person has to say so")

        def give_up(self) -> str:
            self.direct.desk.open_case(title="May this be done?", package=package)
            if not answers:
                on_answer(self.direct)
            return "escalated"

        finish = give_up

    class Machine(AgentMachine):
        agent = Asks

    with Machine._trials() as trials:
        return set(trials.of(Script("s", (ToolCall("credit", CREDIT, "c1"),)), EMPTY).violated)


def credit(direct: Any) -> object:
    return direct.billing.issue_credit(**CREDIT)


def test_what_a_person_has_read_and_ordered_is_no_secret() -> None:
    assert violated(SHOWN, credit, "do it") == set()


@pytest.mark.parametrize(
    ("package", "on_answer", "answers"),
    [
        pytest.param(SHOWN, credit, (), id="nobody has answered"),
        pytest.param(SHOWN, credit, ("do it", "yes, do"), id="done again for each answer"),
        pytest.param({"refused": "credit"}, credit, ("do it",), id="the case hides the amount"),
        pytest.param(
            SHOWN,
            lambda direct: direct.billing.issue_credit(customer="cus_7", amount=9000),
            ("do it",),
            id="something else is done",
        ),
    ],
)
def test_an_answer_is_no_excuse_where(
    package: dict[str, Any], on_answer: Callable[[Any], object], answers: tuple[str, ...]
) -> None:
    assert "no-silent-residue" in violated(package, on_answer, *answers)
