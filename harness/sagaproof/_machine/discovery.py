"""Discover the vocabulary of a machine, with fault-free probe runs that are the same in each session.

Each tool is called once, which shows the handoffs, the tools behind them and the results of reads. Then the
arguments are searched for with which the write tools have an effect. Calls that fail are followed up in
`learning/`.
"""

from collections.abc import Iterable, Mapping, Sequence
from difflib import get_close_matches
from itertools import cycle, islice
from typing import Any, Final

from sagaproof._drivers.frameworks.messages import GIVE_UP
from sagaproof._machine.argument_search import ArgumentSearch, first_arguments
from sagaproof._machine.arguments import Arguments, Signature
from sagaproof._machine.budget import SearchStopped
from sagaproof._machine.known_values import VALUES_MAX, KnownValues, Label
from sagaproof._machine.learning.argument_repairs import ArgumentRepairs
from sagaproof._machine.learning.known_scripts import learn_from_script
from sagaproof._machine.learning.learner import Learner
from sagaproof._machine.live_run import LiveRun, MadeCall
from sagaproof._machine.probes import Probed, Prober
from sagaproof._machine.references import by_call_id
from sagaproof._machine.routes import Offer, Routes
from sagaproof._machine.run_script import ScriptRuns
from sagaproof._machine.schemas import ArgumentSchema, CannotGenerate, schema_of
from sagaproof._machine.tool_effects import count_calls, count_effects, is_declared_write
from sagaproof._machine.vocabulary import Signatures, Vocabulary
from sagaproof._model.claim import Claim
from sagaproof._model.event import Responded, Wrote
from sagaproof._model.history import History
from sagaproof._model.operation import EffectClass
from sagaproof._model.script import Script
from sagaproof._rest.objects import example_rows
from sagaproof._run.stale_conversation import StaleConversation
from sagaproof._run.unmodelled import UnusableResponse
from sagaproof._wire.vendor import NotModelled
from sagaproof._words import is_named_write, may_be_handoff
from sagaproof.errors import LeakError, UsageError, suggest

_JSON_TYPES: Final = {str: "string", int: "integer", bool: "boolean"}
_OFFERS_MAX: Final = 32
_TURNS_PROBED: Final = 26
"""More turns than the common limits allow, and than an example with default settings takes."""

Listed = Mapping[str, Mapping[str, Sequence[Any]]]


def discover(
    trials: ScriptRuns, tools: Listed, irreversible: Iterable[str], scripts: Sequence[Script]
) -> Vocabulary:
    """Return the vocabulary of a machine. If the user lists `tools`, only those are called.

    Raises `UsageError` if no tool can be called, or if a name is wrong.
    """
    names = tuple(irreversible)
    try:
        return _Discovery(trials, tools, names, scripts).vocabulary()
    except StaleConversation:
        trials.runner.use_new_conversation_ids()
        return _Discovery(trials, tools, names, scripts).vocabulary()


class _Discovery:
    def __init__(
        self, trials: ScriptRuns, listed: Listed, irreversible: Sequence[str], scripts: Sequence[Script]
    ) -> None:
        self._trials = trials
        self._listed = listed
        self._irreversible = irreversible
        self._scripts = scripts
        self._plays_model = bool(getattr(trials.subject.driver, "plays_model", False))
        self._known = KnownValues()
        self._arguments = Arguments(listed, scripts, self._known)
        self._routes = Routes()
        self._learner = Learner(trials, self._routes)
        self._prober = Prober(trials, self._routes, self._learner, self._is_write)
        self._tried_harder: set[str] = set()
        self._search = ArgumentSearch(self._prober, self._is_write)
        self._declared: dict[str, Any] = {}
        self._unsupported: dict[str, UsageError] = {}
        self._surveyed: set[tuple[str, Offer | None]] = set()
        self._deferred: set[str] = set()
        """The tools whose effect comes only when the saga ends."""
        self._usual_effects = 0

    def vocabulary(self) -> Vocabulary:
        history = self._run_without_calls()
        self._usual_effects = count_effects(history)
        # A forced tool runs even without a script, and its calls are not the application's own.
        if self._plays_model and not getattr(self._trials.subject.driver, "forces_tool", False):
            self._routes.application_calls = count_calls(history.events, history.operations)
        self._update_declared()
        for event in history.of(Wrote):
            self._known.add_write(event)
        has_rest = bool(self._learner.fakes)
        if has_rest:
            self._known.add_rows("", example_rows())
        writes = self._concurrent_writes(history)
        raised = next((f"{error.type}: {error.text}" for error in history.ending.errors), "")
        if not self._names():
            raise UsageError(
                f"the agent raised {raised}" if raised else "the agent has no declared tools",
                where=self._trials.subject.name,
                advice="Set tools = {name: {argument: [values]}}, or scripts= with some calls. If the agent "
                "takes a model, wrap it for its framework, as in agents.langgraph(factory).",
            )
        try:
            if self._plays_model or self._prober.databases or self._open_signatures():
                self._probe()
            self._call_the_rest()
            if has_rest:
                self._learn_remaining_responses()
        except SearchStopped:  # the search stops at once too, and says why
            pass
        else:
            self._reject_wrong_names()
        signatures = self._signatures(filter(self._is_reachable, self._names()))
        errors = {**self._unsupported, **self._prober.errors}
        self._reject_if_nothing_is_left(signatures, errors)
        return Vocabulary(
            tools=signatures,
            irreversible=tuple(filter(self._is_irreversible, signatures)),
            writes=writes,
            scripts=tuple(map(by_call_id, self._scripts)),
            offered=tuple(self._declared),
            raised=raised,
            routes=self._routes,
            working={name: calls for name, calls in self._search.working.items() if name not in errors},
            write_tools={name: why for name in signatures if (why := self._why_write(name))},
            opaque_tools=tuple(filter(self._is_opaque, signatures)),
            excluded={
                name: str(errors.get(name, "no request to the model offered it"))
                for name in self._names()
                if name not in signatures and (name in errors or name not in self._declared or self._listed)
            },
            is_restricted=bool(self._listed),
            unmodelled=tuple(name for name in self._names() if isinstance(errors.get(name), NotModelled)),
            excluded_writes=tuple(name for name in self._names() if name in errors and self._why_write(name)),
            exceptions={name: shown for name in self._names() if (shown := self._learner.exception_of(name))},
            deferred=frozenset(self._deferred),
            has_effect=bool(self._deferred) or any(calls.writes for calls in self._search.working.values()),
        )

    # Probe runs

    def _run_without_calls(self) -> History:
        """The agent may fail before its first turn, as a server does that asks for its own account."""
        script = Script("nothing")
        try:
            history = self._trials.fault_free(script)
        except UsageError as error:
            if isinstance(error, LeakError | StaleConversation) or not self._learner.repair_start():
                raise
        else:
            if not history.ending.errors or not self._learner.repair_start():
                return history
        return self._trials.fault_free(script)

    def _probe(self) -> None:
        self._begin()
        self._survey()
        self._find_turn_limit()
        while True:
            # Reads come first, since their results supply the arguments of the others.
            for tool in sorted(self._open_signatures(), key=lambda name: self._is_write(name) is not False):
                self._search.alone(tool, self._signatures([tool]).get(tool, {}))
                if (made := self._search.succeeded.get(tool)) and not self._is_write(tool):
                    self._add_result(made)
            self._search.after_others(self._open_signatures())
            # A call with the right arguments may have unlocked more tools.
            if not self._survey() and not self._try_harder():
                return

    def _try_harder(self) -> bool:
        """Follow the errors of each tool that has not worked yet. Return whether any now gets further."""
        is_further = False
        for tool in self._learner.failing_tools():
            if tool in self._tried_harder or not self._may_improve(tool):
                continue
            self._tried_harder.add(tool)
            fixed = {*self._listed.get(tool, ()), *self._arguments.seen.get(tool, ())}
            repairs = ArgumentRepairs(tool, self._declared.get(tool), fixed, self._arguments.plausible)
            is_write = self._is_write(tool)
            # A tool such as `manage_users` may write with other arguments than those that have succeeded.
            must_write = tool in self._search.succeeded if is_write is None else is_write
            args = self._learner.try_harder(tool, repairs, must_write=must_write)
            if args is not None:
                is_further = True
                self._arguments.learn_values(tool, args)
                self._prober.forget_unusable_response(tool)
                self._search.forget(tool)
        return is_further

    def _may_improve(self, tool: str) -> bool:
        is_explained = tool in self._routes.handoffs or tool in self._deferred
        if is_explained or tool in self._prober.proven or tool not in self._names():
            return False
        return isinstance(self._prober.errors.get(tool), UnusableResponse | None)

    def _begin(self) -> None:
        """Find the first offer and the stages of a pipeline, and read the rows that the set-up leaves."""
        if self._plays_model:
            run = LiveRun(self._trials, self._routes)
            run.abandon()
            self._routes.needs_thread = run.was_cut_short
        with self._prober.run():
            for database in self._prober.databases:
                for table, rows in database.sample(VALUES_MAX):
                    self._known.add_rows(table, rows)

    def _survey(self) -> bool:
        """Call each new tool, and each handoff in each offer. Return whether there was any."""
        count = len(self._surveyed)
        while (pending := self._next_to_survey()) is not None:
            self._surveyed.add(pending)
            self._call_once(*pending)
        return len(self._surveyed) > count

    def _next_to_survey(self) -> tuple[str, Offer | None] | None:
        self._update_declared()
        if not self._plays_model:
            names = (name for name in self._names() if (name, None) not in self._surveyed)
            return next(((name, None) for name in names if self._is_open(name)), None)
        # A tool that the user has left out is called only in search of one that is listed.
        is_searching = not all(map(self._is_reachable, self._listed))
        wanted, called = set(self._names()), {name for name, _ in self._surveyed}
        pending = [
            (name, offer)
            for offer in self._routes.offers[:_OFFERS_MAX]
            for name in self._declared
            if name in offer and (name, offer) not in self._surveyed
            if name in self._routes.handoffs or (name not in called and (is_searching or name in wanted))
        ]
        if is_searching:
            pending.sort(key=lambda pair: not may_be_handoff(pair[0]))
        return pending[0] if pending else None

    def _call_once(self, tool: str, offer: Offer | None) -> None:
        signature = self._signatures([tool]).get(tool)
        if signature is None:
            return
        with self._prober.run() as run:
            if run.offer is not None and offer is not None:
                for handoff in self._routes.paths_from(run.offer).get(offer, ()):
                    self._prober.call(run, *handoff)
            probed = self._prober.call(run, tool, first_arguments(signature))
            self._finish(self._prober, run, probed)
            if probed.error and self._arguments.learn_choices(tool, signature, probed.error):
                self._surveyed.discard((tool, offer))  # the next error may be about another argument
            if probed.made is not None:
                self._search.succeeded.setdefault(tool, probed.made)
                # The id that a queued call returns names nothing in another run.
                if not self._is_write(tool) and tool not in self._deferred:
                    self._add_result(probed.made)
        if tool in self._prober.repair_responses():
            self._surveyed.discard((tool, offer))
            self._search.succeeded.pop(tool, None)

    def _finish(self, prober: Prober, run: LiveRun, probed: Probed) -> None:
        """End the run of a single call, and note whether its effect has come only now."""
        has_more_effects = prober.finish(run) > self._usual_effects
        if has_more_effects and not probed.activity.has_effect and probed.made is not None:
            self._deferred.add(probed.made.tool)

    def _add_result(self, made: MadeCall) -> None:
        self._known.add_result(made.tool, made.args, made.result, self._prober.ids_served.get(made.tool))

    def _call_the_rest(self) -> None:
        """Call the tools that needed no probe. One may be deferred, or need what a dialect cannot serve."""
        prober = Prober(self._trials, self._routes, self._learner, self._is_write)
        for tool, signature in self._signatures(self._names()).items():
            while not self._prober.has_called(tool):
                with prober.run() as run:
                    self._finish(prober, run, prober.call(run, tool, first_arguments(signature)))
                if tool not in prober.repair_responses():
                    break
        self._prober.proven |= prober.proven
        for tool, error in prober.errors.items():
            if isinstance(error, NotModelled):
                self._prober.errors[tool] = error

    def _learn_remaining_responses(self) -> None:
        """Learn from what the search for arguments has left out: scripts, their tools, and rollbacks."""
        prober = Prober(self._trials, self._routes, self._learner, self._is_write)
        for script in self._scripts:
            learn_from_script(prober, script)
        self._prober.proven |= prober.proven
        self._try_harder()
        self._learner.repair_rollbacks()

    def _find_turn_limit(self) -> None:
        """Call tools until the agent stops asking the model, which most do after a number of turns.

        It may also stop because a call was refused, as a repetition often is. So a limit has to show with
        another order of calls too.
        """
        calls = [made for made in self._search.succeeded.values() if made.tool not in self._routes.handoffs]
        if not self._plays_model or not calls:
            return
        calls.sort(key=lambda call: bool(self._is_write(call.tool)))
        turns = self._turns_until_end(calls[:1])
        if turns is None or (calls[1:] and turns != self._turns_until_end([*calls[1:3], calls[0]])):
            return
        has_give_up = any(GIVE_UP in offer for offer in self._routes.offers)
        self._routes.turns_max = max(1, turns - has_give_up)

    def _turns_until_end(self, calls: Sequence[MadeCall]) -> int | None:
        """Make calls in a cycle. Return how many turns succeed, or None if no limit has ended the run."""
        turns: int | None = None
        # What the agent does at its limit, such as a rollback, says nothing about the last tool.
        prober = Prober(self._trials, self._routes, self._learner, self._is_write)
        try:
            with prober.run() as run:
                log, began = self._trials.runner.world.state.log, 0
                try:
                    for made in islice(cycle(calls), _TURNS_PROBED * len(calls)):
                        if run.can_call(made.tool) and run.turns < _TURNS_PROBED:
                            began = len(log)
                            prober.call(run, made.tool, made.args)
                finally:
                    first = next((event for event in log[began:] if isinstance(event, Responded)), None)
                    is_refused = first is not None and not first.ok
                    turns = None if run.is_running or is_refused else run.turns - 1
                if turns is not None:
                    turns += run.finish().claim is Claim.COMPLETED
        except UsageError as error:
            # An agent that returns in the middle of the conversation may have no known outcome.
            if turns is None or isinstance(error, StaleConversation):
                raise
        return turns

    # The tools

    def _update_declared(self) -> None:
        tools = getattr(self._trials.subject.driver, "tools", ())
        self._declared.update((tool.name, tool) for tool in tools if hasattr(tool, "name"))

    def _names(self) -> list[str]:
        return list(self._listed or {**self._arguments.seen, **self._declared})

    def _is_reachable(self, tool: str) -> bool:
        return not self._routes.offers or any(tool in offer for offer in self._routes.offers)

    def _signatures(self, tools: Iterable[str]) -> dict[str, Signature]:
        """Return the signatures of those tools that can be called, with the values that are known by now."""
        signatures = {}
        for tool in tools:
            if tool not in self._unsupported and tool not in self._prober.errors:
                try:
                    signatures[tool] = self._arguments.signature(tool, self._declared.get(tool))
                except CannotGenerate as error:
                    self._unsupported[tool] = error
        return signatures

    def _open_signatures(self) -> dict[str, Signature]:
        """Return the signatures of the tools for which the machine has to find out what works."""
        return self._signatures(filter(self._is_open, self._names()))

    def _is_open(self, tool: str) -> bool:
        is_explained = tool in self._routes.handoffs or tool in self._deferred
        return self._is_reachable(tool) and not is_explained and not self._is_shown(tool)

    def _is_shown(self, tool: str) -> bool:
        """Return whether the user has shown how to call a tool, so that it needs no probe runs."""
        if self._plays_model:
            # It is probed anyway, and listed values do not say which call has to come first.
            return tool in self._arguments.seen
        return self._arguments.are_given(tool, self._declared.get(tool))

    def _is_irreversible(self, tool: str) -> bool:
        declared = getattr(self._declared.get(tool), "cls", None)
        return tool in self._irreversible or declared == EffectClass.IRREVERSIBLE

    def _is_write(self, tool: str) -> bool | None:
        """Return whether a tool writes, or None if nothing says so or denies it."""
        if self._why_write(tool):
            return True
        says = (is_declared_write(self._declared.get(tool)), self._is_named_write(tool))
        return False if False in says else None

    def _is_named_write(self, tool: str) -> bool | None:
        """Read a name also without the prefix that all tools have, as in `zendesk_apply_macro`."""
        prefix, _, own = tool.partition("_")
        is_shared = len(self._declared) > 1 and all(name.startswith(f"{prefix}_") for name in self._declared)
        says = is_named_write(tool)
        return is_named_write(own) if says is None and is_shared else says

    def _is_opaque(self, tool: str) -> bool:
        is_explained = any(
            tool in group for group in (self._prober.callers, self._routes.handoffs, self._deferred)
        )
        return self._prober.has_called(tool) and not is_explained and self._is_write(tool) is None

    def _why_write(self, tool: str) -> str:
        """Return the reason to expect an effect while a tool runs, or an empty string."""
        if tool in self._deferred:
            return ""
        if tool in self._prober.writers:
            return "it sends writes"
        declared = is_declared_write(self._declared.get(tool))
        if declared or tool in self._irreversible:
            return "it is declared as one"
        if declared is None and tool not in self._routes.handoffs and self._is_named_write(tool):
            return "its name suggests it"
        return ""

    # Errors

    def _reject_wrong_names(self) -> None:
        where, declared = self._trials.subject.name, self._declared
        for tool, names in self._listed.items() if self._plays_model else ():
            # Another name may be offered in a state that the probes did not reach.
            if tool not in declared and get_close_matches(tool, declared, cutoff=0.9):
                raise UsageError(
                    f"tools names {tool!r}, which is not a tool", where=where, advice=suggest(tool, declared)
                )
            known = schema_of(declared.get(tool)).get("properties", {})
            for name in names if known else ():
                if name not in known:
                    raise UsageError(
                        f"{tool} has no argument {name!r}", where=where, advice=suggest(name, known)
                    )
        for name in self._irreversible:
            if name not in self._names():
                raise UsageError(
                    f"irreversible names {name!r}, which is not a tool",
                    where=where,
                    advice=suggest(name, self._names()),
                )

    def _reject_if_nothing_is_left(self, signatures: Signatures, errors: Mapping[str, UsageError]) -> None:
        """A tool that cannot be called is a gap, unless the user asked for it or no write is left to test."""
        can_write = self._deferred or any(map(self._is_write, signatures))
        for tool, error in errors.items():
            if signatures and isinstance(error, NotModelled):
                continue  # no mistake of the test. If the others write nothing, the machine is vacuous
            is_demanded = tool in self._listed or tool in self._arguments.seen
            if not signatures or (tool in self._prober.errors and (is_demanded or not can_write)):
                raise error
        if not signatures:
            raise UsageError(
                f"the model was never offered {' or '.join(self._names())}",
                where=self._trials.subject.name,
                advice=f"List some of these in tools: {', '.join(self._declared)}.",
            )

    def _concurrent_writes(self, history: History) -> Signatures:
        """Return the operations that set a state or can be reversed, except those of a vendor."""
        found = {}
        for system in self._trials.subject.systems.values():
            for declared in system.declarations().values():
                operation = declared.operation
                is_ordinary = operation.cls in {EffectClass.CONVERGENT, EffectClass.REVERSIBLE}
                if operation.escalates or operation.undoes or operation.vendor or not is_ordinary:
                    continue
                arguments = {}
                for name in sorted(declared.required):
                    json_type = _JSON_TYPES.get(next(iter(declared.types[name] or ()), object))
                    schema = ArgumentSchema({"type": json_type}, {})
                    arguments[name] = self._arguments.argument(Label(name, operation.name), schema)
                if arguments and operation.full in history.operations:
                    found[operation.full] = arguments
        return found
