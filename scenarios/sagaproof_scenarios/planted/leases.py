"""Two processes on one saga: the first pauses, the second takes over, and the first wakes up."""

from sagaproof_scenarios.planted.plant import control, plant
from sagaproof_scenarios.planted.reference import Entry, Reference
from sagaproof_scenarios.planted.retries import Response, Result
from sagaproof_scenarios.planted.steps import FULL


class Superseded(Exception):
    """Another process has taken over, so the state of this one is stale."""


class ChecksEpoch(Reference):
    """Correct: journals an epoch for each owner, and checks it before each call and write."""

    epoch = 0

    def run(self) -> str:
        """Acquire the saga if necessary, and run it."""
        if not self.epoch:
            self.acquire()
        return super().run()

    def recover(self) -> str:
        """Acquire the saga, and resume it."""
        self.acquire()
        return super().recover()

    def acquire(self) -> None:
        """Become the owner by journalling the next epoch."""
        self.epoch = 1 + self.latest_epoch()
        self.write = self.world.durable(self.append_if_owner, name="journal.append")
        self.write({"epoch": self.epoch})

    def latest_epoch(self) -> int:
        """Return the epoch of the current owner."""
        return max((record.get("epoch", 0) for record in self.journal), default=0)

    def append_if_owner(self, record: dict[str, object]) -> None:
        """Append a record, unless another process has taken over."""
        self.require_epoch(record.get("epoch", 0))  # type: ignore[arg-type]
        self.journal.append(record)

    def require_epoch(self, acquiring: int = 0) -> None:
        """Raise `Superseded` if the journal has a newer epoch, or already has the one being acquired."""
        if self.latest_epoch() >= (acquiring or self.epoch + 1):
            raise Superseded

    def call(self, entry: Entry) -> Response:
        """Check the epoch, and make the call."""
        self.require_epoch()
        return super().call(entry)

    def undo_call(self, entry: Entry) -> Result:
        """Check the epoch, and send the undo."""
        self.require_epoch()
        return super().undo_call(entry)

    def send_case(self, case: dict[str, object]) -> bool:
        """Check the epoch, and escalate."""
        self.require_epoch()
        return super().send_case(case)


class ChecksEpochOnce(ChecksEpoch):
    """Assumes that it owns the saga for as long as it runs."""

    def require_epoch(self, acquiring: int = 0) -> None:
        """Check the epoch only when acquiring the saga."""
        if acquiring:
            super().require_epoch(acquiring)


PLANTED = (
    plant("two-runners", "recovery", "A paused process resumes a saga that another process has finished.",
          ChecksEpochOnce, FULL, expect=("one-runner",), faults=2, recovers=True,
          families=("pause", "rejection")),
)  # fmt: skip

CONTROLS = (
    control("REF-epoch", "Checks before each call and each write that it still owns the saga.", ChecksEpoch,
            FULL, families=("pause", "crash", "rejection")),
)  # fmt: skip
