"""Split a campaign across machines.

Every shard runs all levels but the last, because pruning depends on them. At the last level it runs the plans
whose parent it owns. Each plan is counted by exactly one shard, so the counts add up.
"""

from __future__ import annotations

import hashlib
import re
from typing import Final, NamedTuple

from sagaproof._model.plan import Plan
from sagaproof.errors import UsageError

__all__ = ["Shard"]

_TEXT: Final = re.compile(r"(\d+)/(\d+)")


class Shard(NamedTuple):
    """Shard `number` (from 1) out of `of`."""

    number: int
    of: int

    def __str__(self) -> str:
        return f"{self.number}/{self.of}"

    @classmethod
    def parse(cls, text: str) -> Shard:
        """Parse a string such as `3/10`. Raise `UsageError` if it is malformed."""
        match = _TEXT.fullmatch(text.strip())
        if not match or not 1 <= int(match[1]) <= int(match[2]):
            raise UsageError(
                f"{text!r} is no shard", advice="Write NUMBER/OF, from 1 on: 3/10 is the third of ten."
            )
        return cls(int(match[1]), int(match[2]))

    def owns(self, script: str, parent: Plan) -> bool:
        """Return whether this shard counts the extensions of `parent`. All machines agree on the answer."""
        digest = hashlib.sha256(f"{script}\0{parent}".encode()).digest()
        return int.from_bytes(digest[:8]) % self.of == self.number - 1
