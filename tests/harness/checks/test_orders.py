"""The answer to a case covers what the case showed, once; all else that follows it is judged as ever."""

from collections.abc import Callable
from typing import Any, Final

import pytest

from sagaproof import AgentMachine, Script, ToolCall
from sagaproof._model.plan import EMPTY
from sagaproof.machine import IfFailed

CREDIT: Final = {"customer": "cus_7", "amount": 2000}
SHOWN: Final = {"refused": "credit", **CREDIT}


def violated(
    package: dict[str, Any],
    on_answer: Callable[[Any], object],
    *answers: str,
    asked: tuple[dict[str, Any], ...] = (CREDIT,),
) -> set[str]:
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

    calls = tuple(ToolCall("credit", args, f"c{n}", IfFailed.GO_ON) for n, args in enumerate(asked, start=1))
    with Machine._trials() as trials:
        return set(trials.of(Script("s", calls), EMPTY).violated)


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
            lambda direct: direct.billing.issue_credit(customer="cus_7", amount=9000, key="s/c1/again"),
            ("do it",),
            id="something else is done",
        ),
    ],
)
def test_an_answer_is_no_excuse_where(
    package: dict[str, Any], on_answer: Callable[[Any], object], answers: tuple[str, ...]
) -> None:
    assert "no-silent-residue" in violated(package, on_answer, *answers)


def test_what_was_asked_for_twice_and_shown_once_is_ordered_once() -> None:
    assert "no-silent-residue" in violated(SHOWN, credit, "do", "do it", asked=(CREDIT, CREDIT))
    assert violated({**SHOWN, "calls": "c1 c2"}, credit, "do", "do it", asked=(CREDIT, CREDIT)) == set()


def test_nested_arguments_have_to_be_shown_too() -> None:
    assert "no-silent-residue" in violated({"refused": "credit"}, credit, "do", asked=({"of": CREDIT},))
    assert violated(SHOWN, credit, "do", asked=({"of": CREDIT},)) == set()


def test_a_tool_need_not_hand_on_all_that_it_is_given() -> None:
    assert violated(SHOWN, credit, "do", asked=({**CREDIT, "why": "it came late"},)) == set()
