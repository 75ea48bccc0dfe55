"""What `agents.model_api` does in a process that has imported no framework."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

pytestmark = pytest.mark.integration

START = """
import sys
from sagaproof import agents
from tests.frameworks.test_results_as_text import CREDIT, entry, run
"""


def output_of(code, **variables):
    command = [sys.executable, "-c", START + code]
    root = Path(__file__).parents[2]
    return subprocess.check_output(command, text=True, cwd=root, env=os.environ | variables).split()


def test_a_run_imports_no_framework_or_sdk():
    claim, *modules = output_of("print(run(agents.model_api(entry), CREDIT).claim, *sys.modules)")
    sdks = {"openai", "anthropic", "google.genai", "mcp", "langsmith"}
    frameworks = {"langchain_core", "langgraph", "pydantic_ai", "agents"}
    assert (claim, (sdks | frameworks).intersection(modules)) == ("completed", set())


def test_langsmith_is_off_in_the_run_that_first_imports_it_and_on_afterwards():
    code = """
def is_tracing():
    from langsmith.utils import tracing_is_enabled
    return tracing_is_enabled()

def imports_late(prompt):
    seen.extend(["langsmith" in sys.modules, is_tracing()])
    entry(prompt)

seen = []
run(agents.model_api(imports_late), CREDIT)
print(*seen, is_tracing())
"""
    assert output_of(code, LANGSMITH_TRACING="true") == ["False", "False", "True"]
