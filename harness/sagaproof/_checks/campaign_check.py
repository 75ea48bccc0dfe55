"""The interface of a check that compares the runs of a campaign.

It sees one history at a time, and extracts what it needs to remember.
"""

from typing import Any, Protocol, runtime_checkable

from sagaproof._checks.protocol import Facts, RunCheck, Verdict
from sagaproof._model.history import History


class Fold(Protocol):
    """The state of a campaign check during one campaign."""

    def observe(self, history: History) -> None:
        """Process one run. Each history arrives once, in order, and must not be retained."""

    def conclude(self) -> Verdict:
        """Return the verdict. This is called once, at the end, even if the campaign was cut short.

        A violation names the `run` that shows it and optionally a run `beside` it, each as
        `(history.script.name, history.plan)`. Its `calls` belong to `run`.
        """


@runtime_checkable
class JoinedFold(Fold, Protocol):
    """A picklable fold that workers can compute in parts.

    For any other fold, workers send whole histories, which is much slower.
    """

    def join(self, later: Any) -> None:
        """Merge another instance that observed the following runs."""


@runtime_checkable
class CampaignCheck(Protocol):
    """A check that compares the runs of a campaign. `slug` names it in output, docs and settings.

    `applies` and `faults_needed` are as for `RunCheck`. A check may implement both protocols. A replay skips
    a campaign check unless it is given a second run.
    """

    slug: str

    def applies(self, facts: Facts) -> bool:
        """Return whether the check is relevant to this saga."""

    def begin(self) -> Fold:
        """Return a new fold for a new campaign."""


type Check = RunCheck | CampaignCheck
"""A run check, a campaign check, or both."""
