"""The saga under test: a list of steps and a style of rollback, written once for every service."""

from functools import partial

INITIAL_STATUS = "open"
STATUSES = ("open", "pending", "solved")
CREATIONS = ("note", "draft")
PIVOT = "mail"
# Each is a method, an account and an amount. `debit credit` is a transfer.
COUNTERS = {
    "debit": ("debit", "acc_1", 300),
    "fee": ("debit", "acc_1", 120),
    "credit": ("credit", "acc_2", 300),
}
OPPOSITE = {"debit": "credit", "credit": "debit"}
BYSTANDER = "acc_3"
ACCOUNTS = ("acc_1", "acc_2", BYSTANDER)
# Another writer changes the ticket's assignee, or its status, as in `other:solved`.
ASSIGNED, OTHER = "assigned", "other:"

CORRECT_STYLES = {
    "after": "records each undo after its step",
    "before": "records the old status before it sends an update",
    "once": "restores the original status once, at the place of the first update",
    "once-early": "restores the original status once, at the place of the last update",
    "compares": "restores a status only if it is still the one that the saga wrote",
    "parts": "gives an amount back in two parts",
    "negated": "gives an amount back by repeating the call with the negated amount",
    "reason": "passes a reason and a timeout to its undos",
    "stopping": "sets the status to stopping before the rollback",
    "failed": "sets the status to failed instead of restoring it",
    "review": "sets the status to review if it fails after the pivot",
}
BUGGY_STYLES = {
    "oldest-first": "undoes the steps in their own order",
    "none": "undoes nothing",
    "forgets-first": "has no undo for the first step",
    "forgets-second": "has no undo for the second step",
    "swallows": "ignores an undo that fails",
    "late-read": "takes the status after an update for the old one",
    "wrong-value": "restores a status that the ticket never had",
    "too-little": "gives back a part of an amount",
    "other-account": "gives an amount back to another account",
    "twice": "gives an amount back twice",
    "refused-too": "gives an amount back although its step was refused",
    "past-pivot": "rolls back after a confirmed pivot",
    "past-doubt": "rolls back after a pivot whose response was lost",
}
STYLES = CORRECT_STYLES | BUGGY_STYLES
RECORD_STATUS_FIRST = ("before", "once", "compares", "stopping", "failed")


class Refused(Exception):
    """The call was not applied."""

    outcome = "failed"


class InDoubt(Exception):
    """The call may have been applied."""


def is_foreign(step):
    return step == ASSIGNED or step.startswith(OTHER)


def has_other_status(steps):
    return any(step.startswith(OTHER) for step in steps)


class Saga:
    """A dispatcher whose tools are the steps. `report` tells a person."""

    def __init__(self, service, style, report):
        self.service, self.style, self.report = service, style, report
        self.undos, self.amounts_sent = [], []
        self.steps_begun = 0
        self.original_status = None
        self.pivot = None
        self.has_reported = False

    def run(self, steps):
        """The same saga as a plain function."""
        try:
            for step in steps:
                self.call(step)
        except Refused, InDoubt:
            self.give_up()
            raise

    def call(self, tool, args=None, call_id=None):  # noqa: ARG002
        if is_foreign(tool):
            self.service.write_as_another(tool)
            return "done"
        self.steps_begun += 1
        try:
            if tool in STATUSES:
                self.update(tool)
            elif tool in CREATIONS:
                self.create(tool)
            elif tool in COUNTERS:
                self.count(*COUNTERS[tool])
            else:
                self.send()
        except InDoubt:
            self.escalate(f"step {self.steps_begun} may have been applied")
            raise
        return "done"

    def finish(self):
        return "completed"

    def give_up(self):
        if self.pivot is None or (self.style, self.pivot) in {
            ("past-pivot", "sent"),
            ("past-doubt", "doubt"),
        }:
            self.roll_back()
        elif self.style == "review":
            self.attempt("the ticket", partial(self.service.set_status, "review"))
        if self.pivot:
            self.escalate("the saga failed after its mail")
        return "escalated" if self.has_reported else "compensated"

    # The steps

    def create(self, kind):
        ref = self.service.create(kind, f"Step {self.steps_begun}")
        self.record(ref, partial(self.service.delete, kind, ref, **self.extras()))

    def update(self, status):
        old = self.service.get_status()
        if self.style in RECORD_STATUS_FIRST:
            self.record_status(old, status)
        self.service.set_status(status)
        if self.style not in RECORD_STATUS_FIRST:
            self.record_status(old, status)

    def count(self, method, account, amount):
        if self.style == "refused-too":
            self.record_amount(method, account, amount, None)
        # Two equal requests would be a duplicate write.
        extras = {"reference": "second"} if (method, account, amount) in self.amounts_sent else {}
        self.amounts_sent.append((method, account, amount))
        receipt = self.service.move(method, account, amount, **extras)
        if self.style != "refused-too":
            self.record_amount(method, account, amount, receipt)

    def send(self):
        try:
            self.service.send()
        except InDoubt:
            self.pivot = "doubt"
            raise
        self.pivot = "sent"

    # Their undos

    def extras(self):
        return {"reason": "rollback", "timeout": 5} if self.style == "reason" else {}

    def record(self, name, undo):
        if self.steps_begun != {"forgets-first": 1, "forgets-second": 2}.get(self.style):
            self.undos.append((name, undo))

    def record_status(self, old, new):
        is_first = self.original_status is None
        self.original_status = self.original_status or old
        if self.style == "failed" or (self.style == "once" and not is_first):
            return
        if self.style == "once-early":
            self.undos = [(name, undo) for name, undo in self.undos if name != "the ticket"]
            old = self.original_status
        if self.style == "compares":
            self.record("the ticket", partial(self.restore_if_unchanged, old, new))
        else:
            value = {"late-read": new, "wrong-value": "archived"}.get(self.style, old)
            self.record("the ticket", partial(self.service.set_status, value))

    def restore_if_unchanged(self, old, new):
        if self.service.get_status() == new:
            self.service.set_status(old)

    def record_amount(self, method, account, amount, receipt):
        amounts = {
            "parts": [amount - 50, 50],
            "negated": [-amount],
            "too-little": [amount - 50],
            "twice": [amount, amount],
        }.get(self.style, [amount])
        method = method if self.style == "negated" else OPPOSITE[method]
        account = BYSTANDER if self.style == "other-account" else account
        for part in amounts:
            self.record(account, partial(self.service.move, method, account, part, receipt, **self.extras()))

    def roll_back(self):
        if self.style == "none":
            return
        if self.style == "stopping" and self.original_status:
            self.attempt("the ticket", partial(self.service.set_status, "stopping"))
        for name, undo in self.undos if self.style == "oldest-first" else reversed(self.undos):
            self.attempt(name, undo)
        if self.style == "failed" and self.original_status:
            self.attempt("the ticket", partial(self.service.set_status, "failed"))

    def attempt(self, name, undo):
        try:
            undo()
        except Refused, InDoubt:
            if self.style != "swallows":
                self.escalate(f"could not clean up {name}")

    def escalate(self, text):
        self.has_reported = True
        self.report(text)
