"""A change in pytest's private API is reported by name."""

import pytest
from tests.messages import raises_message

from sagaproof._api import pytest_compat
from sagaproof.errors import InternalError


@pytest.mark.parametrize(
    ("name", "use"),
    [
        ("_pytest._code.code.ReprEntryNative", lambda: pytest_compat.plain_failure("text", "test_a.py", 1)),
    ],
)
def test_a_missing_name_is_an_internal_error(name, use):
    with pytest.MonkeyPatch.context() as patch:
        patch.delattr(name)
        with raises_message(InternalError, "pytest", name, varying=r"\d+\.\d\S*"):
            use()
