"""`./dev mutate`: fail if the tests miss a mutant that is not recorded as equivalent."""

import argparse
import importlib
import json
import os
import sys
import time
from pathlib import Path
from types import ModuleType
from typing import Final

import pytest
from tests.mutation.equivalents import RECORD, Comparison, Key, compare, read_reasons
from tests.mutation.mutants import Mutant, mutants_of
from tests.mutation.targets import PACKAGE, REPO, TESTS_BY_FILE, files_under
from tests.mutation.trials import BrokenTest, Trials

_KILLERS: Final = REPO / ".tools" / "mutation"
_PYTEST_OPTIONS: Final = ("-p", "no:cacheprovider", "-p", "no:langsmith_plugin", "--tb=no", "--assert=plain")


class MutationRun:
    """A pytest plugin that replaces the loop over the collected tests."""

    def __init__(self, files: list[str], *, resumes: bool) -> None:
        self._files = files
        self._resumes = resumes
        self.is_clean = False

    @pytest.hookimpl(tryfirst=True)
    def pytest_runtestloop(self, session: pytest.Session) -> bool:
        if session.testsfailed:  # pytest reports the errors of the collection
            return True
        session.config.pluginmanager.unregister(name="terminalreporter")
        modules = {file: _module_of(file) for file in self._files}
        trials = Trials(session, modules.values())
        try:
            results = [self._mutate(file, modules[file], trials, session.items) for file in self._files]
        except BrokenTest as error:
            print(error)
        else:
            self.is_clean = all(result.is_clean for result in results)
        return True

    def _mutate(self, file: str, module: ModuleType, trials: Trials, items: list[pytest.Item]) -> Comparison:
        began = time.monotonic()
        tests = [item for item in items if any(_selects(one, item.nodeid) for one in TESTS_BY_FILE[file])]
        source = (PACKAGE / file).read_text(encoding="utf-8")
        mutants = {(mutant.function, mutant.change): mutant for mutant in mutants_of(source)}
        reasons, former = read_reasons().get(file, {}), _read_killers(file)
        killers = {key: former.get(key) for key in mutants}
        resumed = {key for key in mutants if self._resumes and bool(killers[key]) != (key in reasons)}
        try:
            for key, mutant in mutants.items():
                if key not in resumed:
                    killers[key] = trials.killer(module, mutant, tests, killers[key])
        finally:
            _write_killers(file, killers)
        result = compare(killers, reasons)
        print(
            f"{file}: {len(mutants)} mutants, {len(result.killed)} killed, "
            f"{len(result.equivalent)} equivalent, {len(result.surviving)} surviving "
            f"({len(mutants) - len(resumed)} tried in {time.monotonic() - began:.0f} s)"
        )
        _print_failures(result, mutants, killers)
        sys.stdout.flush()
        return result


def _module_of(file: str) -> ModuleType:
    return importlib.import_module(".".join((PACKAGE.name, *Path(file).with_suffix("").parts)))


def _selects(selector: str, nodeid: str) -> bool:
    return nodeid == selector or nodeid.startswith((f"{selector}/", f"{selector}::", f"{selector}["))


def _read_killers(file: str) -> dict[Key, str | None]:
    try:
        rows = json.loads((_KILLERS / f"{file}.json").read_text(encoding="utf-8"))
    except FileNotFoundError, ValueError:
        return {}
    return {(function, change): killer for function, change, killer in rows}


def _write_killers(file: str, killers: dict[Key, str | None]) -> None:
    path = _KILLERS / f"{file}.json"
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(json.dumps([[*key, killer] for key, killer in killers.items()]), encoding="utf-8")


def _print_failures(result: Comparison, mutants: dict[Key, Mutant], killers: dict[Key, str | None]) -> None:
    original = None
    for mutant in (mutants[key] for key in result.surviving):
        if original != (mutant.function, mutant.original):
            original = mutant.function, mutant.original
            print(f"  {mutant.function}, line {mutant.line}\n    - {mutant.original}")
        print(f"    + {mutant.change}")
    for function, change in result.gone:
        print(f"  {RECORD.name} has a mutant that no longer exists: {function}: {change}")
    for key in result.refuted:
        print(f"  {RECORD.name} has a mutant that {killers[key]} kills: {': '.join(key)}")


def main() -> int:
    parser = argparse.ArgumentParser(prog="./dev mutate", description=__doc__)
    parser.add_argument("paths", nargs="*", type=Path, default=[PACKAGE], metavar="PATH")
    parser.add_argument(
        "--resume", action="store_true", help="skip the mutants that are equivalent or were killed last time"
    )
    options = parser.parse_args()
    for path in options.paths:
        if not files_under(path):
            parser.error(f"{path} has none of the files in tests/mutation/targets.py")
    files = list(dict.fromkeys(file for path in options.paths for file in files_under(path)))
    os.environ.pop("SAGAPROOF_SNAPSHOTS", None)  # a mutant must not rewrite a snapshot
    run = MutationRun(files, resumes=options.resume)
    tests = dict.fromkeys(test for file in files for test in TESTS_BY_FILE[file])
    status = pytest.main(["-qq", *_PYTEST_OPTIONS, *tests], plugins=[run])
    return int(status) or int(not run.is_clean)


if __name__ == "__main__":
    sys.exit(main())
