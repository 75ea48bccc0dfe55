"""Carry the proxy settings of macOS across a fork.

httpx, requests and urllib read them through `_scproxy`, whose system framework can crash a forked process.
"""

from importlib import import_module
from typing import Any, Final

_READERS: Final = ("_get_proxies", "_get_proxy_settings")
"""The functions that `urllib.request` imports from `_scproxy`. It has them on macOS only."""


def read_system_proxies() -> dict[str, Any]:
    """Before a fork, return the result of each function that reads the settings."""
    request = import_module("urllib.request")
    return {name: getattr(request, name)() for name in _READERS if hasattr(request, name)}


def use_system_proxies(settings: dict[str, Any]) -> None:
    """In a forked process, replace those functions with the results that its parent has read."""
    for name, value in settings.items():
        setattr(import_module("urllib.request"), name, value.copy)
