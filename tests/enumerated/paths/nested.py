"""Write programs in which fallbacks, batches, deposits and concurrent steps are nested in each other.

A program is correct by construction, unless one of its `places` is chosen for a bug. It is written out as
source, because the harness recognizes a loop by the lines that make its calls.
"""

import random
import re
import sqlite3
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, contextmanager
from functools import partial
from itertools import product
from string import digits
from textwrap import indent

from tests.enumerated.sagas import InDoubt, Refused
from tests.enumerated.services import plain_errors

KINDS = ("note", "debit")
OTHER_KIND = {"note": "draft", "debit": "credit"}
LOOPS = {"item": ("one", "two"), "way": ("north", "south"), "line": ("left", "right")}
SCHEMA = """
    CREATE TABLE entries (name PRIMARY KEY, status);
    CREATE TABLE budgets (id PRIMARY KEY, balance);
    INSERT INTO budgets VALUES ('shared', 900)"""
ADD = "INSERT INTO entries VALUES (?, 'open')"
STATEMENTS = {
    "deleted": (ADD, "DELETE FROM entries WHERE name = ?"),
    "marked": (ADD, "UPDATE entries SET status = 'failed' WHERE name = ?"),
    "budget": tuple(f"UPDATE budgets SET balance = balance {sign} length(?)" for sign in "-+"),
}


class Run:
    """What a program calls. `undos` is the list of compensations of the saga, attempt or item under way."""

    def __init__(self, service, path, report):
        self.service, self.path, self.report = service, path, report

    def step(self, undos, kind, scope, bug=None):
        ref = self.service.make(kind, scope)
        if bug != "forgets":
            undos.append((ref, partial(self.service.unmake, kind, scope, ref), bug == "swallows"))

    @plain_errors()
    def commit(self, statement, *values):
        with closing(sqlite3.connect(self.path)) as db, db:
            db.execute("PRAGMA synchronous = OFF")
            db.execute(statement, values)

    def row(self, undos, kind, scope, bug=None):
        statement, undo = STATEMENTS[kind]
        self.commit(statement, scope)
        if bug != "forgets":
            undos.append((scope, partial(self.commit, undo, scope), bug == "swallows"))

    def authorize(self, undos, scope):
        payment = self.service.authorize(scope)
        undos.append((payment, partial(self.service.void, payment), False))
        return payment

    def capture(self, undos, payment, bug=None):
        try:
            self.service.capture(payment)
        except InDoubt:
            self.report(f"{payment} may have been captured")
            raise
        undos[:] = [undo for undo in undos if undo[0] != payment]
        if bug != "forgets":
            undos.append((payment, partial(self.service.refund, payment), bug == "swallows"))

    def mail(self, undos, scope):
        try:
            self.service.mail(scope)
        except InDoubt:
            undos.clear()
            raise

    def together(self, *branches):
        with ThreadPoolExecutor(len(branches)) as pool:
            futures = [pool.submit(branch) for branch in branches]
        errors = [future.exception() for future in futures if future.exception()]
        if errors:
            raise max(errors, key=lambda error: isinstance(error, InDoubt))

    @contextmanager
    def saga(self, outer=None):
        undos = []
        try:
            yield undos
        except Refused, InDoubt:
            for ref, undo, is_silent in reversed(undos):
                try:
                    undo()
                except Refused, InDoubt:
                    if not is_silent:
                        self.report(f"could not clean up {ref}")
            raise
        if outer is not None:
            outer += undos


class Writer:
    """Draws one program. `bug` is the number of the place that gets one, and `size` counts its steps."""

    def __init__(self, seed, bug=None):
        self.random, self.bug = random.Random(seed), bug  # it only varies test inputs
        self.places, self.names, self.declared, self.has_deposit = [], 0, {}, False
        self.source = "def program(run):\n" + block(
            self.job() if self.random.random() < 0.5 else self.saga("all")
        )

    @property
    def size(self):
        steps = re.findall(r"run\.(?:step|row|authorize|capture)\(.*", self.source)
        return len(steps) + sum("{line" in step for step in steps) + self.source.count("for way")

    def scopes(self):
        """Return the names of all objects, so that a fake can have an account for each."""
        for text in re.findall(r'f"(\S*)"', self.source):
            variables = re.findall(r"{(\w+)}", text)
            for values in product(*(LOOPS[name.rstrip(digits)] for name in variables)):
                yield text.format(**dict(zip(variables, values, strict=True)))

    def name(self, prefix):
        self.names += 1
        return f"{prefix}{self.names}"

    def place(self, *bugs):
        """Return the bug of the next place, if it has one."""
        self.places.append(self.random.choice(bugs))
        return self.places[-1] if self.bug == len(self.places) - 1 else None

    def job(self):
        item = self.saga("{item}")
        is_silent = '"marked"' not in item and self.place("silent")  # a failed row is a report too
        handler = "pass" if is_silent else 'run.report(f"skipped {item}")'
        body = f"try:\n{block(item)}except (Refused, InDoubt):\n{block(handler)}"
        summary = self.random.choice(["", 'run.mail([], f"summary")'])
        # The jobs of a pool within a pool have no fixed order.
        if self.random.random() < 0.25 and "run.together" not in item:
            items = f"run.together(*(partial(process, item) for item in {LOOPS['item']}))"
            return f"def process(item):\n{block(body)}{items}\n{summary}"
        return f"for item in {LOOPS['item']}:\n{block(body)}{summary}"

    def saga(self, scope):
        parts = [self.part("undos", scope, 2) for _ in range(self.random.randint(1, 3))]
        last = f'run.mail(undos, f"{scope}")'
        if self.random.random() < 0.5:
            last = f'run.step(undos, "note", f"{scope}_last")'
        return "with run.saga() as undos:\n" + block(*parts, last)

    def part(self, undos, scope, depth):
        shapes = [
            self.step,
            self.ways,
            self.second_way,
            self.declared_way,
            self.deposit,
            self.together,
            self.lines,
        ]
        plain = [self.step, self.step, self.row]
        return self.random.choice(plain + shapes if depth else plain)(undos, scope, depth - 1)

    def row(self, undos, scope, _depth):
        kind, bug = self.random.choice(list(STATEMENTS)), self.place("forgets", "swallows")
        return f'run.row({undos}, "{kind}", f"{scope}_{self.name("r")}", {bug!r})'

    def step(self, undos, scope, _depth=0, kind=None):
        kind, bug = kind or self.random.choice(KINDS), self.place("forgets", "swallows")
        return f'run.step({undos}, "{kind}", f"{scope}_{self.name("s")}", {bug!r})'

    def attempt(self, undos, scope, depth):
        own = self.name("attempt")
        parts = [self.part(own, scope, depth) for _ in range(self.random.randint(1, 2))]
        return f"with run.saga({undos}) as {own}:\n" + block(*parts)

    def caught(self, attempt):
        may_be_in_doubt = "run.step" in attempt  # a commit is only refused here
        return "(Refused, InDoubt)" if may_be_in_doubt and self.place("in-doubt") else "Refused"

    def ways(self, undos, scope, depth):
        way = self.name("way")
        attempt = block(self.attempt(undos, f"{scope}_{{{way}}}", depth), "break")
        body = f"try:\n{attempt}except {self.caught(attempt)}:\n    continue"
        otherwise = "pass" if self.place("gives-in") else "raise Refused"
        return f"for {way} in {LOOPS['way']}:\n{block(body)}else:\n{block(otherwise)}"

    def second_way(self, undos, scope, _depth):
        kind = self.random.choice(KINDS)
        first, second = (self.step(undos, scope, kind=kind) for _ in range(2))
        return f"try:\n{block(first)}except {self.caught(first)}:\n{block(second)}"

    def declared_way(self, undos, scope, _depth):
        kinds, own = self.random.sample(KINDS, self.random.randint(1, 2)), self.name("attempt")
        for kind in kinds:
            self.declared.setdefault(kind, set()).add(OTHER_KIND[kinds[-1]])
        first = f"with run.saga({undos}) as {own}:\n" + block(
            *(self.step(own, scope, kind=one) for one in kinds)
        )
        second = self.step(undos, scope, kind=OTHER_KIND[kinds[-1]])
        return f"try:\n{block(first)}except {self.caught(first)}:\n{block(second)}"

    def deposit(self, undos, scope, _depth):
        payment, self.has_deposit = self.name("payment"), True
        lines = [f'{payment} = run.authorize({undos}, f"{scope}_{payment}")']
        lines += [self.step(undos, scope) for _ in range(self.random.randint(0, 1))]
        return "\n".join([*lines, f"run.capture({undos}, {payment}, {self.place('forgets', 'swallows')!r})"])

    def lines(self, undos, scope, _depth):
        line = self.name("line")
        steps = [self.step(undos, f"{scope}_{{{line}}}") for _ in range(self.random.randint(1, 2))]
        return f"for {line} in {LOOPS['line']}:\n{block(*steps)}"

    def together(self, undos, scope, _depth):
        branches = (f"lambda: {self.step(undos, scope)}," for _ in range(2))
        return f"run.together(\n{block(*branches)})"


def block(*parts):
    return "".join(indent(part.rstrip("\n"), "    ") + "\n" for part in parts)
