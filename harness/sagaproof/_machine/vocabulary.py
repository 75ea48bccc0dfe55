"""The tools, argument values and concurrent writes that a machine can choose from.

They are discovered before anything is drawn and never change afterwards, so that an example replays.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field

from sagaproof._machine.arguments import Signature
from sagaproof._machine.routes import Routes
from sagaproof._machine.working_calls import WorkingCalls
from sagaproof._model.script import Script

Signatures = Mapping[str, Signature]
"""The arguments of each tool or operation, by name."""


@dataclass(frozen=True, slots=True)
class Vocabulary:
    """The known tools and arguments of an agent.

    Attributes:
        tools: The tools that the rules call.
        irreversible: Those of them that cannot be undone.
        writes: The operations that other clients can call.
        scripts: The known scripts.
        offered: All the tools that the agent declares.
        raised: The exception that the saga raises without any call, if there is one.
        routes: The handoffs between the tools of a model.
        working: The calls that worked in probe runs.
        write_tools: The tools that are expected to have an effect, each with the reason.
        opaque_tools: The tools that may write, but made no call that could show it.
        excluded: The tools that the rules cannot call, each with the reason.
        is_restricted: Whether the user has listed the tools to call.
        unmodelled: Those of the excluded tools that need a route or a parameter which a dialect lacks.
        excluded_writes: Those of the excluded tools that are expected to have an effect.
        exceptions: The exception behind the failure of a tool in probe runs, with its place.
        deferred: The tools whose effect comes only when the saga ends.
        has_effect: Whether any probe run had an effect.
        needs_new_ids: The tools that are refused after a step unless they get the id that it has returned.
    """

    tools: Signatures
    irreversible: tuple[str, ...]
    writes: Signatures
    scripts: tuple[Script, ...]
    offered: tuple[str, ...]
    raised: str
    routes: Routes
    working: Mapping[str, WorkingCalls]
    write_tools: Mapping[str, str]
    opaque_tools: tuple[str, ...]
    excluded: Mapping[str, str]
    is_restricted: bool
    unmodelled: tuple[str, ...] = ()
    excluded_writes: tuple[str, ...] = ()
    exceptions: Mapping[str, tuple[str, str]] = field(default_factory=dict)
    deferred: frozenset[str] = frozenset()
    has_effect: bool = False
    needs_new_ids: set[str] = field(default_factory=set)
