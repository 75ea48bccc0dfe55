"""The runtime's only import of pydantic. It needs version 2, while the harness also works with version 1."""

import re
from typing import Final

from pydantic import VERSION

_OLDEST: Final = (2, 8)

if tuple(map(int, re.findall(r"\d+", VERSION)[:2])) < _OLDEST:
    _wanted = f"pydantic>={_OLDEST[0]}.{_OLDEST[1]}"
    raise ImportError(
        f"the runtime sagaproof.saga needs {_wanted}, but {VERSION} is installed. "
        f"Run: pip install '{_wanted}'. Testing your own sagas does not need it"
    )

from pydantic import BaseModel, ConfigDict, Field, ValidationError, create_model  # noqa: E402
from pydantic_core import PydanticUndefined, to_json, to_jsonable_python  # noqa: E402

__all__ = [
    "BaseModel",
    "ConfigDict",
    "Field",
    "PydanticUndefined",
    "ValidationError",
    "create_model",
    "to_json",
    "to_jsonable_python",
]
