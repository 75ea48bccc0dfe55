"""One payment stays one: across a rate limit, and whatever a person decides about it in which order."""

import asyncio
import time
from typing import Any, Final

import pytest

from sagaproof.saga import (
    AsyncRuntime,
    CallableDesk,
    Decision,
    EffectClass,
    Retry,
    Runtime,
    SqliteJournal,
    tool,
)

TWENTY: Final = {"amount": 20}
LIFETIME_S: Final = 15


class Status(Exception):
    def __init__(self, status_code: int, retry_after: float | None = None) -> None:
        self.status_code, self.retry_after = status_code, retry_after


class Bank:
    """Raises what is in `before` instead of paying, and what is in `after` having paid; it forgets keys."""

    def __init__(self) -> None:
        self.now = 0.0
        self.before: list[Exception] = []
        self.after: list[Exception] = []
        self.paid: list[tuple[int, float]] = []
        self._keys: dict[str, float] = {}

    def sleep(self, seconds: float) -> None:
        self.now += seconds

    def runtime(self, cls: int = 4, kind: Any = Runtime) -> Any:
        undo = (lambda _step: None) if cls == 4 else None

        @tool(effect=EffectClass(cls), undo=undo, retry=Retry(attempts=1), key_lifetime_s=LIFETIME_S)
        def pay(amount: int, *, key: str) -> None:
            """Pay."""
            if self.before:
                raise self.before.pop()
            if self._keys.get(key, 0.0) <= self.now:
                self._keys[key] = self.now + LIFETIME_S
                self.paid.append((amount, self.now))
            if self.after:
                raise self.after.pop()

        desk = CallableDesk(lambda _case, _key: None)
        return kind([pay, mail], journal=SqliteJournal(":memory:"), desk=desk, clock=lambda: self.now)


@tool(effect="irreversible")
def mail() -> None:
    """The pivot."""


@pytest.fixture
def bank(monkeypatch: pytest.MonkeyPatch) -> Bank:
    made = Bank()
    monkeypatch.setattr(time, "sleep", made.sleep)
    return made


def past_the_pivot(runtime: Any, *payments: tuple[str, int]) -> Any:
    """The case of a saga that mails first."""
    saga = runtime.start("s")
    saga.call("mail", {})
    for call_id, amount in payments:
        saga.call("pay", {"amount": amount}, call_id)
    return saga.finish().case


def decided(runtime: Any, decision: Decision) -> Any:
    return runtime.decide("s", decision, by="anna").ending


def test_repeated_call_honours_retry_after(bank: Bank) -> None:
    bank.before = [Status(429, 7)]
    saga = bank.runtime().start("s")
    saga.call("pay", TWENTY)
    saga.call("pay", TWENTY)
    assert bank.paid == [(20, 7.0)]


def test_call_is_not_resent_if_its_key_expires_while_waiting(bank: Bank) -> None:
    bank.after = [Status(504, LIFETIME_S + 5)]
    saga = bank.runtime().start("s")
    saga.call("pay", TWENTY)
    assert saga.call("pay", TWENTY).outcome == "unknown"
    assert bank.paid == [(20, 0.0)]


def test_a_pivot_that_is_cancelled_while_it_waits_is_known_not_to_have_happened(bank: Bank) -> None:
    async def impatient() -> Any:
        saga = bank.runtime(5, AsyncRuntime).start("s")
        await saga.call("pay", TWENTY)
        with pytest.raises(TimeoutError):
            await asyncio.wait_for(saga.call("pay", TWENTY), 0.01)
        return await saga.give_up("no time")

    bank.before = [Status(429, 20)]
    assert asyncio.run(impatient()).status == "compensated"
    assert bank.paid == []


@pytest.mark.parametrize("by_hand", ["a", "a/again-1"])
@pytest.mark.parametrize("is_paid", [True, False])
def test_refused_call_and_its_repeat_are_outstanding_once(bank: Bank, by_hand: str, *, is_paid: bool) -> None:
    runtime = bank.runtime()
    past_the_pivot(runtime, ("a", 20))
    bank.before, bank.after = ([], [TimeoutError()]) if is_paid else ([Status(422)], [])
    assert len(decided(runtime, Decision.go_on()).case.todo) == 1
    assert decided(runtime, Decision.handled(steps={by_hand: "it is paid"})).settled == "handled"
    assert len(bank.paid) == is_paid


def test_case_lists_exactly_the_calls_that_go_on_makes(bank: Bank) -> None:
    runtime = bank.runtime()
    case = past_the_pivot(runtime, ("a", 20), ("b", 20), ("c", 70))
    assert [line.rpartition(": ")[2] for line in case.todo] == ["pay(amount=20).", "pay(amount=70)."]
    assert decided(runtime, Decision.go_on()).status == "completed"
    assert [amount for amount, _ in bank.paid] == [20, 70]


def test_another_call_under_the_same_id_is_not_forgotten(bank: Bank) -> None:
    runtime = bank.runtime()
    past_the_pivot(runtime, ("a", 20), ("a", 70))
    assert decided(runtime, Decision.go_on()).case.todo[0].endswith("pay(amount=70).")


def test_the_case_warns_of_a_call_that_a_later_one_may_have_replaced(bank: Bank) -> None:
    bank.before = [Status(422)]
    case = past_the_pivot(bank.runtime(2), ("a", 20), ("b", 70))
    assert " b " in case.todo[0]
    assert case.todo[0].endswith("pay(amount=70).")
