"""`./dev mutate` tells killed mutants from survivors, and its record is in order."""

import importlib.util
import subprocess
import sys

import pytest
from tests.mutation.equivalents import compare, read_reasons
from tests.mutation.mutants import mutants_of
from tests.mutation.targets import PACKAGE, REPO, TESTS_BY_FILE, files_under

SOURCE = """
class Order:
    total = 5

    @property
    def is_large(self):
        return self.total > 5  # in euros

    def fee(self, rate=2):
        return rate
"""


def keys_of(source):
    return [(mutant.function, mutant.change) for mutant in mutants_of(source)]


def test_a_mutant_keeps_its_name_if_other_lines_change():
    assert keys_of(SOURCE) == [
        ("Order.is_large", "return self.total >= 5"),
        ("Order.is_large", "return self.total > 6"),
        ("Order.fee", "def fee(self, rate=3):"),
    ]
    assert keys_of("import os\n" + SOURCE.replace("return rate", "return +rate"))[:3] == keys_of(SOURCE)


@pytest.mark.parametrize("decorator", ["property", "functools.cached_property"])
def test_a_mutant_takes_effect_in_memory(tmp_path, decorator):
    source = "import functools\n" + SOURCE.replace("property", decorator)
    (tmp_path / "orders.py").write_text(source)
    spec = importlib.util.spec_from_file_location("orders", tmp_path / "orders.py")
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    order, (at_least, _, dearer) = module.Order(), mutants_of(source)

    at_least.apply(module)
    dearer.apply(module)

    assert (order.is_large, order.fee()) == (True, 3)
    assert (tmp_path / "orders.py").read_text() == source


@pytest.mark.parametrize(
    ("killers", "recorded", "failure"),
    [
        ({"a": "test", "b": None}, "b", None),
        ({"a": "test", "b": None}, "", "surviving"),
        ({"a": "test"}, "b", "gone"),
        ({"b": "test"}, "b", "refuted"),
    ],
)
def test_a_run_passes_only_if_the_record_has_exactly_the_survivors(killers, recorded, failure):
    result = compare(killers, dict.fromkeys(recorded, "a reason"))

    assert result.is_clean is (failure is None)
    assert failure is None or getattr(result, failure) == ["b"]


def test_each_target_and_each_of_its_tests_exists():
    paths = [PACKAGE / file for file in TESTS_BY_FILE]
    paths += [REPO / test.partition("::")[0] for tests in TESTS_BY_FILE.values() for test in tests]

    assert [path for path in paths if not path.exists()] == []


def test_a_folder_selects_the_targets_inside_it():
    assert files_under(PACKAGE / "saga") == ["saga/_engine/compensation.py", "saga/_engine/pivot.py"]


def test_each_equivalent_mutant_is_of_a_function_of_a_target_and_has_a_reason():
    for file, reasons in read_reasons().items():
        assert file in TESTS_BY_FILE
        source = (PACKAGE / file).read_text(encoding="utf-8")
        for (function, change), reason in reasons.items():
            assert f"def {function.rpartition('.')[2]}(" in source, f"{file} has no {function}"
            assert reason.strip(), f"{change} has no reason"
            assert "\n" not in reason


@pytest.mark.integration
def test_the_command_tries_the_mutants_of_one_file():
    path = PACKAGE / "_checks/builtin/no_silent_undo_failure.py"
    command = [sys.executable, "-m", "tests.mutation", str(path)]

    done = subprocess.run(command, cwd=REPO, capture_output=True, text=True, check=False)

    count = len(keys_of(path.read_text(encoding="utf-8")))
    assert (done.returncode, f"{count} mutants, {count} killed" in done.stdout) == (0, True), done.stdout
