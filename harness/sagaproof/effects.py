"""The `Effect` of a call and the rows that it changed.

The methods named in an operation's `meanwhile=` receive an `Effect`.
"""

from sagaproof._model.effect import Change, Effect

__all__ = ["Change", "Effect"]
