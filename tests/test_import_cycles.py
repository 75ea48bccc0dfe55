"""No module imports itself through others, not even inside a function or under `TYPE_CHECKING`."""

from graphlib import CycleError, TopologicalSorter

import grimp
import pytest


def find_cycle(*packages):
    graph = grimp.build_graph(*packages, cache_dir=None)
    imports = {module: graph.find_modules_directly_imported_by(module) for module in graph.modules}
    try:
        TopologicalSorter(imports).prepare()
    except CycleError as error:
        return error.args[1]
    return []


def test_the_source_has_no_import_cycle():
    assert find_cycle("sagaproof", "sagaproof_fakes", "sagaproof_scenarios") == []


@pytest.mark.parametrize("block", ["if TYPE_CHECKING:", "def later():"])
def test_a_deferred_import_counts(block, tmp_path, monkeypatch):
    package = tmp_path / "cyclic"
    package.mkdir()
    (package / "__init__.py").touch()
    (package / "first.py").write_text("import cyclic.second\n")
    (package / "second.py").write_text(f"{block}\n    import cyclic.first\n")
    monkeypatch.syspath_prepend(tmp_path)
    assert set(find_cycle("cyclic")) == {"cyclic.first", "cyclic.second"}
