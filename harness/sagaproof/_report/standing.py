"""Former import path, used only by `known_file`."""

from sagaproof._report.findings import new_findings as counting

__all__ = ["counting"]
