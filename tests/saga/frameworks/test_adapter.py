"""The part of the adapters that needs no framework."""

import subprocess
import sys

import pytest
from tests.messages import raises_message

from sagaproof.saga import SagaMisuse
from sagaproof.saga._adapter import Adapter


def test_a_runtime_is_not_a_saga(shop):
    with raises_message(SagaMisuse, "runtime.resume"):
        Adapter(shop.runtime())


@pytest.mark.integration
def test_the_runtime_imports_no_framework():
    code = "import sys, sagaproof.saga; print(*{name.partition('.')[0] for name in sys.modules})"
    loaded = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True).stdout
    assert not {"langgraph", "langchain_core", "pydantic_ai", "agents", "mcp"} & set(loaded.split())
