"""Play the user's scripts as probe runs, since their later calls need results that no single probe has."""

from collections.abc import Mapping
from typing import Any

from sagaproof._machine.live_run import MadeCall
from sagaproof._machine.probes import Prober
from sagaproof._machine.references import by_call_id
from sagaproof._model.result_paths import value_at
from sagaproof._model.script import Answer, Script, calls_of


def learn_from_script(prober: Prober, script: Script) -> None:
    """Play a script, and again each time that a response has been adapted to one of its calls."""
    while True:
        _play(prober, by_call_id(script))
        if not prober.repair_responses():
            return


def _play(prober: Prober, script: Script) -> None:
    made: dict[int | str, MadeCall] = {}
    with prober.run() as run:
        for call in (call for turn in script.calls for call in calls_of(turn)):
            try:
                args = _resolved(call.args, made)
            except LookupError:
                return
            if (success := prober.call(run, call.tool, args).made) is not None:
                made[call.call_id] = success


def _resolved(args: Mapping[str, Any], made: Mapping[int | str, MadeCall]) -> dict[str, Any]:
    return {
        name: value_at(made[value.step].result, value.field) if isinstance(value, Answer) else value
        for name, value in args.items()
    }
