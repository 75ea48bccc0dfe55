"""Choose the executor for the settings of a campaign."""

from collections.abc import Callable
from dataclasses import replace
from functools import partial

from sagaproof._search.evaluate import Evaluator
from sagaproof._search.parallel.batching import BatchExecutor, Pool
from sagaproof._search.parallel.executor import LocalExecutor, PlanExecutor, Worker
from sagaproof._search.settings import Settings, is_factory
from sagaproof._search.subject import Subject
lazy from sagaproof._search.parallel.fork_pool import ForkPool


def executor_for(worker: Worker, evaluator: Evaluator, note: Callable[[str], None]) -> PlanExecutor:
    """Return a local, forking or cluster executor, importing only what it needs.

    `note` receives a message for each worker that dies.
    """
    settings = worker.settings
    local = LocalExecutor(worker, evaluator)
    if settings.workers == 1 and not settings.executor:
        return local
    # Real crashes fork, which is unsafe in a process that has executor threads.
    return pool_for(worker, note, None if settings.crash == "real" else local)


def pool_for(
    worker: Worker, note: Callable[[str], None], local: LocalExecutor | None = None
) -> BatchExecutor:
    """Return a forking or cluster executor. It leaves small amounts of work to `local`, if that is given."""
    settings = worker.settings
    if settings.executor:
        return BatchExecutor(partial(_remote_pool, worker.subject, settings), local, note, remote=True)
    return BatchExecutor(partial(ForkPool, settings.workers, worker), local, note)


def _remote_pool(subject: Subject, settings: Settings) -> Pool:
    from sagaproof._search.parallel.executor_pool import (  # noqa: PLC0415  # an extra
        ExecutorPool,
        executor_of,
        pickled,
    )

    campaign = pickled(subject, replace(settings, workers=1, executor=""))
    if is_factory(settings.executor):
        workers = settings.workers if settings.workers > 1 else 0
        return ExecutorPool(partial(executor_of, settings.executor), campaign, workers)
    from sagaproof._search.parallel.dask_pool import DaskPool  # noqa: PLC0415  # another extra

    return DaskPool(settings.executor, campaign)
