"""The command line and the JSON output that the scripts of all tools share."""

import importlib
import json
import sys
from time import process_time

EXAMPLES = 1000
"""The runs that a tool with random faults gets for each seed."""


class Complaint(BaseException):
    """Stops a search and its clock at the first failure. No tool catches a `BaseException`."""

    def __init__(self):
        self.at = process_time()


def main(search):
    """Call `search(SAGA, VARIANT)`, and print the CPU seconds to its `Complaint`, or null.

    The variant is a seed or a level.
    """
    began, imports = process_time(), time_imports()
    try:
        search(*sys.argv[1:])
    except Complaint as complaint:
        lazy = sum(seconds for ended, seconds in imports if ended <= complaint.at)
        json.dump(complaint.at - began - lazy, sys.stdout)
    else:
        json.dump(None, sys.stdout)


def time_imports() -> list[tuple[float, float]]:
    """Record the end and the CPU seconds of each outermost import from now on.

    Subtracting them makes it irrelevant whether a tool imports a module at the start or on first use.
    """
    bootstrap = importlib._bootstrap  # both the import statement and import_module() load through it
    load = bootstrap._find_and_load
    imports = []

    def timed(*arguments):
        began, bootstrap._find_and_load = process_time(), load
        try:
            return load(*arguments)
        finally:
            ended, bootstrap._find_and_load = process_time(), timed
            imports.append((ended, ended - began))

    bootstrap._find_and_load = timed
    return imports
