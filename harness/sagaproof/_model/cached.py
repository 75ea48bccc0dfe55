"""A cached property for the views of a history."""

from collections.abc import Callable
from typing import Any, overload


class cached[T]:  # noqa: N801  # reads as the decorator that it is
    """`functools.cached_property` without the lock that it has before Python 3.12.

    A campaign reads some twenty views of each history, and no two threads share one.
    """

    def __init__(self, compute: Callable[[Any], T]) -> None:
        self._compute = compute
        self._name = ""
        self.__doc__ = compute.__doc__

    def __set_name__(self, owner: type, name: str) -> None:
        self._name = name

    @overload
    def __get__(self, instance: None, owner: type) -> cached[T]: ...
    @overload
    def __get__(self, instance: object, owner: type) -> T: ...
    def __get__(self, instance: object, owner: type) -> T | cached[T]:
        if instance is None:
            return self
        value = self._compute(instance)
        instance.__dict__[self._name] = value
        return value
