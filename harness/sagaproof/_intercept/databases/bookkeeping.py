"""Tell the databases of tools and workflow engines from those of the application."""

import sys
from typing import Final

from sagaproof._sandbox.call_sites import frames_of, is_of_user

_MODULES: Final = (
    *("sagaproof.saga.", "sagaproof._drivers.engines", "sagaproof._intercept.builtin_stores"),
    *("coverage.", "testmon.", "dbos.", "langgraph.checkpoint"),
)


def is_bookkeeping() -> bool:
    """Whether the statement that is being executed comes from such a library, not from the user's code."""
    for frame in frames_of(sys._getframe(1)):  # noqa: SLF001  # documented
        if str(frame.f_globals.get("__name__")).startswith(_MODULES):
            return True
        if is_of_user(frame):
            break
    return False
