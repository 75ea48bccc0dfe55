"""Former import path, used only by `known_file`."""

from sagaproof._report.formatting import one_line

__all__ = ["one_line"]
