"""What an agent went on after is not why a saga ended; what it was told nothing of is open."""

from sagaproof import AfterRestart, AgentMachine, Script, ToolCall
from sagaproof._checks.analysis.agent_steps import got_over, meant_again, steps_without_result
from sagaproof._model.history import History
from sagaproof._model.plan import Plan
from sagaproof.machine import IfFailed
from sagaproof_scenarios.planted.agent_decisions import DECIDING

SCENARIO = next(planted for planted in DECIDING if planted.is_control).scenario
BOOK = ToolCall("book", {"debit": "receivables", "credit": "sales", "amount": 100}, "a")
REFUSED = ToolCall("book", {"debit": "nobody", "credit": "sales", "amount": 100}, "b")


def run(*calls: ToolCall, plan: str = "", after: object = AfterRestart.GO_ON) -> History:
    assert SCENARIO is not None
    with AgentMachine.of(SCENARIO)._trials() as trials:
        script = Script("s", calls, after_restart=after)  # type: ignore[arg-type]
        return trials.of(script, Plan.parse(plan)).history


def answered(history: History, positions: frozenset[int]) -> set[object]:
    """The debits of the calls that were answered there."""
    found = (c for c in history.calls if any(a.told_position in positions for a in c.arrivals))
    return {call.first.args["debit"] for call in found}


def test_a_failed_call_is_got_over_only_if_its_agent_goes_on() -> None:
    assert not got_over(run(REFUSED, BOOK))
    history = run(REFUSED._replace(if_failed=IfFailed.GO_ON), BOOK)
    assert answered(history, got_over(history)) == {"nobody"}


def test_so_it_is_if_a_process_died_over_it_first() -> None:
    refused = REFUSED._replace(if_failed=IfFailed.GO_ON)
    history = run(refused, BOOK, plan="ledger.post_transfer.1=crash-before")
    assert answered(history, got_over(history)) == {"nobody"}


def test_an_agent_that_asks_again_and_does_not_go_on_then_has_not_got_over_the_second_answer() -> None:
    history = run(REFUSED._replace(if_failed=IfFailed.GO_ON), REFUSED._replace(call_id="c"))
    (call,) = history.calls
    assert got_over(history) == {call.arrivals[0].told_position}
    assert len(call.arrivals) == 2


def test_a_failure_that_the_saga_got_over_itself_is_no_reason_either() -> None:
    history = run(BOOK, plan="ledger.post_transfer.1=503")
    assert answered(history, got_over(history)) == {"receivables"}


def test_of_two_calls_at_once_the_one_that_went_well_does_not_speak_for_the_other() -> None:
    assert not got_over(run((BOOK, REFUSED), plan="ledger.post_transfer.1=503"))  # type: ignore[arg-type]


def test_a_tolerant_call_that_went_well_is_none() -> None:
    assert not got_over(run(BOOK._replace(if_failed=IfFailed.GO_ON)))


def test_a_step_is_untold_if_its_process_died_and_nobody_asked_again() -> None:
    plan = "ledger.post_transfer.1=crash-before"
    assert steps_without_result(run(BOOK, plan=plan, after=(REFUSED,)))
    assert not steps_without_result(run(BOOK, plan=plan))
    assert not steps_without_result(run(BOOK))


def test_who_was_told_and_asks_again_after_a_restart_means_a_second_one() -> None:
    person = ToolCall("customer", {"name": "Kim", "email": "kim@example.test", "reference": "1"}, "c")
    history = run(BOOK, person, plan="journal.append.4=crash-after", after=(BOOK._replace(call_id="n"),))
    (again,) = meant_again(history)
    assert history.calls[again].operation.name == "post_transfer"
    assert len([e for e in history.effects if e.operation == "post_transfer" and e.undoes is None]) == 2


def test_who_was_told_nothing_or_repeats_a_turn_does_not() -> None:
    plan = "ledger.post_transfer.1=crash-after"
    assert not meant_again(run(BOOK, plan=plan, after=(BOOK._replace(call_id="n"),)))
    assert not meant_again(run(BOOK, plan="journal.append.3=crash-before", after=(BOOK,)))
    assert not meant_again(run(BOOK, BOOK._replace(call_id="n")))


def test_an_intended_repetition_stays_one_when_its_fallback_shares_the_call() -> None:
    again = BOOK._replace(call_id="n", if_failed=(BOOK._replace(call_id="m"),))
    history = run(
        BOOK, again, plan="ledger.post_transfer.2=crash-after,ledger.post_transfer.2:2@1=auth-expired"
    )
    assert len(history.calls[1].arrivals) == 3
    assert meant_again(history) == {1}
