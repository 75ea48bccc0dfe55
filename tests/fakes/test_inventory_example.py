"""The page on a system of one's own says what is so: its code runs, and fails as it says."""

import importlib.util
import re
import sys
import textwrap
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType

import pytest

from sagaproof._intercept.direct import ToolError
from sagaproof._intercept.world_handle import WorldHandle
from sagaproof.testing import ContractBroken

PAGE = Path(__file__).parents[2] / "docs" / "guides" / "extending.md"
FORGETS_THE_STOCK = (
    'self.stock.patch(held["sku"], reserved=self.stock[held["sku"]]["reserved"] - held["quantity"])'
)


def blocks(language: str) -> list[str]:
    return re.findall(
        rf"^```{language}\n(.*?)^```$", PAGE.read_text(encoding="utf-8"), re.DOTALL | re.MULTILINE
    )


def source_of_the_fake_and_its_test() -> str:
    fake, test = (
        one for one in blocks("python") if one.startswith(("# inventory.py", "# test_inventory.py"))
    )
    return fake + test.replace("from inventory import Inventory", "")


def load(source: str, folder: Path) -> Iterator[ModuleType]:
    path = folder / "inventory_example.py"
    path.write_text(source, encoding="utf-8")
    spec = importlib.util.spec_from_file_location(path.stem, path)
    assert spec is not None
    assert spec.loader is not None
    module = importlib.util.module_from_spec(spec)
    sys.modules[path.stem] = module
    spec.loader.exec_module(module)
    yield module
    del sys.modules[path.stem]


@pytest.fixture
def example(tmp_path: Path) -> Iterator[ModuleType]:
    yield from load(source_of_the_fake_and_its_test(), tmp_path)


@pytest.fixture
def broken(tmp_path: Path) -> Iterator[ModuleType]:
    source = source_of_the_fake_and_its_test()
    assert FORGETS_THE_STOCK in source
    yield from load(source.replace(FORGETS_THE_STOCK, "pass"), tmp_path)


def test_the_tests_on_the_page_pass(example: ModuleType) -> None:
    tests = [found for name, found in vars(example).items() if name.startswith("test_")]
    assert tests
    for test in tests:
        test()


def test_the_page_fails_as_it_says(broken: ModuleType) -> None:
    with pytest.raises(ContractBroken) as caught:
        broken.test_inventory()
    shown = textwrap.dedent(blocks("text")[0]).split()
    assert shown == f"ContractBroken: {caught.value}".split()


def test_undo_by_key_frees_the_reserved_pieces(example: ModuleType) -> None:
    world = WorldHandle({"inventory": example.Inventory()})
    world.inventory.add_stock("lamp", on_hand=5)
    world.direct.inventory.reserve(sku="lamp", quantity=3, key="k")
    with pytest.raises(ToolError, match="409 out_of_stock"):
        world.direct.inventory.reserve(sku="lamp", quantity=3)
    world.direct.inventory.undo_by_key("reserve", "k")
    assert world.inventory.stock["lamp"]["reserved"] == 0


def test_the_page_registers_the_system_where_worlds_look_for_it() -> None:
    assert '[project.entry-points."sagaproof.systems"]' in blocks("toml")[0]
