"""Decide which plans of a level are run and which are pruned."""

from __future__ import annotations

import random
from collections.abc import Callable, Generator
from functools import partial

from sagaproof._model.plan import EMPTY, Plan
from sagaproof._model.script import Script
from sagaproof._search.campaign import Level
from sagaproof._search.collector import Collector
from sagaproof._search.frontier import ExtensionGroup
from sagaproof._search.parallel.executor import PlanExecutor
from sagaproof._search.pruning.accounting import LevelLedger, VirtualPlan
from sagaproof._search.pruning.audit import Audit
from sagaproof._search.pruning.rules import group
from sagaproof._search.results import Record
from sagaproof._search.scheduler import Scheduler
from sagaproof._search.settings import Settings
from sagaproof._search.store import ResultStore
from sagaproof._search.subject import Subject
from sagaproof.errors import SagaproofError

__all__ = ["Pruner"]


class Pruner:
    """Applies the pruning rules and their audit, and holds the state that they carry between levels.

    With `Settings.reduce` off, every extension is run. `note` receives the audit's mismatches.
    """

    def __init__(  # noqa: PLR0917  # the collaborators of one campaign
        self,
        subject: Subject,
        settings: Settings,
        collector: Collector,
        scheduler: Scheduler,
        executor: PlanExecutor,
        note: Callable[[str], None],
    ) -> None:
        self._driver = subject.driver
        self._settings = settings
        self._collector = collector
        self._scheduler = scheduler
        self._executor = executor
        self._note = note
        self._random = random.Random(settings.seed)  # noqa: S311  # a seeded sample, not a secret
        self._virtuals: dict[str, list[VirtualPlan]] = {}

    def extend(
        self,
        script: Script,
        parents: list[Record],
        store: ResultStore,
        level: Level,
        owns: Callable[[Plan], bool],
    ) -> Generator[None, None, list[Record]]:
        """Run the plans that add one fault to `parents`, and return the parents of the next level.

        Yields whenever another script may take a turn. `owns` tells whether this shard counts the
        extensions of a plan.
        """
        audit = Audit(
            partial(self._executor.prepare, script),
            level if owns(EMPTY) else Level(level.k),  # every shard audits, but only one counts it
            self._note,
            self._scheduler.is_exhausted,
            self._random,
            self._settings.audit,
        )
        last = level.k == self._settings.faults
        new_ledger = partial(LevelLedger, level, store, self._collector, owns=owns, last=last)
        try:
            parents += audit.stand_ins(parents)
            audit.inert([parent for parent in parents if parent.inert])
        except (KeyboardInterrupt, SagaproofError):
            new_ledger(parents).skip_remaining()
            raise
        ledger = new_ledger(parents)
        self._virtuals[script.name] = ledger.count(self._virtuals.get(script.name, ()))
        try:
            groups = [ExtensionGroup(parent, range(len(parent.extensions))) for parent in ledger.parents]
            yield from self._scheduler.run(script, groups, ledger)
        finally:
            ledger.suspect(script.name)
            ledger.skip_remaining()
        if not self._settings.reduce:
            return ledger.records
        driver = self._driver
        return group(
            ledger.records, store.by_plan[EMPTY], restarts=driver.restarts, cancels=driver.asynchronous
        )
