"""Detect sources of randomness that cannot be seeded, during one run.

An unseeded `Random()` and the generators of numpy read the system's entropy in C. Only a profile function
sees calls to numpy. It makes a run several times slower, so it is set only once `numpy.random` is loaded.
"""

import random
import sys
from collections.abc import Callable
from contextlib import ExitStack
from threading import get_ident
from types import FrameType, ModuleType
from typing import Any, Final, Self

from sagaproof._sandbox.call_sites import is_of_user, place
from sagaproof._sandbox.patching import ImportWatcher, Patches

_LIBRARY: Final = "numpy.random"


class NondeterminismDetector:
    """Watches the user's code in this thread while it is entered, unless another profiler is active.

    Calls that libraries make for their own purposes are ignored.
    """

    def __init__(self) -> None:
        self._found: dict[str, None] = {}
        self._thread = 0
        self._stack = ExitStack()

    def __enter__(self) -> Self:
        if sys.getprofile() is None:
            self._thread = get_ident()
            patches = Patches()
            self._stack.callback(patches.restore)
            patches.wrap(random.Random, "__init__", self._create)
            self._stack.enter_context(ImportWatcher([_LIBRARY], self._watch_library))
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def notes(self) -> list[str]:
        """Return a note for each site that used such a source."""
        return [*self._found]

    def _create(self, init: Callable[..., None], generator: random.Random, *args: Any, **kwargs: Any) -> None:
        seed = args[0] if args else kwargs.get("x")
        if seed is None and type(generator) is random.Random and get_ident() == self._thread:
            caller = sys._getframe(1).f_back  # noqa: SLF001  # the frame above the wrapper
            if caller is not None and is_of_user(caller):
                self._note("uses an unseeded random number generator: random.Random()", caller)
        init(generator, *args, **kwargs)

    def _watch_library(self, _library: ModuleType) -> None:
        if get_ident() == self._thread and sys.getprofile() is None:
            sys.setprofile(self._on_profile_event)
            self._stack.callback(sys.setprofile, None)

    def _on_profile_event(self, frame: FrameType, event: str, function: Any) -> None:
        if event == "c_call":
            owner = type(getattr(function, "__self__", None))
            if owner.__module__.startswith(_LIBRARY) and is_of_user(frame):
                self._note(f"uses randomness that the run does not control: {_LIBRARY}", frame)

    def _note(self, what: str, frame: FrameType) -> None:
        self._found.setdefault(f"{what} at {place(frame)}: runs may not be reproducible")
