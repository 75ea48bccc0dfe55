"""Each call, undo and case is called outside by a name that no other one has."""

import itertools
import json
from pathlib import Path
from typing import Any

import pytest
from tests.messages import assert_message

from sagaproof.saga import (
    CallableDesk,
    Decision,
    EffectClass,
    Record,
    Retry,
    Runtime,
    SqliteJournal,
    Step,
    Tool,
)
from sagaproof.saga._journal.keys import key_of
from sagaproof.saga._journal.state import Question

pytestmark = pytest.mark.usefixtures("close_journals")

NAMES = ("", "a", "a/b", "a/b/c", "b/c", "b", "c", "a%2Fb", "a%b", "/", "%", "%2F", "case", "a/case")
FOREIGN = ("é", "%C3%A9", "e\u0301", "a\nb", "a%0Ab", "\0", "注文")


def test_of_all_sagas_and_calls_no_two_have_one_key() -> None:
    pairs = list(itertools.product(NAMES + FOREIGN, NAMES + FOREIGN))
    assert len({key_of(*pair) for pair in pairs}) == len(pairs)


@pytest.mark.parametrize("name", FOREIGN)
def test_a_key_fits_a_header_whatever_the_ids_are(name: str) -> None:
    """Else the client refuses it, and nobody can tell that error from one of a call that has arrived."""
    for key in (key_of(name, "credit"), key_of("order", name)):
        assert key.isascii()
        assert key.isprintable()


def test_a_slash_in_an_id_costs_no_other_saga_its_effect() -> None:
    """The service applies all calls with one key once: with a shared key the second one would be lost."""
    made: dict[str, int] = {}

    def credit(amount: int, *, key: str) -> dict[str, str]:
        made.setdefault(key, amount)
        return {"id": key}

    def reverse(step: Step) -> None:
        made.pop(step.key)

    tool = Tool(credit, effect="compensable", undo=reverse, ref="id", retry=Retry(attempts=1))
    runtime = Runtime([tool], journal=SqliteJournal(":memory:"), clock=lambda: 0.0)
    first, second = runtime.start("a"), runtime.start("a/b")
    assert first.call("credit", {"amount": 1}, "b/c").ok
    assert second.call("credit", {"amount": 2}, "c").ok
    assert sorted(made.values()) == [1, 2]
    assert second.give_up("not wanted").status == "compensated"
    assert list(made.values()) == [1]


def test_a_slash_in_an_id_costs_no_other_saga_its_case() -> None:
    cases: dict[str, str] = {}
    desk = CallableDesk(lambda case, key: cases.setdefault(key, case.saga))
    mail = Tool(_mail, effect="irreversible", name="mail", approval=True)
    broken = Tool(_broken, effect="irreversible", retry=Retry(attempts=1))
    options: dict[str, Any] = {"journal": SqliteJournal(":memory:"), "desk": desk, "clock": lambda: 0.0}
    runtime = Runtime([mail, broken], **options)
    runtime.start("a").call("mail", {"to": "x"}, "case")
    saga = runtime.start("a/approval")
    saga.call("_broken")
    saga.finish()
    assert sorted(cases.values()) == ["a", "a/approval"]


def test_no_call_has_the_key_of_the_undo_of_another() -> None:
    keys: list[str] = []

    def credit(*, key: str) -> dict[str, str]:
        keys.append(key)
        return {"id": key}

    tool = Tool(
        credit,
        effect="compensable",
        undo=lambda step: keys.append(step.undo_key),
        ref="id",
        retry=Retry(attempts=1),
    )
    saga = Runtime([tool], journal=SqliteJournal(":memory:"), clock=lambda: 0.0).start("a")
    assert saga.call("credit", {}, "b").ok
    second = saga.call("credit", {}, "b/undo")
    assert not second.ok
    assert_message(second.text, "'b/undo'")
    saga.give_up("not wanted")
    assert keys == ["a/b", "a/b/undo"]


def _mail(to: str) -> str:
    return to


def _broken() -> None:
    raise TimeoutError


@pytest.mark.parametrize("call_id", ["m-2", "m/2"])
def test_a_call_that_is_asked_for_again_is_not_taken_for_another(call_id: str) -> None:
    again = Question(call_id="m", tool="mail", args={}, number=2, at=0.0, package={})
    other = Question(call_id=call_id, tool="mail", args={}, number=1, at=0.0, package={})
    assert again.desk_key != other.desk_key


EDGES = (
    "a",
    " a",
    "a ",
    " ",
    "%20a",
    "a%20",
    "~",
    "%7E",
    "x" * 127,
    "x" * 128,
    "x" * 300,
    "я" * 60,
    "я" * 61,
)


def test_keys_are_unique_valid_header_values_of_at_most_255_characters() -> None:
    pairs = [(saga, call + undo) for saga in EDGES for call in EDGES for undo in ("", "/undo")]
    keys = [key_of(*pair) for pair in pairs]
    assert len(set(keys)) == len(pairs)
    assert all(len(key) <= 255 and key == key.strip() and key.isascii() for key in keys)


@pytest.mark.parametrize(("saga", "call"), [("x" * 127, "y" * 127), ("a ", " b"), ("a b", "c~d")])
def test_a_valid_key_is_the_two_ids_as_they_are(saga: str, call: str) -> None:
    assert key_of(saga, call) == f"{saga}/{call}"


def test_reads_have_keys_of_their_own_that_retries_keep() -> None:
    keys: list[str] = []

    def fail(item: str, *, key: str) -> None:
        keys.append(key)
        raise ConnectionRefusedError(item)

    tools = [
        Tool(fail, name=name, effect=EffectClass(cls), retry=Retry(2, wait_s=0))
        for name, cls in (("get", 1), ("put", 2))
    ]
    saga = Runtime(tools, journal=SqliteJournal(":memory:")).start("Zoë")
    for tool, item, call_id in (("get", "a", "c"), ("get", "b", "c"), ("get", "a", "d"), ("put", "a", "c")):
        saga.call(tool, {"item": item}, call_id)
    assert keys[::2] == keys[1::2]
    assert len(set(keys)) == 4
    assert all(map(str.isascii, keys))


LONG = " " + "x" * 260


def keyed_runtime(journal: SqliteJournal, sent: list[str]) -> Runtime:
    def act(*, key: str) -> None:
        sent.append(key)

    def undo(_step: Step, *, key: str) -> None:
        sent.append(key)

    tools = [
        Tool(act, effect="compensable", undo=undo),
        Tool(act, name="mail", effect="irreversible", approval=True),
        Tool(_broken, effect="irreversible"),
    ]
    desk = CallableDesk(lambda _case, key: sent.append(key))
    return Runtime(tools, journal=journal, desk=desk, clock=lambda: 0.0)


def test_every_key_of_a_saga_with_an_awkward_id_is_valid() -> None:
    sent: list[str] = []
    runtime = keyed_runtime(SqliteJournal(":memory:"), sent)
    undone, escalated = runtime.start(LONG + "1"), runtime.start(LONG + "2")
    undone.call("act")
    undone.call("mail")
    undone.give_up()
    escalated.call("_broken")
    escalated.finish()
    assert len(set(sent)) == 4  # the call, the question, the undo and the case
    assert all(len(key) <= 255 and key == key.strip() for key in sent)


def test_sagas_journalled_by_release_0_1_0_keep_their_keys() -> None:
    """The records were written by that release, with a desk that was down and a crash during call `c2`."""
    journal = SqliteJournal(":memory:")
    for saga, records in json.loads(Path(__file__).with_name("long_keys_0_1_0.json").read_text()).items():
        for number, record in enumerate(records, start=1):
            journal.append(saga, number, Record(*record))
    sent: list[str] = []
    runtime = keyed_runtime(journal, sent)
    crashed, asking = runtime.recover()
    crashed.call("act", {}, "c2")
    crashed.give_up()
    runtime.decide(asking.id, Decision.approve("m"), by="ann").call("mail", {}, "m")
    expected = ["2/approval/m", "3/case", "1/c2", "1/c2/undo", "1/c1/undo", "2/m"]
    assert sent == [LONG + key for key in expected]
