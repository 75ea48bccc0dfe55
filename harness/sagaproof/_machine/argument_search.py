"""Search for the arguments with which each write tool has an effect, and each other tool succeeds.

The candidates are tried alone first. A tool for which none works is then tried after related tools, with
their arguments and results, as `cancel_order` needs the id that `create_order` returned.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from itertools import count, islice
from typing import Any, Final

from sagaproof._machine.arguments import UNKNOWN, Argument, ResultField, Signature
from sagaproof._machine.known_values import Fields, Label, similarity
from sagaproof._machine.live_run import LiveRun, MadeCall
from sagaproof._machine.probes import Probed, Prober
from sagaproof._machine.working_calls import SameArgument, WorkingCalls, filled, ready_arguments
from sagaproof._model.result_paths import Scalar, scalars_of
from sagaproof._words import is_id, is_reference, nouns

_TRIES_ALONE: Final = 12
_TRIES_AFTER: Final = 4
_TRIES_TO_READ: Final = 4
_PREDECESSORS_MAX: Final = 3
_VARIANTS_MAX: Final = 4
_CHAIN_MAX: Final = 3

Arguments = Mapping[str, Any]


def first_arguments(signature: Signature) -> dict[str, Any]:
    """Return the most plausible arguments for a call at the start of a run."""
    return next(_combinations(signature, {}))


class ArgumentSearch:
    """Fills `working`. `succeeded` has an example call of each tool that is known to succeed."""

    def __init__(self, prober: Prober, is_write: Callable[[str], bool | None]) -> None:
        self.working: dict[str, WorkingCalls] = {}
        self.succeeded: dict[str, MadeCall] = {}
        self._prober = prober
        self._is_write = is_write
        self._tried: set[tuple[str, str]] = set()
        self._indexed: dict[str, MadeCall] = {}
        self._suppliers = Fields()
        """The arguments and result fields of the `_indexed` calls, with their tool as the value."""

    def alone(self, tool: str, signature: Signature) -> None:
        """Search for arguments that work at the start of a run."""
        if tool in self.working or (tool, "") in self._tried:
            return
        self._tried.add((tool, ""))
        tries = _TRIES_TO_READ if self._is_write(tool) is False else _TRIES_ALONE
        self._try(tool, signature, "", islice(_combinations(signature, {}), tries))
        if self._is_write(tool) and (unused := _unused_arguments(signature)) != first_arguments(signature):
            self._try(tool, signature, "", [unused])
        if self._is_write(tool):
            self._try(tool, signature, "", islice(_with_one_option(signature), _TRIES_ALONE))

    def after_others(self, signatures: Mapping[str, Signature]) -> None:
        """Search for a tool that must come first, for each of these that has not worked alone."""
        for _ in range(_CHAIN_MAX):
            for tool, signature in signatures.items():
                if self._is_settled(tool):
                    continue
                for earlier in self._related(tool, signature):
                    if tool not in self.working and (tool, earlier.tool) not in self._tried:
                        self._tried.add((tool, earlier.tool))
                        candidates = _combinations(signature, _carried(tool, signature, earlier))
                        self._try(tool, signature, earlier.tool, islice(candidates, _TRIES_AFTER))

    def forget(self, tool: str) -> None:
        """Search again for a tool, since its arguments or its responses have changed."""
        self._tried = {pair for pair in self._tried if pair[0] != tool}

    def _is_settled(self, tool: str) -> bool:
        if tool in self.working:
            return True
        is_write = self._is_write(tool)
        # A tool that has neither a known verb nor arguments to get wrong has shown all that it does.
        return tool in self.succeeded and (
            is_write is False or (is_write is None and not any(map(is_id, self.succeeded[tool].args)))
        )

    def _related(self, tool: str, signature: Signature) -> list[MadeCall]:
        """Return calls of the tools that most likely prepare this one."""
        others = [earlier for earlier in self.succeeded.values() if earlier.tool != tool]
        writers = {name for name, calls in self.working.items() if calls.writes}
        uses = Counter(word for name in self.succeeded for word in set(nouns(name)))
        most_carried = self._most_carried(tool, signature)

        def rank(position: int, carried: int) -> tuple[float, int]:
            name = others[position].tool
            # A rare word, such as "comment", says more than a verb or a prefix that many tools share.
            shared = sum(1 + 1 / uses[word] for word in dict.fromkeys(nouns(tool)) if word in nouns(name))
            return -(2 * carried + shared + 2 * (name in writers)), position

        # Reading a result is what takes time, so read only those that can still be among the best.
        best: list[tuple[float, int]] = []
        for at_best in sorted(rank(at, most_carried[earlier.tool]) for at, earlier in enumerate(others)):
            if len(best) == _PREDECESSORS_MAX and best[-1] < at_best:
                break
            earlier = others[position := at_best[1]]
            carried = len(_carried(tool, signature, earlier)) if most_carried[earlier.tool] else 0
            if carried or earlier.tool in writers:
                best = sorted([*best, rank(position, carried)])[:_PREDECESSORS_MAX]
        # A tool that is no read and shows no effect may change the session, as a login does.
        unexplained = (
            one for one in others if one.tool not in writers and self._is_write(one.tool) is not False
        )
        return [*(others[position] for _, position in best), *islice(unexplained, _PREDECESSORS_MAX)]

    def _most_carried(self, tool: str, signature: Signature) -> Counter[str]:
        """Return for each tool that has succeeded how many of these arguments its call can supply at most."""
        for earlier in self.succeeded.values():
            if self._indexed.get(earlier.tool) is not earlier:
                self._indexed[earlier.tool] = earlier
                for name in earlier.args:
                    self._suppliers.add(Label(name, earlier.tool), earlier.tool)
                for scalar in scalars_of(earlier.result):
                    self._suppliers.add(_field_of(earlier, scalar), earlier.tool)
        counts: Counter[str] = Counter()
        for name, argument in signature.items():
            if argument.is_listed:
                continue
            if is_id(name):
                counts.update(self.succeeded.keys())
            elif argument.is_guess:
                fields = self._suppliers.candidates(Label(name, tool))
                counts.update({supplier for field in fields for supplier in self._suppliers.values[field]})
        return counts

    def _try(self, tool: str, signature: Signature, after: str, candidates: Iterable[Arguments]) -> None:
        """Try candidates until one works. The others leave the world as it was, so they share runs."""
        prober, candidates = self._prober, list(candidates)
        waiting = list(candidates)
        while waiting and tool not in self.working and tool not in prober.errors and not prober.is_exhausted:
            left = len(waiting)
            with prober.run() as run:
                earlier = self._prepare(run, after) if after else None
                while waiting and run.can_call(tool) and tool not in self.working:
                    arguments = waiting.pop(0)
                    if (args := filled(arguments, earlier)) is None:
                        continue
                    probed = prober.call(run, tool, args)
                    if probed.activity.has_effect and not run.is_running and len(waiting) < left - 1:
                        # The write may be the application's reaction to its turn limit. A new run will tell.
                        waiting.insert(0, arguments)
                        break
                    if probed.made is not None and (probed.activity.has_effect or tool not in self.succeeded):
                        self.succeeded[tool] = probed.made
                    if probed.activity.has_effect:
                        self._learn(run, tool, signature, arguments, after, earlier, probed)
                    elif probed.made is not None and self._is_write(tool) is False:
                        self.working[tool] = WorkingCalls((arguments,), after, writes=False)
            if tool in prober.repair_responses():
                waiting = list(candidates)
            elif len(waiting) == left:  # the tool cannot be reached
                return

    def _prepare(self, run: LiveRun, tool: str) -> MadeCall | None:
        """Make a call that works, after those that it needs."""
        args: Arguments | None = self.succeeded[tool].args
        if tool in self.working:
            if after := self.working[tool].after:
                self._prepare(run, after)
            args = next(ready_arguments(tool, self.working, run.made()), None)
        return None if args is None or not run.can_call(tool) else self._prober.call(run, tool, args).made

    def _learn(  # noqa: PLR0917  # the state of one try
        self,
        run: LiveRun,
        tool: str,
        signature: Signature,
        arguments: Arguments,
        after: str,
        earlier: MadeCall | None,
        probed: Probed,
    ) -> None:
        """Record a call that had an effect. If its repetition has none, search for others that do."""

        def has_effect(candidate: Arguments) -> bool:
            args = filled(candidate, earlier)
            return args is not None and self._prober.call(run, tool, args).activity.has_effect

        working = WorkingCalls((arguments,), after, deletes=probed.activity.deletes)
        self.working[tool] = working
        if not run.can_call(tool) or has_effect(arguments):
            return
        variants = islice(_variants(signature, arguments), _VARIANTS_MAX)
        found = [variant for variant in variants if run.can_call(tool) and has_effect(variant)]
        self.working[tool] = working._replace(arguments=(arguments, *found), is_repeatable=False)


def _literals(name: str, argument: Argument) -> list[Any]:
    """Return the candidates that need no earlier call.

    An unknown id is of no use. An unknown text is, because an update to the present value changes nothing.
    """
    values = [value for value in argument.values if not isinstance(value, ResultField)]
    return [value for value in values if value != UNKNOWN or not is_id(name)] or [UNKNOWN]


def _combinations(signature: Signature, carried: Mapping[str, Sequence[Any]]) -> Iterator[dict[str, Any]]:
    """Yield arguments by the sum of the ranks of their values. `carried` values replace the others.

    The optional arguments count as one more argument: all are omitted, or all get their value of one rank.
    An update often changes nothing without them.
    """
    values = {name: carried.get(name) or _literals(name, argument) for name, argument in signature.items()}
    required = [name for name in signature if not signature[name].is_optional or name in carried]
    optional = [name for name in signature if name not in required]
    sizes = [len(values[name]) for name in required] + [3 if optional else 1]
    for total in count():
        if total > sum(sizes) - len(sizes):
            return
        for *ranks, optional_rank in _ranks(sizes, total):
            args = {name: values[name][rank] for name, rank in zip(required, ranks, strict=True)}
            for name in optional if optional_rank else ():
                args[name] = values[name][min(optional_rank, len(values[name])) - 1]
            yield args


def _with_one_option(signature: Signature) -> Iterator[dict[str, Any]]:
    """Yield arguments with a single optional one. With all of them, one wrong guess fails the call."""
    required = first_arguments(signature)
    optional = [name for name in signature if name not in required]
    for name in optional if len(optional) > 1 else ():
        yield {**required, name: _literals(name, signature[name])[0]}


def _unused_arguments(signature: Signature) -> dict[str, Any]:
    """Return plausible arguments with texts that no row has yet, as a tool that registers someone needs."""
    args = first_arguments(signature)
    for name, value in args.items():
        if isinstance(value, str) and not signature[name].is_listed and not is_reference(name):
            # Both changes keep the form of a phone number or an email address.
            ends_in_digit = value[-1:].isdecimal()
            args[name] = value[:-1] + str((int(value[-1]) + 5) % 10) if ends_in_digit else f"new{value}"
    return args


def _ranks(sizes: Sequence[int], total: int) -> Iterator[tuple[int, ...]]:
    """Yield the tuples of indexes below `sizes` that add up to `total`."""
    if not sizes:
        yield from [()] if not total else []
        return
    rest = sum(sizes[1:]) - len(sizes[1:])
    for first in range(max(0, total - rest), min(total, sizes[0] - 1) + 1):
        for others in _ranks(sizes[1:], total - first):
            yield (first, *others)


def _variants(signature: Signature, arguments: Arguments) -> Iterator[dict[str, Any]]:
    """Yield arguments that differ from these in one value, the most plausible values first."""
    others = {
        name: [value for value in _literals(name, signature[name]) if value != given]
        for name, given in arguments.items()
        if not isinstance(given, SameArgument | ResultField)
    }
    for rank in range(max(map(len, others.values()), default=0)):
        for name, values in others.items():
            if rank < len(values):
                yield {**arguments, name: values[rank]}


def _carried(tool: str, signature: Signature, earlier: MadeCall) -> dict[str, list[Any]]:
    """Return references to the results and arguments of an earlier call that suit each argument."""
    scalars, carried = list(scalars_of(earlier.result)), {}
    for name, argument in signature.items():
        if argument.is_listed:
            continue
        label = Label(name, tool)
        ranked: list[tuple[int, Any]] = [
            (similarity(label, Label(given, earlier.tool)), SameArgument(given))
            for given, value in earlier.args.items()
            if argument.suits(value) and (is_id(name) or argument.is_guess)
        ]
        for scalar in scalars if is_id(name) or argument.is_guess else ():
            if argument.suits(scalar.value) and " " not in str(scalar.value):
                field = _field_of(earlier, scalar)
                # Any id that the call returned is worth a try.
                rank = max(similarity(label, field), int(is_id(name) and field.name == "id"))
                ranked.append((rank, ResultField(earlier.tool, scalar.path)))
        ranked.sort(key=lambda pair: -pair[0])
        if references := [reference for rank, reference in ranked if rank]:
            carried[name] = references[:_TRIES_AFTER]
    return carried


def _field_of(call: MadeCall, scalar: Scalar) -> Label:
    return Label(scalar.name or "id", f"{call.tool} {scalar.context}")
