"""A saga that cannot be read is noticed, parked, and settled by a person all the same, once and for good."""

import sqlite3
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import dataclass, field
from pathlib import Path

import pytest
from tests.messages import assert_message, raises_message

from sagaproof.saga import (
    CallableDesk,
    Decision,
    DecisionRefused,
    Parked,
    Runtime,
    SagaMisuse,
    SqliteJournal,
    Tool,
    UnreadableJournal,
)
from sagaproof.saga._journal.sqlite import JournalReader
from sagaproof.saga._overview import overview_of, unsettled_overviews

DAMAGES = {
    "altered": "UPDATE record SET body = body || ' ' WHERE saga = 'b' AND number = 2",
    "a hole": "DELETE FROM record WHERE saga = 'b' AND number = 2",
    "no start": "DELETE FROM record WHERE saga = 'b' AND number = 1",
    "no end": "DELETE FROM record WHERE saga = 'b' AND number = 3",
    "two short": "DELETE FROM record WHERE saga = 'b' AND number >= 2",
    "nothing left": "DELETE FROM record WHERE saga = 'b'",
}
ACCEPT = Decision.accept("too small to chase")


@dataclass
class Shop:
    """A till, and what its desk was told."""

    path: Path
    told: list[str] = field(default_factory=list)
    sold: list[str] = field(default_factory=list)

    @contextmanager
    def runtime(self) -> Iterator[Runtime]:
        """As a new process would make it."""

        def sell(what: str, *, key: str) -> str:
            self.sold.append(what)
            return key

        desk = CallableDesk(lambda _case, key: self.told.append(key))
        with SqliteJournal(self.path) as journal:
            runtime = Runtime([Tool(sell, effect="convergent")], journal=journal, desk=desk)
            yield runtime
            runtime.close()

    def recover(self) -> list[str]:
        with self.runtime() as runtime:
            return [saga.id for saga in runtime.recover()]

    def spoil(self, statement: str) -> None:
        with closing(sqlite3.connect(self.path)) as connection, connection:
            connection.execute(statement)


@pytest.fixture
def shop(tmp_path: Path) -> Shop:
    """Two sagas of three records each, which nobody holds."""
    shop = Shop(tmp_path / "sagas.db")
    with shop.runtime() as runtime:
        for name in ("a", "b"):
            runtime.start(name).call("sell", {"what": "lamp"}, "c1")
    return shop


@pytest.fixture(params=DAMAGES)
def damaged(shop: Shop, request: pytest.FixtureRequest) -> Shop:
    shop.spoil(DAMAGES[request.param])
    return shop


def test_corruption_parks_the_saga_and_escalates_once(damaged: Shop) -> None:
    damaged.recover()
    with damaged.runtime() as runtime:
        assert [one.saga for one in runtime.parked()] == ["b"]
    assert len(damaged.told) == 1
    assert "a" in damaged.recover()
    assert len(damaged.told) == 1


@pytest.mark.parametrize("is_parked", [True, False])
@pytest.mark.parametrize(
    ("decision", "how"), [(ACCEPT, "accepted"), (Decision.handled("refunded"), "handled")]
)
def test_written_off_saga_is_never_resumed(
    damaged: Shop, decision: Decision, how: str, *, is_parked: bool
) -> None:
    if is_parked:
        damaged.recover()
    told = list(damaged.told)
    with damaged.runtime() as runtime:
        ending = runtime.decide("b", decision, by="anna").ending
        assert ending is not None
        assert (ending.status, ending.settled) == ("escalated", how)
    assert damaged.recover() == ["a"]
    with damaged.runtime() as runtime:
        assert runtime.parked() == []
        assert runtime.send_cases() == 0
        again = runtime.saga("b").ending
        assert again is not None
        assert [one.line for one in again.decisions] == [one.line for one in ending.decisions]
        for take_up in (runtime.resume, runtime.retry):
            with pytest.raises((Parked, SagaMisuse)):
                take_up("b")
    assert damaged.told == told


def test_saga_is_written_off_once(damaged: Shop) -> None:
    with damaged.runtime() as runtime:
        first = runtime.decide("b", ACCEPT, by="anna", id="one").ending
        second = runtime.decide("b", ACCEPT, by="bob", id="two").ending
        assert first is not None
        assert second is not None
        assert [one.by for one in second.decisions] == ["anna"]
        with pytest.raises(DecisionRefused, match=r"late: .*'b'.*anna.*accept"):
            runtime.decide("b", Decision.handled("refunded"), by="bob")
        with pytest.raises(DecisionRefused, match="double"):
            runtime.decide("b", Decision.handled("refunded"), by="bob", id="one")


@pytest.mark.parametrize(
    "decision", [Decision.retry(), Decision.go_on(), Decision.handled(steps={"c1": "refunded"})]
)
def test_other_decisions_about_an_unreadable_saga_are_refused(damaged: Shop, decision: Decision) -> None:
    with damaged.runtime() as runtime, raises_message(DecisionRefused, "impossible:", "'b'"):
        runtime.decide("b", decision, by="anna")


def test_readable_saga_cannot_be_written_off(shop: Shop) -> None:
    with shop.runtime() as runtime:
        with raises_message(DecisionRefused, "impossible:", "'b'"):
            runtime.decide("b", ACCEPT, by="anna")
        with raises_message(SagaMisuse, "'c'"):
            runtime.decide("c", ACCEPT, by="anna")
    assert shop.recover() == ["a", "b"]


def test_leased_saga_cannot_be_written_off(shop: Shop) -> None:
    with shop.runtime() as runtime:
        saga = runtime.resume("b")
        shop.spoil(DAMAGES["altered"])
        with (
            shop.runtime() as other,
            raises_message(DecisionRefused, "contradictory:", "'b'", varying=r"\(.*\)|\d+ s"),
        ):
            other.decide("b", ACCEPT, by="anna")
        assert saga.call("sell", {"what": "cup"}, "c2").ok


def test_overview_shows_the_write_off_and_its_author(damaged: Shop) -> None:
    with JournalReader(damaged.path) as reader:
        assert [one.saga for one in unsettled_overviews(reader, 0.0)] == ["a", "b"]
    with damaged.runtime() as runtime:
        runtime.decide("b", ACCEPT, by="anna")
    with JournalReader(damaged.path) as reader:
        assert [one.saga for one in unsettled_overviews(reader, 0.0)] == ["a"]
        seen = overview_of(reader, "b", 0.0, reader.parking_reasons())
    assert seen is not None
    assert_message(seen.state, "accepted")
    [decision] = seen.decisions
    assert_message(decision, "anna", "accept", "too small to chase")


def test_migration_adds_record_counts(shop: Shop) -> None:
    shop.spoil("DROP TRIGGER counted")
    shop.spoil("ALTER TABLE lease DROP COLUMN number")
    shop.spoil("ALTER TABLE lease DROP COLUMN settled")
    shop.spoil("PRAGMA user_version = 2")
    with JournalReader(shop.path) as reader:
        assert [one.state for one in unsettled_overviews(reader, 0.0)] == ["running", "running"]
    with SqliteJournal(shop.path) as journal:
        assert len(journal.read("b")) == 3
    shop.spoil(DAMAGES["no end"])
    with SqliteJournal(shop.path) as journal, raises_message(UnreadableJournal, "3"):
        journal.read("b")


def test_recovered_saga_in_use_is_shared_and_not_recovered_again(
    shop: Shop,
) -> None:
    with shop.runtime() as runtime:
        first = {saga.id: saga for saga in runtime.recover()}
        assert first.keys() == {"a", "b"}
        assert runtime.recover() == []
        asked_for = runtime.resume("b")
        assert first["b"].call("sell", {"what": "cup"}, "c2").ok
        assert asked_for.call("sell", {"what": "cup"}, "c2").ok
    assert shop.sold == ["lamp", "lamp", "cup"]


@pytest.mark.parametrize("saga", ["\ud800", "a\udfff"])
def test_id_with_a_lone_surrogate_is_refused(shop: Shop, saga: str) -> None:
    with shop.runtime() as runtime:
        for ask in (runtime.start, runtime.resume, runtime.saga, runtime.retry):
            with raises_message(SagaMisuse, len(saga)):
                ask(saga)


def test_a_used_id_is_refused_without_the_error_of_the_journal(shop: Shop) -> None:
    with shop.runtime() as runtime, raises_message(SagaMisuse, "'b'") as caught:
        runtime.start("b")
    assert caught.value.__suppress_context__
