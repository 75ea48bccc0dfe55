"""A plain service with faults, and the verdict on an ending from its state. It knows nothing of sagaproof."""

from collections import Counter
from random import Random

ORIGINAL = "original"

WRITE_FAULTS = {"request lost": 14, "response lost": 16, "rejected": 5, "crash before": 4, "crash after": 5}
OTHER_FAULTS = {"request lost": 3, "response lost": 3, "rejected": 1, "crash before": 1, "crash after": 1}
"""In percent of the requests."""


class Crash(BaseException):
    """The process that sent the request dies."""


class Rejected(Exception):
    status = 422


class Service:
    """Has fields that can be set, and items that can be created. `crash` is what a dying sender raises."""

    def __init__(self, seed, crash=Crash):
        self.fields = {}
        self.items = {}
        self.responses = {}
        self.fenced = set()
        self.lasting = set()  # the fields and items that a write without an undo has touched
        self.has_irreversible_effect = False
        self.log = []
        self._seed = seed
        self._crash = crash
        self._requests = Counter()

    def request(self, tool, operation, work):
        """Do the work, or not. The n-th request of an operation has the same fault on every runtime."""
        self._requests[tool, operation] += 1
        random = Random(f"{self._seed} {tool} {operation} {self._requests[tool, operation]}")
        faults = WRITE_FAULTS if operation in {"call", "before"} else OTHER_FAULTS
        (fault,) = random.choices([*faults, "none"], [*faults.values(), 100 - sum(faults.values())])
        self.log.append(f"{tool}.{operation}: {fault}")
        if fault == "rejected":
            raise Rejected
        response = None if fault in {"request lost", "crash before"} else work()
        if fault != "none":
            raise self._crash if fault.startswith("crash") else TimeoutError
        return response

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
        return {"id": field, "previous": previous}

    def create(self, name):
        number = len(self.items) + 1
        self.items[number] = name
        return {"id": number}

    def delete(self, number):
        self.items[number] = None

    def errors_if_compensated(self):
        changed = [field for field in self.fields if self.get(field) != ORIGINAL]
        left = [name for name in (*changed, *self.items.values()) if name and name not in self.lasting]
        return [f"{name} remains" for name in left] + ["past the pivot"] * self.has_irreversible_effect

    def errors_if_completed(self, values, counts):
        """`values` are those that each field may have, and `counts` how often each item may exist."""
        existing = Counter(self.items.values())
        fields = [f"{name} is {self.get(name)}" for name in values if self.get(name) not in values[name]]
        return fields + [
            f"{existing[name]} of {name}" for name in counts if existing[name] not in counts[name]
        ]
