"""What a nested session imports of sagaproof must not make later tests depend on their order."""

import sys

import sagaproof._cli


def test_an_unloaded_module_is_gone_from_its_package(pytester, monkeypatch):
    monkeypatch.setattr(sagaproof._cli, "__path__", [*sagaproof._cli.__path__, str(pytester.path)])
    pytester.makepyfile(late="", test_nested="def test_it():\n    from sagaproof._cli import late")
    pytester.runpytest_inprocess("-p", "no:asyncio").assert_outcomes(passed=1)
    assert "sagaproof._cli.late" not in sys.modules
    assert not hasattr(sagaproof._cli, "late")
