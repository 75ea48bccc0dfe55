"""An accepted problem hides no further step that stays, is repeated or is missing in the same run."""

import sqlite3
from contextlib import closing, suppress
from dataclasses import replace
from datetime import date

import pytest
from hypothesis import settings

from sagaproof import AgentMachine, ToolError, database, explore, observed, write
from sagaproof._api.campaigns import _kept_subject, run_campaign
from sagaproof._api.machine_results import RESULTS
from sagaproof._api.machine_settings import Invocation, invoked
from sagaproof._api.options import Options
from sagaproof._problems.identity import Accepted
from sagaproof._report.baseline import Known, apply_baseline, unlisted_in
from sagaproof._report.baseline_file import read_known, write_known
from sagaproof._report.build.scenario import build
from sagaproof._report.diff import difference
from sagaproof._report.problems import new_problems
from sagaproof._search.expected_findings import Outcome


class Shop:
    def note(self):
        return "note_1"

    def book(self):
        return "booking_1"

    def pack(self):
        return "parcel_1"

    def erase(self, note): ...

    def cancel(self, booking): ...

    def unpack(self, parcel): ...


SHOP = observed(
    Shop, writes=[write("note", undo="erase"), write("book", undo="cancel"), write("pack", undo="unpack")]
)


def report(saga, *, has_baseline=False, systems=(), **options):
    @explore(saga=saga, systems=[SHOP, *systems], **({"families": ["rejection"]} | options))
    def test():
        saga(Shop())

    with _kept_subject(test, {}, Options()) as (subject, how, world):
        return build([Outcome(run_campaign(subject, replace(how, has_baseline=has_baseline), world=world))])


def lacking(found, known):
    (scenario,) = apply_baseline(found, known, date.min).scenarios
    listed = [unlisted_in(problem, scenario, known) for problem in new_problems(scenario)]
    assert bool(listed) == bool(scenario.exit_code)
    return {f"{id_} {at}" for some in listed for id_, operations in some.items() for at in operations}


def written(found, tmp_path):
    write_known(tmp_path / "known.toml", found, [], date.max)
    return read_known(tmp_path / "known.toml")


def rolling_back(erase, *, cancels):
    def saga(shop):
        note = shop.note()
        try:
            booking = shop.book()
        except Exception:
            erase(shop, note)
            raise
        try:
            shop.pack()
        except Exception:
            try:
                if cancels:
                    shop.cancel(booking)
            finally:
                erase(shop, note)
            raise

    return saga


def forgetting(_shop, _note): ...


def erasing_another(shop, _note):
    shop.erase("note_99")


def stopping(*, takes_note):
    def saga(shop):
        done = [(shop.erase, shop.note())] if takes_note else []
        try:
            done.append((shop.unpack, shop.pack()))
            done.append((shop.cancel, shop.book()))
            shop.book()
        except Exception:
            for undo, step in reversed(done):
                undo(step)
            raise

    return saga


def ignoring(*, packs_anyway):
    def saga(shop):
        with suppress(Exception):
            shop.note()
            if not packs_anyway:
                shop.pack()
        if packs_anyway:
            with suppress(Exception):
                shop.pack()

    return saga


def retrying(*, books_again):
    def saga(shop):
        shop.book()
        try:
            shop.note()
        except TimeoutError:
            shop.note()
            if books_again:
                shop.book()

    return saga


REGRESSIONS = {
    "behind a step that stays": (
        rolling_back(forgetting, cancels=True),
        rolling_back(forgetting, cancels=False),
        {},
        "missing-compensation shop.book",
    ),
    "behind an undo with a wrong id": (
        rolling_back(erasing_another, cancels=True),
        rolling_back(erasing_another, cancels=False),
        {},
        "missing-compensation shop.book",
    ),
    "behind a rollback that stops": (
        stopping(takes_note=False),
        stopping(takes_note=True),
        {},
        "rollback-stops shop.note",
    ),
    "behind a duplicate": (
        retrying(books_again=False),
        retrying(books_again=True),
        {"families": ["lost answer"], "faults": 1},
        "duplicate-write shop.book",
    ),
}


@pytest.mark.parametrize(("before", "after", "options", "new"), REGRESSIONS.values(), ids=REGRESSIONS)
def test_a_written_baseline_passes_until_a_further_step_is_harmed(tmp_path, before, after, options, new):
    known = written(report(before, has_baseline=True, **options), tmp_path)
    assert lacking(report(before, has_baseline=True, **options), known) == set()
    assert new in lacking(report(after, has_baseline=True, **options), known)


@pytest.mark.parametrize(("before", "after", "options", "new"), REGRESSIONS.values(), ids=REGRESSIONS)
def test_a_comparison_names_the_further_step(before, after, options, new):
    old = report(before, **options)
    assert difference(old, old).exit_code == 0
    diff = difference(old, report(after, **options))
    assert diff.exit_code == 1
    assert new.split()[1] in {at for problem in diff.new_problems for at in problem.operations}


def test_an_ignored_failure_hides_no_further_step_that_is_skipped():
    known = [Known("", "known", date.max, problem="ignored-failure", operations=("shop.note",))]
    options = {"exclude": {"shop.pack=*": "never fails"}, "has_baseline": True}
    assert lacking(report(ignoring(packs_anyway=True), **options), known) == set()
    assert lacking(report(ignoring(packs_anyway=False), **options), known) == {"ignored-failure shop.pack"}


@pytest.mark.parametrize(("cancels", "new"), [(True, []), (False, ["missing-compensation"])])
def test_accept_hides_no_step_that_stays_for_another_reason(cancels, new):
    found = report(
        rolling_back(erasing_another, cancels=cancels), accept={"ineffective-compensation": "known"}
    )
    assert [problem.id for problem in new_problems(found.scenarios[0])] == new


def test_a_smaller_plan_hides_no_step_that_stays_only_after_a_second_fault():
    def saga(shop):
        shop.note()
        try:
            shop.pack()
        except ToolError:
            shop.book()
            shop.pack()

    known = [Known("", "known", date.max, problem="missing-compensation", operations=("shop.note",))]
    assert "missing-compensation shop.book" in lacking(report(saga, has_baseline=True), known)


def test_an_accepted_step_does_not_come_back_under_another_id_after_a_second_fault():
    def saga(shop):
        shop.note()
        booking = shop.book()
        try:
            shop.pack()
        except ToolError:
            shop.cancel(booking)
            raise

    known = [Known("", "known", date.max, problem="missing-compensation", operations=("shop.note",))]
    assert lacking(report(saga, has_baseline=True), known) == set()


def test_each_item_of_a_loop_counts():
    def saga(shop):
        failed = []
        for step in (shop.note, shop.book):
            try:
                step()
                shop.pack()
            except ToolError as error:
                failed.append(error)
        if failed:
            raise failed[0]

    known = [Known("", "known", date.max, problem="missing-compensation", operations=("shop.note",))]
    assert "missing-compensation shop.book" in lacking(report(saga, has_baseline=True), known)


@pytest.mark.parametrize(("deletes", "new"), [(True, False), (False, True)])
def test_rows_that_stay_hide_none_in_another_table(tmp_path, deletes, new):
    path = tmp_path / "shop.db"
    with closing(sqlite3.connect(path)) as connection:
        connection.executescript("create table notes (id primary key); create table orders (id primary key)")

    def commit(statement):
        with closing(sqlite3.connect(path)) as connection, connection:
            connection.execute(statement)

    def saga(shop):
        commit("insert into notes values (1)")
        commit("insert into orders values (1)")
        try:
            shop.pack()
        except Exception:
            if deletes:
                commit("delete from orders")
            raise

    known = [Known("", "known", date.max, problem="rows-left-behind", operations=("db.commit",))]
    found = report(saga, has_baseline=True, systems=[database(f"sqlite:///{path}")])
    assert ("rows-left-behind db.orders" in lacking(found, known)) == new


def machine_report(known, *, reverses):
    """Return whether a machine fails with a baseline, and its report. Its rollback forgets a draft."""

    class Desk:
        def __init__(self, world):
            self.direct, self.credits = world.direct, []

        def call(self, _tool, _args, _call_id):
            self.direct.mail.create_draft(to="kim@acme.test", subject="Sorry", body="")
            self.credits.append(self.direct.billing.issue_credit(customer="cus_7", amount=500)["id"])

        def give_up(self):
            while reverses and self.credits:
                self.direct.billing.reverse_credit(credit_id=self.credits.pop())
            return "compensated"

        def finish(self):
            return "completed"

    class Machine(AgentMachine):
        agent = Desk
        tools = {"credit": {}}  # noqa: RUF012
        options = {"level": "basic", "faults": 1, "families": ["rejection"]}  # noqa: RUF012

        @staticmethod
        def set_up(world):
            world.billing.add_customer("cus_7")

    accepted, fails = tuple(Accepted(one.problem, one.operations) for one in known), False
    with invoked(Invocation(Options(), accepted, has_baseline=True)):
        try:
            Machine.run(settings(max_examples=3, database=None, stateful_step_count=3, derandomize=True))
        except AssertionError, ExceptionGroup:
            fails = True
    return fails, build([Outcome(RESULTS.pop().campaign("machine"))])


def test_a_machine_fails_on_a_further_step_and_so_does_its_comparison(tmp_path):
    known = written(machine_report([], reverses=True)[1], tmp_path)
    fails, before = machine_report(known, reverses=True)
    assert (fails, lacking(before, known)) == (False, set())
    fails, after = machine_report(known, reverses=False)
    assert (fails, lacking(after, known)) == (True, {"missing-compensation billing.issue_credit"})
    assert [one.operations for one in difference(before, after).new_problems] == [("billing.issue_credit",)]
