"""Bugs in which code is rerun, or a mail disagrees with a local transaction."""

import time
from collections.abc import Callable
from typing import Any

from sagaproof import World
from sagaproof_scenarios.planted.plant import plant
from sagaproof_scenarios.planted.reference import Entry, Reference, Step
from sagaproof_scenarios.planted.retries import FAILURES, Response
from sagaproof_scenarios.planted.steps import BOOKING, FULL, MAIL


class RerunsFromStart(Reference):
    """Resumes an interrupted run by executing it again from the first line."""

    def key_for(self, _step: Step) -> str | None:
        """Use no key."""
        return None

    def recover(self) -> str:
        """Run all steps again, unless the saga has completed."""
        self.load()
        self.entries.clear()
        return self.status if self.status == "completed" else self.run()


def local_commit(world: World) -> Callable[..., Any]:
    """Return a simulated commit, wrapped as a tool so that faults can be injected into it."""

    def commit(row: str) -> str:
        return row

    return world.tool(commit, effect="convergent", name="commit")


class MailInTransaction(Reference):
    """Sends the mail inside a transaction that is retried if its commit fails."""

    tries = 3

    def run(self) -> str:
        """Mail and commit."""
        commit = local_commit(self.world)
        for number in range(self.tries):
            if not self.do(MAIL._replace(name=f"mail-of-transaction-{number}")):
                return self.abort()
            try:
                commit("order 4921 is mailed")
            except FAILURES as error:
                self.cause = str(error)
                time.sleep(60.0)
            else:
                return "completed"
        raise RuntimeError(f"rolled back: {self.cause}")


class MailRolledBack(MailInTransaction):
    """Does not retry the transaction, so that a rollback leaves no record of the mail."""

    tries = 1


class MarkedFirst(Reference):
    """Marks the mail as sent before sending it, so that a retry skips it."""

    def call(self, entry: Entry) -> Response:
        """Skip a mail that is marked as sent."""
        if entry.step.pivot and entry.response:
            return entry.response
        entry.response = {"id": "marked"} if entry.step.pivot else {}
        return super().call(entry)


PLANTED = (
    plant("M09", "rerun", "A resumed run repeats its effects from the first line.", RerunsFromStart,
          (BOOKING, MAIL), expect=("applied-once",), recovers=True),
    plant("M11", "dual-write", "A mail is sent inside a transaction that is retried after a conflict.",
          MailInTransaction, (MAIL,), expect=("applied-once",)),
    plant("M11b", "dual-write", "A mail is sent inside a transaction that is rolled back.", MailRolledBack,
          (MAIL,), expect=("no-silent-residue", "no-unwind-past-pivot", "truthful-claim")),
    plant("M12", "dual-write", "A mail is marked as sent before it is sent.", MarkedFirst, FULL,
          expect=("completed-is-complete", "truthful-claim")),
)  # fmt: skip
