"""The pytest plugin that gathers what a suite shows about failures, and keeps it for replays and `init`."""

import hashlib
import json
import os
import sys
import tempfile
from collections.abc import Generator
from contextlib import suppress
from pathlib import Path
from typing import Any, Final

import pytest

from sagaproof._api.pytest_compat import is_copy
from sagaproof._inference.failure_watcher import FailureWatcher
from sagaproof._inference.write_watcher import WriteWatcher
from sagaproof._intercept.failures.evidence import OF_SUITE
from sagaproof._sandbox import real_time
from sagaproof._wire.declarations import is_evidence

_KEY: Final = "sagaproof_evidence"
_LINES_MAX: Final = 24
_WAIT_S: Final = 600.0


class FailureEvidence:
    """Register it after the audit, whose exploration then follows this plugin's part of the test loop."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._seen: dict[str, dict[str, str]] = {}
        """For each function, its lines of evidence with the file on which each depends."""
        self._watcher = FailureWatcher(self._note)
        self._shared: str | None = getattr(config, "workerinput", {}).get(_KEY)
        config.add_cleanup(OF_SUITE.clear)

    def _note(self, name: str, line: str, file: str) -> None:
        lines = self._seen.setdefault(name, {})
        lines[line] = file
        if len(lines) > _LINES_MAX:
            del lines[max(lines)]  # whatever the order of the tests

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None, object, object]:
        __tracebackhide__ = True
        if (
            not isinstance(item, pytest.Function)
            or is_copy(item)
            or hasattr(item.obj, "sagaproof_exploration")
        ):
            return (yield)
        with self._watcher.watching(WriteWatcher(item).is_application):
            return (yield)

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtestloop(self) -> Generator[None, object, object]:
        result = yield
        worker = getattr(self._config, "workerinput", {}).get("workerid")
        if self._config.option.collectonly or (self._shared and worker is None):
            return result
        if self._shared and Path(self._shared).is_dir():  # not on another machine
            self._exchange(Path(self._shared), str(worker))
        OF_SUITE.update({name: sorted(lines) for name, lines in self._seen.items()})
        try:
            self._save(_path_for(self._config))
        except (OSError, RuntimeError) as error:
            text = f"sagaproof cannot keep how mocked functions fail, so a replay may differ: {error}"
            print(text, file=sys.stderr)  # noqa: T201  # a worker has no terminal
        return result

    def _exchange(self, folder: Path, worker: str) -> None:
        """Wait for the tests of the other workers, so that the result does not depend on who ran which."""
        _write(folder / f"{worker}.json", self._seen)
        (folder / f"{worker}.running").unlink(missing_ok=True)
        end = real_time.monotonic() + _WAIT_S
        while any(folder.glob("*.running")) and real_time.monotonic() < end:
            real_time.sleep(0.05)
        for path in folder.glob("*.json"):
            for name, lines in json.loads(path.read_bytes()).items():
                for line, file in lines.items():
                    self._note(name, line, file)

    def _save(self, path: Path) -> None:
        if self._seen or path.exists():
            files = {file for lines in self._seen.values() for file in lines.values()}
            _write(path, {"functions": self._seen, "files": {file: _digest(file) for file in files}})

    @pytest.hookimpl(optionalhook=True)
    def pytest_configure_node(self, node: Any) -> None:
        if self._shared is None:
            folder = tempfile.TemporaryDirectory(prefix="sagaproof-evidence-")
            self._config.add_cleanup(folder.cleanup)
            self._shared = folder.name
        node.workerinput[_KEY] = self._shared
        Path(self._shared, f"{node.gateway.id}.running").touch()

    @pytest.hookimpl(optionalhook=True)
    def pytest_testnodedown(self, node: Any) -> None:
        Path(str(self._shared), f"{node.gateway.id}.running").unlink(missing_ok=True)


def recall_evidence(config: pytest.Config) -> None:
    """Use the evidence of the project's latest audit, except about functions whose file has changed."""
    config.add_cleanup(OF_SUITE.clear)
    # Without a readable file, failures are assumed, and the output says so.
    with suppress(OSError, RuntimeError, ValueError, LookupError, TypeError, AttributeError):
        kept = json.loads(_path_for(config).read_bytes())
        same = {file for file, digest in kept["files"].items() if _digest(file) == digest}
        for name, lines in kept["functions"].items():
            OF_SUITE[name] = sorted(
                line for line, file in lines.items() if file in same and is_evidence(line)
            )


def _path_for(config: pytest.Config) -> Path:
    """Return a file outside the project. pytest's cache would not do, since it is often moved or disabled."""
    project = hashlib.sha256(os.fsencode(config.rootpath)).hexdigest()[:16]
    return Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "sagaproof", f"{project}.json")


def _digest(file: str) -> str:
    return hashlib.sha256(Path(file).read_bytes()).hexdigest() if Path(file).is_file() else ""


def _write(path: Path, value: object) -> None:
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    draft = path.with_suffix(f".{os.getpid()}")
    draft.write_text(json.dumps(value), encoding="utf-8")
    draft.replace(path)
