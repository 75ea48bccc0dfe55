"""`pytest --saga-scan`: list the tests that make several external writes."""

from __future__ import annotations

import os
import shlex
from collections import Counter
from collections.abc import Generator, Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any, Final

import pytest

from sagaproof._intercept.interceptors import is_active
from sagaproof._intercept.socket_addresses import is_loopback
from sagaproof._plugin.write_watcher import WriteWatcher, safe_route
from sagaproof._printable import printable
from sagaproof._wire.messages import Target
from sagaproof._wire.suggestions import address_for
from sagaproof.errors import InternalError

__all__ = ["Scan", "relative_nodeid"]

_RESULT: Final = pytest.StashKey[dict[str, Any]]()
_MAX_LISTED: Final = 10
_NOTHING_FOUND: Final = (
    "Writes are POST, PUT, PATCH and DELETE requests and AWS operations that your code makes with httpx,",
    "requests, urllib3, urllib, aiohttp or botocore. Calls to a client that a Mock replaces are not seen.",
)


class Scan:
    """The pytest plugin. Writes travel with the test reports, so it also works under pytest-xdist."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._scanned: dict[str, tuple[list[str], bool]] = {}
        self._errors: Counter[str] = Counter()

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None, object, object]:
        __tracebackhide__ = True
        if not isinstance(item, pytest.Function) or hasattr(item.obj, "sagaproof_exploration") or is_active():
            return (yield)
        watcher = WriteWatcher(item)
        with ExitStack() as stack:
            try:
                stack.enter_context(watcher.watching())
            except InternalError as error:  # an unsupported version of a client must not fail the test
                item.stash[_RESULT] = {"error": error.what}
                return (yield)
            try:
                return (yield)
            finally:
                item.stash[_RESULT] = {"writes": [_describe(write.target) for write in watcher.writes]}

    @pytest.hookimpl(wrapper=True)
    def pytest_runtest_makereport(
        self, item: pytest.Item, call: pytest.CallInfo[None]
    ) -> Generator[None, pytest.TestReport, pytest.TestReport]:
        report = yield
        if call.when == "call" and _RESULT in item.stash:
            report.sagaproof_scan = item.stash[_RESULT]  # type: ignore[attr-defined]
        return report

    def pytest_runtest_logreport(self, report: pytest.TestReport) -> None:
        result = getattr(report, "sagaproof_scan", {})
        if "writes" in result:
            self._scanned[report.nodeid] = (result["writes"], report.passed)
        elif "error" in result:
            self._errors[result["error"]] += 1

    def pytest_terminal_summary(self, terminalreporter: Any) -> None:
        if not hasattr(self._config, "workerinput"):
            terminalreporter.section("sagaproof scan", sep="-")
            for line in self._lines():
                terminalreporter.write_line(printable(line))

    def _lines(self) -> Iterator[str]:
        found = {nodeid: one for nodeid, one in sorted(self._scanned.items()) if len(one[0]) > 1}
        for nodeid, (writes, passed) in found.items():
            name, counts = relative_nodeid(self._config, nodeid), Counter(writes)
            yield f"{name}: {len(writes)} writes{'' if passed else ' (did not pass; fix it first)'}"
            for write, count in list(counts.items())[:_MAX_LISTED]:
                yield f"    {write}{f' ({count} times)' if count > 1 else ''}"
            if len(counts) > _MAX_LISTED:
                yield f"    and {len(counts) - _MAX_LISTED} more"
            yield f"  sagaproof init --from-test {shlex.quote(name)}"
            yield ""
        for error, count in self._errors.items():
            yield f"{count} not scanned: {error}"
        scanned = f"{len(self._scanned)} scanned"
        if found:
            tests = "1 test makes" if len(found) == 1 else f"{len(found)} tests make"
            yield f"{tests} several external writes ({scanned}). Start with a test of the happy path."
        else:
            yield f"No test makes several external writes ({scanned})."
            yield from _NOTHING_FOUND


def relative_nodeid(config: pytest.Config, nodeid: str) -> str:
    """Return a node id that is valid in the directory where pytest was started."""
    file, separator, rest = nodeid.partition("::")
    path = Path(os.path.relpath(config.rootpath / file, config.invocation_params.dir))
    return f"{path.as_posix()}{separator}{rest}"


def _describe(target: Target) -> str:
    if not target.method:
        return target.path
    address, prefix = address_for(target, is_loopback=is_loopback(target.host))
    return safe_route(target.method, target.path.removeprefix(prefix)).replace(" ", f" {address}", 1)
