"""Script elements for agents, and helpers for `AgentMachine`.

`IfFailed`, `Wait` and `OtherWrite` extend scripts. `recorded` turns the conversation of a real agent into a
script, and `around` generates its close variants: `@explore(scripts=[*around(RUN)], ...)`. `replay` runs one
script and plan of an explored test or a scenario; `sagaproof keep` writes such calls. `PROFILES` sets the
effort of a machine for each Hypothesis profile.
"""

from importlib import import_module
from typing import TYPE_CHECKING, Any

from sagaproof._machine.recorded import around, recorded
from sagaproof._model.script import IfFailed, OtherWrite, Wait

if TYPE_CHECKING:
    from sagaproof._api.agent_machine import PROFILES
    from sagaproof._api.campaigns import replay

__all__ = ["PROFILES", "IfFailed", "OtherWrite", "Wait", "around", "recorded", "replay"]

_WHERE = {"PROFILES": "agent_machine", "replay": "campaigns"}


def __getattr__(name: str) -> Any:
    if name not in _WHERE:
        msg = f"module 'sagaproof.machine' has no attribute {name!r}"
        raise AttributeError(msg)
    # Imported on first use, because they load Hypothesis and pytest.
    return getattr(import_module(f"sagaproof._api.{_WHERE[name]}"), name)
