"""Split the CPU time of the benchmark saga by component: `python -m tests.bench.components [--keep]`.

A timer samples the stack. A sample belongs to the innermost frame that is in one of the components, so the
standard library and shared helpers count for their caller.
"""

from __future__ import annotations

import argparse
import signal
import time
from collections import Counter

from tests.bench import ours
from tests.bench.markdown import PAGE, table_of, with_part
from tests.bench.provenance import stamp

from sagaproof._sandbox.call_sites import frames_of

# label: prefixes of module names. The first match counts.
COMPONENTS = {
    "httpx and the saga itself": ("httpx", "tests.bench.saga"),
    "respx": ("respx",),
    "Interception, decoding and encoding": ("sagaproof._intercept", "sagaproof._wire"),
    "Finding the source line of each call": ("sagaproof._sandbox.call_sites",),
    "Gate, world and fakes": ("sagaproof._inject", "sagaproof._world", "sagaproof_fakes"),
    "Set-up of a run and sandbox": ("sagaproof._run", "sagaproof._drivers", "sagaproof._sandbox"),
    "History and checks": ("sagaproof._checks", "sagaproof._search.judge"),
    "Search": ("sagaproof._search", "sagaproof._sometimes"),
}
OTHER = "Other"
_HELPERS = ("sagaproof._sandbox.patching", "sagaproof._sandbox.audit_hook")
_INTERVAL_S = 0.001


def component_of(modules):
    """Return the component of a stack, given as module names, innermost first."""
    for module in modules:
        for label, prefixes in COMPONENTS.items():
            if module.startswith(prefixes) and module not in _HELPERS:
                return label
    return OTHER


def shares(once, seconds):
    """Call `once` for so many CPU seconds, and return the share of each component."""
    stacks = []

    def sample(_signal, frame):
        stacks.append([one.f_globals.get("__name__", "") for one in frames_of(frame)])

    once()
    before = signal.signal(signal.SIGPROF, sample)
    signal.setitimer(signal.ITIMER_PROF, _INTERVAL_S, _INTERVAL_S)
    try:
        end = time.process_time() + seconds
        while time.process_time() < end or not stacks:
            once()
    finally:
        signal.setitimer(signal.ITIMER_PROF, 0)
        signal.signal(signal.SIGPROF, before)
    counts = Counter(map(component_of, stacks))
    return {label: counts[label] / len(stacks) for label in (*COMPONENTS, OTHER)}


def table(seconds):
    with ours.over_httpx() as run:
        of_run = shares(run, seconds)
    with ours.campaign() as campaign:
        of_campaign = shares(campaign, seconds)
    rows = [(label, f"{of_run[label]:.0%}", f"{of_campaign[label]:.0%}") for label in of_run]
    return table_of(("Component", "One run", "A campaign"), rows)


def main():
    parser = argparse.ArgumentParser(description="The share of each component in the time of a run.")
    parser.add_argument("seconds", nargs="?", type=float, default=15, help="CPU seconds for each column")
    parser.add_argument("--keep", action="store_true", help="update the results page")
    options = parser.parse_args()
    text = table(options.seconds)
    if options.keep:
        PAGE.write_text(with_part(PAGE.read_text(encoding="utf-8"), "components", text), encoding="utf-8")
        stamp(PAGE, "components")
    print(text)


if __name__ == "__main__":
    main()
