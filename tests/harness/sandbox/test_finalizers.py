"""Only the thread that collects garbage is in a finalizer, and only for that time."""

import gc
from concurrent.futures import ThreadPoolExecutor

from sagaproof._sandbox.finalizers import fewer_full_collections, is_finalizing, watching_finalizers


def test_only_the_collecting_thread_is_finalizing():
    seen = []

    class Cycle:
        def __del__(self):
            seen.extend([is_finalizing(), pool.submit(is_finalizing).result()])

    callbacks = list(gc.callbacks)
    with ThreadPoolExecutor(1) as pool, watching_finalizers():
        pool.submit(gc.collect, 0).result()
        cycle = Cycle()
        cycle.itself = cycle
        del cycle
        gc.collect(1)
        seen.append(is_finalizing())

    assert seen == [True, False, False]
    assert gc.callbacks == callbacks


def test_only_full_collections_become_rarer_and_only_inside():
    before = gc.get_threshold()

    with fewer_full_collections():
        inside = gc.get_threshold()

    assert inside[:2] == before[:2]
    assert inside[2] > before[2]
    assert gc.get_threshold() == before
