"""A plain service with faults, and the verdict on an ending from its state. It knows nothing of sagaproof."""

from collections import Counter
from contextlib import suppress
from math import inf
from random import Random

ORIGINAL = "original"

REFUSALS = {"rejected": 5, "throttled": 3}
WRITE_FAULTS = REFUSALS | {
    "request lost": 7,
    "response lost": 12,
    "late": 10,
    "crash before": 4,
    "crash after": 5,
}
OTHER_FAULTS = {
    "request lost": 2,
    "response lost": 3,
    "late": 2,
    "rejected": 1,
    "crash before": 1,
    "crash after": 1,
}
FAULTS = {"call": WRITE_FAULTS, "before": WRITE_FAULTS, "follow-up": {"rejected": 15, "throttled": 15}}
"""In percent of the requests of an operation. Any other operation has `OTHER_FAULTS`."""


class Crash(BaseException):
    """The process that sent the request dies."""


class Rejected(Exception):
    status = 422


class Throttled(Exception):
    status = 429


class Service:
    """Has fields that can be set, and items that can be created. `crash` is what a dying sender raises."""

    def __init__(self, seed, crash=Crash, faults=lambda operation: FAULTS.get(operation, OTHER_FAULTS)):
        self.fields = {}
        self.items = {}
        self.responses = {}
        self.fenced = set()
        self.lasting = set()  # the fields and items that a write without an undo has touched
        self.at_pivot = None  # the fields as they were when the first irreversible effect was requested
        self.log = []
        self._late = []  # each delayed request, and the length of the log at which it arrives
        self._faults = faults
        self._seed = seed
        self._crash = crash
        self._requests = Counter()

    def request(self, tool, operation, work):
        """Do the work, or not. The n-th request of an operation has the same fault on every runtime."""
        self.take_late_requests(until=len(self.log))
        self._requests[tool, operation] += 1
        random = Random(f"{self._seed} {tool} {operation} {self._requests[tool, operation]}")
        faults = self._faults(operation)
        (fault,) = random.choices([*faults, "none"], [*faults.values(), 100 - sum(faults.values())])
        self.log.append(f"{tool}.{operation}: {fault}")
        if fault in REFUSALS:
            raise Rejected if fault == "rejected" else Throttled
        if fault == "late":
            self._late.append(
                (len(self.log) + random.choice([1, 1, 2, 3, 5, 100]), f"{tool}.{operation}", work)
            )
        response = None if fault in {"request lost", "late", "crash before"} else work()
        if fault != "none":
            raise self._crash if fault.startswith("crash") else TimeoutError
        return response

    def take_late_requests(self, until=inf):
        due = [request for request in self._late if request[0] <= until]
        self._late = [request for request in self._late if request[0] > until]
        for _, name, work in due:
            self.log.append(f"{name} arrives")
            with suppress(Rejected):
                work()

    def once(self, key, work, *, honours_key=True):
        if key in self.fenced:
            raise Rejected
        if key not in self.responses or not honours_key:
            self.responses[key] = work()
        return self.responses[key]

    def fence(self, key):
        if key not in self.responses:
            self.fenced.add(key)
        return self.responses.get(key)

    def get(self, field):
        return self.fields.get(field, ORIGINAL)

    def set(self, field, value):
        previous, self.fields[field] = self.get(field), value
        return {"id": field, "change": f"change-{len(self.log)}", "previous": previous}

    def create(self, name):
        number = len(self.items) + 1
        self.items[number] = name
        return {"id": number, "change": f"change-{len(self.log)}"}

    def delete(self, number):
        self.items[number] = None

    def errors_if_compensated(self):
        changed = [field for field in self.fields if self.get(field) != ORIGINAL]
        left = [name for name in (*changed, *self.items.values()) if name and name not in self.lasting]
        return [f"{name} remains" for name in left] + ["past the pivot"] * (self.at_pivot is not None)

    def errors_at_pivot(self, allowed):
        """`allowed` has the values that each field may have, for each call that may have been the pivot."""
        fields = self.at_pivot
        fits = (all(fields.get(name, ORIGINAL) in values[name] for name in values) for values in allowed)
        return [] if fields is None or any(fits) else [f"the pivot went out on {fields}"]

    def errors_if_completed(self, values, counts):
        """`values` are those that each field may have, and `counts` how often each item may exist."""
        existing = Counter(self.items.values())
        fields = [f"{name} is {self.get(name)}" for name in values if self.get(name) not in values[name]]
        return fields + [
            f"{existing[name]} of {name}" for name in counts if existing[name] not in counts[name]
        ]
