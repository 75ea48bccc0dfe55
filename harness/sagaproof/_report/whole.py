"""Former import path, used only by `known_file`."""

from sagaproof._report.files import write_atomically as write_whole

__all__ = ["write_whole"]
