"""The oldest supported version of each optional library. The harness shares this table."""

import re
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from functools import cache
from importlib import metadata
from typing import Final

OLDEST: Final = frozendict(
    agents=("openai-agents", "0.24"),
    aiohttp=("aiohttp", "3.12"),
    aiosmtplib=("aiosmtplib", "4"),
    botocore=("botocore", "1.40"),
    celery=("celery", "5.7"),
    django=("django", "5.2"),
    fastmcp=("fastmcp", "4"),
    freezegun=("freezegun", "1.5"),
    kubernetes=("kubernetes", "37"),
    langchain_core=("langchain-core", "1.5"),
    langgraph=("langgraph", "1.2"),
    mcp=("mcp", "2.3"),
    psycopg=("psycopg", "3.2"),
    pydantic_ai=("pydantic-ai-slim", "2.68"),
    redis=("redis", "8"),
    stripe=("stripe", "17"),
    temporalio=("temporalio", "1.30"),
    urllib3=("urllib3", "2"),
)
"""For each package: its distribution, and the version."""


def version_of(package: str, distribution: str) -> str | None:
    """Return the version of a package without importing it, or None if that is unknown."""
    names = getattr(sys.modules.get(package), "__dict__", {})
    stated = names.get("__version__") or names.get("VERSION")
    return stated if isinstance(stated, str) else _installed_version(distribution)


@cache
def _installed_version(distribution: str) -> str | None:
    try:
        return metadata.version(distribution)
    except metadata.PackageNotFoundError:
        return None


def version_problem(package: str) -> str | None:
    """Return what to tell the user if a package is older than we support."""
    distribution, oldest = OLDEST[package]
    installed = version_of(package, distribution)
    if installed is None or _release(installed) >= _release(oldest):
        return None
    return f"sagaproof does not support {distribution} {installed}. {_how_to_install(package)}"


@contextmanager
def requires(user: str, *packages: str) -> Iterator[None]:
    """Guard imports. If a package is old, missing or broken, the `ImportError` says what to install."""
    for package in packages:
        if problem := version_problem(package):
            raise ImportError(problem, name=package)
    try:
        yield
    except ImportError as error:
        message = f"{user} cannot be used: {error}. {_how_to_install(*packages)}"
        raise type(error)(message, name=error.name) from error


def _how_to_install(*packages: str) -> str:
    wanted = (OLDEST[package] for package in packages)
    return "Run: pip install " + " ".join(f"'{distribution}>={oldest}'" for distribution, oldest in wanted)


def _release(version: str) -> list[int]:
    return [int(number) for number in re.findall(r"\d+", version)]
