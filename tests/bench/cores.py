"""Run jobs on all cores. This is for counts only, because a timing needs the machine to itself."""

from concurrent.futures import ProcessPoolExecutor
from multiprocessing import get_context

from tests.bench.progress import say

PROGRESS_LINES = 5


def on_all_cores(function, jobs):
    """Return `function(job)` by job."""
    found = {}
    with ProcessPoolExecutor(mp_context=get_context("spawn")) as pool:
        for job, result in zip(jobs, pool.map(function, jobs), strict=True):
            found[job] = result
            if len(found) % max(1, len(jobs) // PROGRESS_LINES) == 0:
                say(f"  {len(found)} of {len(jobs)}")
    return found
