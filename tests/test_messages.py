"""The message assertions fail on a missing value and on any difference from the snapshot."""

import re
from concurrent.futures import ThreadPoolExecutor

import pytest
from tests import messages, snapshot
from tests.messages import assert_any_message, assert_message, raises_message


@pytest.fixture
def path(tmp_path, monkeypatch):
    monkeypatch.delenv("SAGAPROOF_SNAPSHOTS", raising=False)
    return tmp_path / "test_shop.txt"


def compare(path, test, texts, *values, **options):
    with messages.compared_with_snapshot(path, test, path.parent):
        for text in texts:
            assert_message(text, *values, **options)


@pytest.mark.parametrize("texts", [[], ["one"], ["two\n\nlines", "one"], ["one", "two", "", "lines"]])
def test_any_difference_fails_until_it_is_written(path, monkeypatch, texts):
    path.write_text("test_a\n  > one\n  > two\n  |\n  | lines\n")
    compare(path, "test_a", ["one", "two\n\nlines"])
    with pytest.raises(pytest.fail.Exception, match="SAGAPROOF_SNAPSHOTS=write"):
        compare(path, "test_a", texts)

    with monkeypatch.context() as patch:
        patch.setenv("SAGAPROOF_SNAPSHOTS", "write")
        compare(path, "test_a", texts)

    compare(path, "test_a", texts)
    assert path.exists() == bool(texts)


def test_a_missing_entry_fails(path):
    with pytest.raises(pytest.fail.Exception):
        compare(path, "test_a", ["one"])


@pytest.mark.parametrize("value", ["cr_2", "cr_1", "03"])
def test_a_missing_value_fails_even_when_writing(path, monkeypatch, value):
    monkeypatch.setenv("SAGAPROOF_SNAPSHOTS", "write")
    with pytest.raises(AssertionError):
        compare(path, "test_a", ["cr_12 got 503"], "cr_12", value)
    assert not path.exists()


def test_one_message_must_name_all_values():
    with pytest.raises(AssertionError):
        assert_any_message(["cr_1", "cr_2"], "cr_1", "cr_2")


def test_an_exception_must_be_raised_and_name_the_values():
    with pytest.raises(pytest.fail.Exception), raises_message(ValueError):
        pass
    with pytest.raises(AssertionError), raises_message(ValueError, "cr_1"):
        raise ValueError("cr_2")


def test_varying_parts_are_left_out(path):
    path.write_text(
        "test_a\n  > <object object> in <tmp_path>/test_shop.txt (test_messages.py:<line>) v<...>\n"
    )
    compare(path, "test_a", [f"{object()} in {path} ({__file__}:3 < /lib/b.py:4) v1.2"], varying=r"1\.2$")


def test_concurrent_writers_lose_no_entry(path):
    entries = {f"test_{number}": [f"  > {number}"] for number in range(50)}
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda test: messages.write_entry(path, test, entries[test]), entries))
    assert messages.read_entries(path) == entries


def test_every_entry_belongs_to_a_test_function():
    obsolete = []
    with messages.locked():
        for path in messages.FOLDER.rglob("*.txt"):
            module = messages.TESTS / path.relative_to(messages.FOLDER).with_suffix(".py")
            source = module.read_text(encoding="utf-8") if module.exists() else ""
            functions = re.findall(r"def (test_\w+)", source)
            for test in messages.read_entries(path):
                function = test.partition("[")[0].rpartition("::")[2]
                if function not in functions:
                    obsolete.append((path, test))
    while obsolete and snapshot.is_writing():
        messages.write_entry(*obsolete.pop(), [])
    assert not obsolete, "Run this test with SAGAPROOF_SNAPSHOTS=write to remove them"
