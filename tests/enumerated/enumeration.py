"""Every short saga, and the parts of that list which fit into the soak and into CI."""

from collections import defaultdict
from dataclasses import dataclass
from functools import cache
from itertools import product, zip_longest
from zlib import crc32

from tests.enumerated.compare import FORMS, Case
from tests.enumerated.oracle import verdict_of
from tests.enumerated.sagas import (
    ASSIGNED,
    BUGGY_STYLES,
    COUNTERS,
    INITIAL_STATUS,
    OTHER,
    PIVOT,
    STATUSES,
    STYLES,
    has_other_status,
    is_foreign,
)
from tests.enumerated.services import SERVICES
from tests.enumerated.simulation import Traits

WORDS = ("note", *STATUSES, *COUNTERS, PIVOT)
LONGEST = 4
LAST_STEP = "draft"
EVERY_WORD = (*WORDS, LAST_STEP, ASSIGNED, *(OTHER + status for status in STATUSES))
WITH_OTHER_STATUS = ("after", "before", "compares")

# How many programs of each style the soak draws.
SHARE = 5
SHARES = {"after": 14, "before": 12, "oldest-first": 16}
SHARES_WITH_ASSIGNMENT = {"after": 3, "oldest-first": 3}
SHARE_WITH_OTHER_STATUS = 12

SAMPLE = (
    ("debit credit draft", "after", "function"),
    ("pending open", "after", "gives-up"),
    ("open other:solved", "after", "gives-up"),
    ("open pending", "before", "gives-up"),
    ("open note pending", "once", "gives-up"),
    ("pending note solved", "once-early", "gives-up"),
    ("pending note pending", "once-early", "gives-up"),
    ("pending other:solved draft", "compares", "agent"),
    ("pending", "compares", "gives-up"),
    ("debit", "parts", "gives-up"),
    ("debit draft", "negated", "function"),
    ("debit mail", "reason", "agent"),
    ("pending note", "stopping", "gives-up"),
    ("pending draft", "failed", "function"),
    ("pending mail", "review", "function"),
    ("pending assigned note", "oldest-first", "gives-up"),
    ("note draft", "none", "agent"),
    ("debit note draft", "forgets-first", "function"),
    ("note pending", "forgets-second", "gives-up"),
    ("pending draft", "swallows", "function"),
    ("pending draft", "late-read", "agent"),
    ("pending draft", "wrong-value", "function"),
    ("debit draft", "too-little", "function"),
    ("debit draft", "other-account", "agent"),
    ("debit draft", "twice", "function"),
    ("debit draft", "refused-too", "function"),
    ("debit mail draft", "past-pivot", "function"),
    ("note mail", "past-doubt", "function"),
)
KNOWN_TO_BE_HARD = (
    ("pending solved open draft", "after", "function"),
    ("pending open open draft", "after", "function"),
    ("pending open solved draft", "before", "function"),
    ("pending solved pending draft", "before", "agent"),
    ("pending open draft", "oldest-first", "function"),
    ("open note pending open", "after", "gives-up"),
    ("debit pending debit draft", "refused-too", "agent"),
    ("open debit", "stopping", "gives-up"),
    ("debit note debit draft", "twice", "agent"),
    ("debit pending note open draft", "forgets-second", "function"),
    ("debit credit draft", "none", "function"),
    ("debit credit", "oldest-first", "gives-up"),
    ("debit debit draft", "after", "function"),
    ("debit debit draft", "parts", "function"),
    ("debit debit draft", "negated", "agent"),
    ("debit fee draft", "too-little", "function"),
    ("debit fee credit", "other-account", "gives-up"),
    ("debit pending debit draft", "refused-too", "agent"),
    ("debit mail", "past-doubt", "function"),
    ("pending note pending other:open", "after", "gives-up"),
    ("pending note other:open solved open", "after", "gives-up"),
    ("open other:pending other:open solved solved", "after", "gives-up"),
    ("open note other:solved pending", "after", "gives-up"),
    ("note open other:solved pending draft", "after", "agent"),
    ("pending solved solved", "compares", "gives-up"),
    ("pending open draft", "compares", "function"),
    ("pending pending draft", "oldest-first", "function"),
)


@dataclass(frozen=True)
class Program:
    """A saga in one style and form. Its cases must all get the same first problem."""

    steps: tuple
    style: str
    form: str

    def cases(self):
        """One for each service on which it can be written, and each of those without the assignment."""
        cases = [Case(self.steps, self.style, self.form, service) for service in SERVICES]
        cases = [case for case in cases if SERVICES[case.service].supports(case)]
        twins = [case.without_assignment() for case in cases] if ASSIGNED in self.steps else []
        return cases + twins

    @property
    def is_buggy(self):
        return verdict_of(self.steps, self.style, self.form == "gives-up", Traits()).is_buggy

    def __str__(self):
        return f"{'_'.join(self.steps)}-{self.style}-{self.form}"


def is_saga(steps):
    return bool(steps) and set(steps) <= set(EVERY_WORD)


def is_canonical(steps):
    """Leave out sagas that only rename the steps of another, or that repeat a step to no purpose."""
    follows = {"solved": "pending", "fee": "debit", "credit": "debit"}
    return (
        all(follows[step] in steps[:index] for index, step in enumerate(steps) if step in follows)
        and all(steps.count(step) <= 1 for step in (PIVOT, "fee", "credit"))
        and all(steps.count(step) <= 2 for step in ("note", "debit"))
        and steps != (PIVOT,)
    )


def with_another_writer(steps):
    """Put a write to the assignee after each step, and one to the status wherever it changes it."""
    status = INITIAL_STATUS
    for index, step in enumerate(steps, 1):
        status = step if step in STATUSES else status
        for foreign in (ASSIGNED, *(OTHER + other for other in STATUSES if other != status)):
            yield (*steps[:index], foreign, *steps[index:])


def bodies():
    for length in range(1, LONGEST + 1):
        for steps in filter(is_canonical, product(WORDS, repeat=length)):
            yield steps
            if length < LONGEST and PIVOT not in steps and set(STATUSES) & set(steps):
                yield from with_another_writer(steps)


def has_bearing(style, steps):
    """Whether the style does anything with these steps that `after` does not."""
    own = [step for step in steps if not is_foreign(step)]
    updates = sum(step in STATUSES for step in own)
    if has_other_status(steps):
        return style in WITH_OTHER_STATUS
    before_pivot = own[: own.index(PIVOT)] if PIVOT in own else []
    needs = {
        ("before", "compares", "stopping", "failed", "late-read", "wrong-value"): updates >= 1,
        ("once", "once-early"): updates >= 2,
        ("parts", "negated", "too-little", "other-account", "twice", "refused-too"): "debit" in own,
        ("reason",): "debit" in own or "note" in own,
        ("review",): any(step in STATUSES for step in before_pivot),
        ("past-pivot", "past-doubt"): PIVOT in own,
        ("oldest-first", "forgets-second"): len(own) >= 2,
    }
    return all(is_met for styles, is_met in needs.items() if style in styles)


def endings(body, form):
    """Something must be able to fail at the end: the model, the pivot, or a last step."""
    if form == "gives-up" or body[-1] == PIVOT:
        yield body
    if form != "gives-up":
        yield (*body, LAST_STEP)


@cache
def every_program():
    return [
        Program(steps, style, form)
        for body in bodies()
        for style in STYLES
        if has_bearing(style, body)
        for form in FORMS
        if form != "function" or not has_other_status(body)  # only a script can have that writer
        for steps in endings(body, form)
    ]


def pinned(entries):
    return [Program(tuple(steps.split()), style, form) for steps, style, form in entries]


def sample():
    return pinned(SAMPLE)


@cache
def soak(scale=1):
    """A fixed draw from every program, with `scale` times the usual number of each style."""
    pools = defaultdict(list)
    for program in every_program():
        pools[program.style, ASSIGNED in program.steps, has_other_status(program.steps)].append(program)
    chosen = []
    for pool in pools.values():
        chosen += drawn(pool, pool[0].style, share_of(pool[0]) * scale)
    return list(dict.fromkeys([*sample(), *pinned(KNOWN_TO_BE_HARD), *chosen]))


def share_of(program):
    if has_other_status(program.steps):
        return SHARE_WITH_OTHER_STATUS
    if ASSIGNED in program.steps:
        return SHARES_WITH_ASSIGNMENT.get(program.style, 1)
    return SHARES.get(program.style, SHARE)


def drawn(pool, style, count):
    """Of a buggy style, draw three programs with the bug for each one in which it is harmless."""
    if style not in BUGGY_STYLES:
        return shuffled(pool)[:count]
    buggy, harmless = [], []
    for program in shuffled(pool):
        (buggy if program.is_buggy else harmless).append(program)
        if len(buggy) >= count:
            break
    harmless = harmless[: count // 4]
    return buggy[: count - len(harmless)] + harmless


def shuffled(programs):
    """A fixed order in which the lengths take turns, although most programs are long."""
    by_length = defaultdict(list)
    for program in sorted(programs, key=lambda program: crc32(str(program).encode())):
        by_length[sum(step != LAST_STEP for step in program.steps)].append(program)
    turns = zip_longest(*(by_length[length] for length in sorted(by_length)))
    return [program for turn in turns for program in turn if program]
