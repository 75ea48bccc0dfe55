"""Divide the time of an audit: every call site gets one fault before any gets a second."""

from collections.abc import Callable, Iterator
from typing import Final

from sagaproof._audit.call_sites import CallSites, Candidate, Site, sites_of
from sagaproof._audit.exploration import AuditedAction, Context, actions_of
from sagaproof._audit.results import ActionResult, SiteState, furthest
from sagaproof._sandbox import real_time

_SECONDS_OF_ONE_ACTION: Final = 60.0
_SHARE_OF_ONE_ACTION: Final = 0.2
"""An action that is not the last may take the longer of these: some seconds, or a part of the time."""

_WEIGHT_OF_SUSPECTS: Final = 5
"""Cheap verdicts come first, but one on a handler or a leftover is worth this many others."""


class Rounds:
    """The first round rejects each site once. The second records and judges all faults of each action.

    A site that an action could not explore goes to the next test that reaches it. `results` gets that of each
    action, and `states` has the progress of each site that was tried, by key.
    """

    def __init__(
        self,
        sites: CallSites,
        context: Context,
        seconds: float,
        results: list[ActionResult],
        on_progress: Callable[[str], None],
    ) -> None:
        self._sites, self._context = sites, context
        self._end = real_time.monotonic() + seconds
        self._half = self._end - seconds / 2
        self._share = max(_SECONDS_OF_ONE_ACTION, seconds * _SHARE_OF_ONE_ACTION)
        self._results, self._on_progress = results, on_progress
        self._untried = {candidate.number: candidate for candidate in sites.candidates()}
        self._taken: dict[AuditedAction, set[Site]] = {}
        self.states: dict[str, SiteState] = {}

    def run(self) -> None:
        """Explore until the time is up, or no test is left for the sites without a verdict."""
        try:
            while pending := self._first_round():
                self._second_round(pending)
        finally:
            for audited in self._taken:
                self._note(audited.states)
                audited.publish_unjudged()

    def _deadline(self) -> float:
        return min(self._end, real_time.monotonic() + self._share)

    def _has_time(self) -> bool:
        return real_time.monotonic() < self._end

    def _first_round(self) -> list[AuditedAction]:
        pending = []
        for audited, is_alone in self._chosen_actions():
            if not self._has_time():
                break
            self._on_progress(audited.result["name"])
            if is_alone:  # its exploration begins with one fault for each site
                self._second_round([audited])
                continue
            keys = [key for key in audited.result["sites"] if self.states.get(key) is not SiteState.FAULTED]
            if not keys:  # it only reaches them after other writes
                audited.waits_for_others = False
                pending.append(audited)
                continue
            audited.reject(keys, self._deadline())
            # Another fault may take another error path than the one that was stopped.
            reached = {SiteState.FAULTED, SiteState.STOPPED}
            if reached.isdisjoint(audited.states.values()):
                self._settle(audited, {SiteState.READ})
            else:
                self._note(audited.states)
                pending.append(audited)
            # If this round takes all the time, what it has found would never get a verdict.
            if real_time.monotonic() > self._half:
                urgent = [one for one in pending if one.has_finding]
                pending = [one for one in pending if not one.has_finding]
                self._second_round(urgent, is_last=False)
        return pending

    def _second_round(self, pending: list[AuditedAction], *, is_last: bool = True) -> None:
        pending.sort(key=lambda audited: audited.cost / (_WEIGHT_OF_SUSPECTS if audited.is_suspect else 1))
        pending.sort(key=lambda audited: not audited.has_finding)
        for audited in pending:
            if not self._has_time():
                break
            self._on_progress(audited.result["name"])
            audited.explore(self._end if is_last and audited is pending[-1] else self._deadline())
            self._settle(audited, {SiteState.EXPLORED, SiteState.READ})

    def _chosen_actions(self) -> Iterator[tuple[AuditedAction, bool]]:
        """Yield each action that has taken sites, and whether those are all that there are."""
        postponed = []
        for candidate in list(self._untried.values()):
            taken = self._sites.take(candidate) if self._has_time() else []
            if not taken:
                continue
            del self._untried[candidate.number]
            actions = self._actions_for(candidate, set(taken))
            for audited in actions:
                # The happy path says more about a site, and one of the other tests may have it.
                others = self._untried.values()
                audited.waits_for_others = any(self._taken[audited] & other.sites for other in others)
                yield audited, len(self._taken[audited]) == len(self._sites.all)
                if audited.is_postponed:
                    postponed.append(audited)
        for audited in postponed:
            self._taken[audited] = set(self._sites.reserve(self._taken[audited]))
            audited.result["sites"] = sorted({site.key for site in self._taken[audited]})
            if self._taken[audited]:
                yield audited, False

    def _actions_for(self, candidate: Candidate, taken: set[Site]) -> list[AuditedAction]:
        """Divide sites among the actions of a test, and return those that get any."""
        actions, search = actions_of(candidate.item, self._context, candidate.functions)
        reached = [sites_of(action.writes) for action in actions]
        # These follow the write of another action in the same statement of the test.
        by_key = taken.difference(*reached)
        chosen = []
        for action, sites in zip(actions, reached, strict=True):
            keys = {site.key for site in sites}
            own = {site for site in taken if site in sites or (site in by_key and site.key in keys)}
            taken = taken - own
            if own:
                audited = AuditedAction(candidate.item, action, self._context)
                audited.result["sites"] = sorted({site.key for site in own})
                self._taken[audited] = own
                self._results.append(audited.result)
                chosen.append(audited)
        search["sites"] = sorted({site.key for site in taken})
        self._note(dict.fromkeys(search["sites"], SiteState.NO_ACTION if actions else SiteState.ERROR))
        self._sites.give_back(taken)
        if chosen:
            chosen[0].result["runs"] += search["runs"]
        else:
            self._results.append(search)
        return chosen

    def _settle(self, audited: AuditedAction, final: set[SiteState]) -> None:
        self._note(audited.states)
        self._sites.give_back(
            site for site in self._taken[audited] if audited.states.get(site.key) not in final
        )

    def _note(self, states: dict[str, SiteState]) -> None:
        for key, state in states.items():
            self.states[key] = furthest(self.states.get(key, state), state)
