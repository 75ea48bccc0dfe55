"""Tell a database file that the tests have made from one that outlives them."""

import ctypes
import os
import struct
import tempfile
from pathlib import Path
from typing import Final

from _sagaproof_options import LOADED_AT
from sagaproof._intercept.databases.django_atomic import django_connections

_STATX: Final = getattr(ctypes.CDLL(None), "statx", None) if os.name == "posix" else None
"""Many builds of Python lack `os.statx`, although their C library has the function."""

_STATX_BTIME: Final = 0x800
_MASK_AND_BTIME: Final = struct.Struct("=I76xqI164x")


def is_lasting_file(path: Path) -> bool:
    """Whether a file is older than this session, and is not the test database of Django."""
    created_at = _created_at(path)
    is_new = (
        path.is_relative_to(Path(tempfile.gettempdir()).resolve())
        if created_at is None
        else created_at >= LOADED_AT
    )
    return not is_new and not any(
        one["NAME"] == one["TEST"]["NAME"] and Path(one["NAME"]).resolve() == path
        for one in (wrapper.settings_dict for wrapper in django_connections())
    )


def _created_at(path: Path) -> float | None:
    """Return when a file was created, if its file system records that."""
    result = ctypes.create_string_buffer(_MASK_AND_BTIME.size)
    if _STATX is None or _STATX(0, os.fsencode(path), 0, _STATX_BTIME, result) != 0:
        return getattr(path.stat(), "st_birthtime", None)
    mask, seconds, nanoseconds = _MASK_AND_BTIME.unpack(result.raw)
    return seconds + nanoseconds / 1e9 if mask & _STATX_BTIME else None
