"""Add your own planted bugs to `sagaproof selfcheck`.

Register a `Planted`, a list of them, or a function that returns either, in the entry point group
`sagaproof.planted`.
"""

from sagaproof._api.registry import Planted

__all__ = ["Planted"]
