"""Former import path, used only by `known_file`."""

from sagaproof._report.baseline import Known

__all__ = ["Known"]
