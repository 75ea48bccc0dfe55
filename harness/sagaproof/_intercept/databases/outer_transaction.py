"""Model the application's transactions inside one that the test never commits.

A savepoint marks the latest commit. To commit is to move the mark, and to roll back is to return to it. The
savepoints of a library may be older than the mark. Releasing one would remove the mark, and rolling back to
one would undo commits, so such a statement is given a new savepoint of the same name to act on.
"""

from collections.abc import Callable
from typing import Final

from sagaproof._intercept.databases.backend import Statement

_MARK: Final = "sagaproof_commit"


class OuterTransaction:
    """The transaction of a test, on one connection.

    `is_autocommit` says whether, in production, a statement would now be committed at once.
    """

    def __init__(self, run: Callable[[str], object], is_autocommit: Callable[[], bool]) -> None:
        self.is_autocommit = is_autocommit
        self._run = run
        self._is_marked = False
        self._can_release_mark = False
        self._savepoints: list[str] = []
        """The savepoints that are newer than the mark, oldest first."""

    def before(self, parsed: Statement) -> None:
        """Prepare for a statement."""
        if not self._is_marked:
            if self._can_release_mark:
                self._run(f"RELEASE SAVEPOINT {_MARK}")
            self._run(f"SAVEPOINT {_MARK}")
            self._is_marked, self._savepoints = True, []
        name = parsed.savepoint
        if name is None or parsed.verb == "savepoint" or name in self._savepoints:
            return
        if parsed.verb == "rollback":
            self._run(f"ROLLBACK TO SAVEPOINT {_MARK}")
            self._savepoints = []
        self._run(f"SAVEPOINT {name}")
        self._savepoints.append(name)

    def after(self, parsed: Statement) -> None:
        """Note a statement that has succeeded."""
        name = parsed.savepoint
        if name is None:
            return
        if parsed.verb != "savepoint":
            while self._savepoints.pop() != name:
                pass
        if parsed.verb != "release":
            self._savepoints.append(name)

    def commit(self) -> None:
        """Keep the changes so far. The mark moves later, because the last statement may have unread rows."""
        if self._is_marked:
            self._is_marked = False
            self._can_release_mark = not self._savepoints

    def roll_back(self) -> None:
        """Undo the changes since the latest commit."""
        if self._is_marked:
            self._run(f"ROLLBACK TO SAVEPOINT {_MARK}")
            for name in self._savepoints:  # their library still expects them
                self._run(f"SAVEPOINT {name}")
