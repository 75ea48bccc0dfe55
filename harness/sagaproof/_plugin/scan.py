"""`pytest --saga-scan`: list the tests that make several external writes."""

import shlex
from collections import Counter
from collections.abc import Callable, Generator, Iterator, Sequence
from contextlib import ExitStack
from itertools import groupby
from pathlib import Path
from typing import Any, Final, TypeGuard

import pytest

from sagaproof._api.pytest_compat import is_copy
from sagaproof._inference.write_watcher import COMMIT, WriteWatcher
from sagaproof._intercept.databases.discovery import watching_commits
from sagaproof._intercept.interceptors import is_active
from sagaproof._intercept.mocks.patches import watching_patches
from sagaproof._printable import printable
from sagaproof._report.formatting import relative_path
from sagaproof.errors import InternalError

_RESULT: Final = pytest.StashKey[dict[str, Any]]()
_MAX_LISTED: Final = 10
NOTHING_FOUND: Final = (
    "Writes are POST, PUT, PATCH and DELETE requests, AWS operations, mail, and calls to mocks of clients.",
    "They count if code outside the tests and site-packages makes them, so install your project as editable.",
)


def is_ordinary(item: pytest.Item) -> TypeGuard[pytest.Function]:
    """Whether a test can be watched: it is not explored, and nothing else intercepts its requests."""
    if not isinstance(item, pytest.Function) or is_copy(item) or is_active():
        return False
    return not hasattr(item.obj, "sagaproof_exploration")


def watched_call(
    item: pytest.Item,
    on_end: Callable[[WriteWatcher], None],
    on_error: Callable[[str], None],
    *,
    with_commits: bool = False,
) -> Generator[None, object, object]:
    """Watch the call of an ordinary test. This is the body of a wrapper of `pytest_runtest_call`."""
    __tracebackhide__ = True
    if not is_ordinary(item):
        return (yield)
    watcher = WriteWatcher(item)
    with ExitStack() as stack:
        try:
            stack.enter_context(watcher.watching())
            if with_commits:
                stack.enter_context(watching_commits(lambda: watcher.note(COMMIT)))
        except InternalError as error:  # an unsupported version of a client must not fail the test
            on_error(error.what)
            return (yield)
        try:
            return (yield)
        finally:
            on_end(watcher)


def _unknown_lines(calls: Sequence[str], *, verbose: bool) -> Iterator[str]:
    """Name the calls to mocks that count as writes only because nothing shows that they are none."""
    if not calls:
        return
    shown = calls if verbose else calls[:_MAX_LISTED]
    more = f", and {len(calls) - len(shown)} more with -v" if len(shown) < len(calls) else ""
    yield f"assumed to be writes: {', '.join(shown)}{more}"


class Scan:
    """The pytest plugin. Writes travel with the test reports, so it also works under pytest-xdist."""

    def __init__(self, config: pytest.Config) -> None:
        self._config = config
        self._scanned: dict[str, tuple[list[str], bool]] = {}
        self._errors: Counter[str] = Counter()
        self._unknown: set[str] = set()
        stack = ExitStack()
        stack.enter_context(watching_patches())
        config.add_cleanup(stack.close)

    @pytest.hookimpl(wrapper=True, trylast=True)
    def pytest_runtest_call(self, item: pytest.Item) -> Generator[None, object, object]:
        __tracebackhide__ = True

        def on_end(watcher: WriteWatcher) -> None:
            # A retry repeats a write with the same arguments from the same lines.
            attempts = groupby(
                watcher.writes, lambda write: (write.target, write.places, write.test_line, write.arguments)
            )
            writes = [next(same).description for _, same in attempts]
            # Commits alone make no saga.
            writes = [] if set(writes) == {COMMIT.path} else writes
            item.stash[_RESULT] = {"writes": writes, "unknown": list(watcher.unknown_calls)}

        def on_error(text: str) -> None:
            item.stash[_RESULT] = {"error": text}

        return (yield from watched_call(item, on_end, on_error, with_commits=True))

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
            self._unknown.update(result["unknown"])
        elif "error" in result:
            self._errors[result["error"]] += 1

    def pytest_collectreport(self, report: pytest.CollectReport) -> None:
        if report.failed:
            self._errors["a file of tests could not be collected"] += 1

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
        yield from _unknown_lines(sorted(self._unknown), verbose=self._config.option.verbose > 0)
        scanned = f"{len(self._scanned)} scanned"
        if found:
            tests = "1 test makes" if len(found) == 1 else f"{len(found)} tests make"
            yield f"{tests} several external writes ({scanned}). Start with a test of the happy path."
        elif not self._scanned:
            yield "No test was scanned."
        elif any(writes for writes, _ in self._scanned.values()):
            yield f"No test makes several external writes ({scanned})."
            yield "Some make one. Explore those with: pytest --saga-audit"
        else:
            yield f"No test makes several external writes ({scanned})."
            yield from NOTHING_FOUND


def relative_nodeid(config: pytest.Config, nodeid: str) -> str:
    """Return a node id that is valid in the directory where pytest was started."""
    file, separator, rest = nodeid.partition("::")
    path = Path(relative_path(config.rootpath / file, config.invocation_params.dir))
    return f"{path.as_posix()}{separator}{rest}"
