"""Script elements for agents, and helpers for `AgentMachine`.

`IfFailed`, `Wait` and `OtherWrite` extend scripts. `recorded` turns the conversation of a real agent into a
script, and `around` generates its close variants: `@explore(scripts=[*around(RUN)], ...)`. `replay` runs one
script and plan of an explored test or a scenario; `sagaproof keep` writes such calls. `PROFILES` sets the
effort of a machine for each Hypothesis profile.
"""

from sagaproof._machine.recorded import around, recorded
from sagaproof._model.script import IfFailed, OtherWrite, Wait
lazy from sagaproof._api.agent_machine import PROFILES
lazy from sagaproof._api.campaigns import replay

__all__ = ["PROFILES", "IfFailed", "OtherWrite", "Wait", "around", "recorded", "replay"]
