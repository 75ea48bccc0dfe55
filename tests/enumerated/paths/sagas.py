"""Sagas with more than one way to succeed, written once for every service."""

from dataclasses import dataclass
from functools import partial

from tests.enumerated.sagas import InDoubt, Refused

FALLBACK, BATCH, DEPOSIT = "fallback", "batch", "deposit"
PIVOT = "mail"
SCOPES = (0, 1, 2, "before", "between", "after", "outer")
OTHER_OPERATION = {"note": "draft", "debit": "credit"}

CORRECT_STYLES = {
    FALLBACK: {
        "cleans-first": "compensates an attempt, and then begins the next",
        "cleans-last": "compensates the failed attempts when one has succeeded",
        "declared": "ends its second attempt with another operation, which the test declares",
    },
    BATCH: {"reports": "compensates a failed item, logs it, and goes on"},
    DEPOSIT: {"refunds": "voids an authorization, or refunds it once it is captured"},
}
BUGGY_STYLES = {
    FALLBACK: {
        "keeps-attempt": "does not compensate a failed attempt",
        "in-doubt": "falls back although the outcome is unknown",
        "gives-in": "reports success although the last attempt has failed too",
        "oldest-first": "compensates an attempt in the order of its steps",
        "swallows": "ignores a compensation of an attempt that fails",
        "forgets-fallback": "rolls back the first way, but not the second",
        "swallows-fallback": "ignores a compensation of the second way that fails",
    },
    BATCH: {
        "silent": "does not report a failed item",
        "keeps-attempt": "does not compensate a failed item",
        "oldest-first": "compensates an item in the order of its steps",
        "swallows": "ignores a compensation of an item that fails",
        "undoes-others": "also compensates the earlier items",
    },
    DEPOSIT: {
        "never-voids": "does not void an authorization that it could not capture",
        "never-refunds": "does not refund a captured payment",
    },
}


@dataclass(frozen=True)
class Program:
    """`inner` has the steps of an attempt or an item, or those between an authorization and its capture."""

    shape: str
    style: str
    before: tuple
    inner: tuple
    after: tuple
    rounds: int = 2

    def __str__(self):
        steps = "+".join("_".join(part) for part in (self.before, self.inner, self.after))
        return f"{self.shape}-{self.style}-{steps}-{self.rounds}"


class PathSaga:
    """`scope` is `outer`, or the number of an attempt or an item. It also tells their objects apart."""

    def __init__(self, service, program, report):
        self.service, self.program, self.style, self.report = service, program, program.style, report
        self.undos = []
        self.is_past_pivot = False

    def run(self):
        try:
            for step in self.program.before:
                self.step(step, "before", self.undos)
            getattr(self, self.program.shape)()
            for step in self.program.after:
                self.step(step, "after", self.undos)
        except Refused, InDoubt:
            if not self.is_past_pivot:
                self.compensate(reversed(self.undos))
            raise

    def step(self, step, scope, undos):
        if step != PIVOT:
            ref = self.service.make(step, scope)
            undos.append((scope, ref, partial(self.service.unmake, step, scope, ref)))
            return
        try:
            self.service.mail(scope)
        except InDoubt:
            self.is_past_pivot = True
            raise
        self.is_past_pivot = True

    def compensate(self, undos, *, is_silent=False):
        for scope, ref, undo in undos:
            try:
                undo()
            except Refused, InDoubt:
                if not is_silent and not (self.style == "swallows-fallback" and scope == 1):
                    self.report(f"could not clean up {ref}")

    def clean_up(self, undos):
        if self.style != "keeps-attempt":
            ordered = undos if self.style == "oldest-first" else undos[::-1]
            self.compensate(ordered, is_silent=self.style == "swallows")

    def fallback(self):
        failures = (Refused, InDoubt) if self.style == "in-doubt" else Refused
        left = []
        for way in range(self.program.rounds):
            own, steps = [], list(self.program.inner)
            if self.style == "declared" and way:
                steps[-1] = OTHER_OPERATION[steps[-1]]
            try:
                for step in steps:
                    self.step(step, way, own)
            except failures:
                if self.style == "cleans-last":
                    left += own
                else:
                    self.clean_up(own)
                continue
            except InDoubt:
                self.undos += left + own
                raise
            self.clean_up(left)
            self.undos += [] if self.style == "forgets-fallback" and way else own
            return
        self.clean_up(left)
        if self.style != "gives-in":
            raise Refused("no way has worked")

    def batch(self):
        done = []
        for item in range(self.program.rounds):
            own, self.is_past_pivot = [], False
            try:
                for step in self.program.inner:
                    self.step(step, item, own)
            except Refused, InDoubt:
                if not self.is_past_pivot:
                    self.clean_up(done + own if self.style == "undoes-others" else own)
                    done = []
                if self.style != "silent":
                    self.report(f"skipped item {item}")
            else:
                done += own

    def deposit(self):
        payment = self.service.authorize("outer")
        void = ("outer", payment, partial(self.service.void, payment))
        self.undos += [] if self.style == "never-voids" else [void]
        for step in self.program.inner:
            self.step(step, "between", self.undos)
        try:
            self.service.capture(payment)
        except InDoubt:
            self.report(f"{payment} may have been captured")
            raise
        self.undos = [undo for undo in self.undos if undo is not void]
        if self.style != "never-refunds":
            self.undos.append(("outer", payment, partial(self.service.refund, payment)))
