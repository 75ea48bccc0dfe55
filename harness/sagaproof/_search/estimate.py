"""Estimate the number of plans of a campaign from a few runs, before it injects any other fault."""

from collections.abc import Mapping
from contextlib import suppress
from random import Random
from typing import Final

from sagaproof._model.plan import EMPTY
from sagaproof._search.evaluate import Evaluator
from sagaproof._search.parallel.executor import Worker
from sagaproof._search.results import ResultStore
from sagaproof.errors import SagaproofError

_SINGLES_MIN: Final = 60
"""With fewer single faults, a campaign is short and gets no extra runs."""

_SINGLES_PER_WALK: Final = 4
_WALKS_MAX: Final = 40


def estimate_plans(worker: Worker, stores: Mapping[str, ResultStore]) -> int:
    """Return roughly how many plans extend the fault-free runs in `stores`, before pruning.

    This is Knuth's estimate of the size of a tree: walk down at random, and multiply the numbers of branches.
    The fault-free run alone cannot tell, since a fault may end the saga or start a long rollback.
    """
    singles = [
        (script, injection)
        for script, store in stores.items()
        if EMPTY in store.by_plan
        for injection in store.by_plan[EMPTY].extensions
    ]
    if len(singles) < _SINGLES_MIN:
        return len(singles)
    candidates = Evaluator(worker.subject, worker.settings).candidates
    random = Random(0)  # noqa: S311  # a repeatable sample
    walks, below = min(len(singles) // _SINGLES_PER_WALK, _WALKS_MAX), 0
    for walk in range(walks):
        # One from each stretch, because early and late faults have very different numbers of extensions.
        script, first = singles[int((walk + random.random()) * len(singles) / walks)]
        plan, width = EMPTY.plus(first), 1
        with suppress(SagaproofError):  # the search will meet it too, and report it
            for _ in range(worker.settings.faults - 1):
                extensions = candidates.of(worker.history(script, plan))
                if not extensions:
                    break
                width *= len(extensions)
                below += width
                plan = plan.plus(random.choice(extensions))
    return len(singles) + len(singles) * below // walks
