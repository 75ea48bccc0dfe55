"""Assertions on messages: the test lists the values that a message must name, and a snapshot has its wording.

When a test has passed, a hook compares its messages with its entry in snapshots/messages/, which has one
file for each test module. SAGAPROOF_SNAPSHOTS=write updates the entries, but still checks the values.
"""

import difflib
import re
import sqlite3
from contextlib import closing, contextmanager
from contextvars import ContextVar
from pathlib import Path

import pytest
from tests import snapshot

TESTS = Path(__file__).parent
FOLDER = snapshot.FOLDER / "messages"
LOCK = TESTS.parent / ".tools" / "snapshots.lock"
"""An empty SQLite database, because Windows has no flock."""

_recorded = ContextVar("messages of the running test")


def assert_message(text, *values, varying=None):
    """Assert that `text` names each value, and that its wording is that of the snapshot.

    `varying` is a regular expression for parts to leave out of the snapshot, such as a library's version or
    its own words. Folders, line numbers and the addresses of objects are always left out.
    """
    __tracebackhide__ = True
    assert isinstance(text, str), f"{text!r} is not a message"
    for value in values:
        assert _names(text, value), f"{value!r} is missing from the message {text!r}"
    if varying:
        text = re.sub(varying, "<...>", text)
    _recorded.get().append(text)


def assert_any_message(texts, *values, varying=None):
    """Assert that one of `texts` names all values. Each one that does is compared with the snapshot."""
    __tracebackhide__ = True
    matching = [text for text in texts if all(_names(text, value) for value in values)]
    assert matching, f"no message names all of {values!r}: {texts!r}"
    for text in matching:
        assert_message(text, varying=varying)


@contextmanager
def raises_message(expected, *values, varying=None):
    """Like `pytest.raises`, followed by `assert_message` on the exception's text."""
    __tracebackhide__ = True
    with pytest.raises(expected) as caught:
        yield caught
    assert_message(str(caught.value), *values, varying=varying)


def _names(text, value):
    """Return whether `text` contains `value`. Part of a longer number does not count."""
    outside_a_number = r"(?!(?<=\d)\d)"
    return re.search(outside_a_number + re.escape(str(value)) + outside_a_number, text) is not None


@pytest.hookimpl(wrapper=True)
def pytest_runtest_call(item):
    if not item.path.is_relative_to(TESTS):  # test_skips.py copies conftest.py to other folders
        return (yield)
    path, test = snapshot_of(item.path), item.nodeid.partition("::")[2]
    with compared_with_snapshot(path, test, item.funcargs.get("tmp_path")):
        return (yield)


def snapshot_of(module):
    return FOLDER / module.relative_to(TESTS).with_suffix(".txt")


@contextmanager
def compared_with_snapshot(path, test, tmp_path=None):
    """Record the messages of a block and, unless it raises, compare them with the entry `test` in `path`."""
    texts = []
    token = _recorded.set(texts)
    try:
        yield
    finally:
        _recorded.reset(token)
    lines = [line for text in texts for line in _as_lines(_portable(text, tmp_path))]
    if not lines and not path.exists():
        return
    if snapshot.is_writing():
        write_entry(path, test, lines)
    elif lines != (expected := read_entries(path).get(test, [])):
        heading = f"The messages differ from {path}. If that is intended, run with SAGAPROOF_SNAPSHOTS=write"
        pytest.fail("\n".join([heading, *map(str.rstrip, difflib.ndiff(expected, lines))]), pytrace=False)


def _portable(text, tmp_path):
    """Replace what differs between machines, or changes when code is moved."""
    if tmp_path:
        text = text.replace(str(tmp_path), "<tmp_path>")
    text = text.replace(f"{TESTS.parent}/tests/", "").replace(f"{TESTS.parent}/harness/", "")
    # The callers after "<" go too.
    text = re.sub(r"(?:[\w./-]*/)?(\w+\.py):\d+(?: < \S+\.py:\d+)*", r"\1:<line>", text)
    return re.sub(r" at 0x[0-9a-f]+>", ">", text)


def _as_lines(text):
    first, *others = text.encode(errors="backslashreplace").decode().splitlines() or [""]
    return [f"  > {first}".rstrip(), *(f"  | {line}".rstrip() for line in others)]


def read_entries(path):
    """Return the indented lines of a snapshot file by the test that heads them."""
    if not path.is_file():
        return {}
    blocks = [block.splitlines() for block in path.read_text(encoding="utf-8").split("\n\n")]
    return {test: lines for test, *lines in blocks}


def write_entry(path, test, lines):
    """Replace one entry, or remove it if there are no lines."""
    with locked():
        entries = read_entries(path)
        if entries.get(test, []) == lines:
            return
        entries[test] = lines
        blocks = ["\n".join([name, *entries[name]]) for name in sorted(entries) if entries[name]]
        if blocks:
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text("\n\n".join(blocks) + "\n", encoding="utf-8")
        else:
            path.unlink()


@contextmanager
def locked():
    """Exclude other writers: xdist can give the tests of one module to several processes."""
    LOCK.parent.mkdir(exist_ok=True)
    with closing(sqlite3.connect(LOCK, timeout=60, isolation_level=None)) as connection:
        connection.execute("BEGIN EXCLUSIVE")
        yield
