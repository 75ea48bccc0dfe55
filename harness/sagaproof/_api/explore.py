"""The `@explore` decorator."""

import functools
import inspect
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any, Unpack, overload

from _sagaproof_options import ExploreOptions
from sagaproof._api.explored_test import ARGUMENTS, MARK, Exploration, parse_arguments
from sagaproof._api.pytest_compat import current_call
from sagaproof._api.registry import SystemSpec
from sagaproof._checks.campaign_check import Check
from sagaproof._drivers.tool_dispatcher import FedSaga
from sagaproof._model.event import Called
from sagaproof._model.script import Script
from sagaproof._sometimes.protocol import Sometimes
from sagaproof._wire.vendor import DialectSpec
from sagaproof.errors import UsageError
lazy from sagaproof._api.campaigns import explore_directly


@overload
def explore[**P](body: Callable[P, object], /) -> Callable[P, None]: ...
@overload
def explore[**P](
    *,
    saga: Callable[..., Any] | str | None = None,
    claim: Callable[..., object] | None = None,
    invariants: Iterable[Callable[..., object]] = (),
    independent: Iterable[str | tuple[str, str]] = (),
    attempts: Mapping[str, int] | None = None,
    checks: Iterable[Check] = (),
    sometimes: Iterable[Sometimes] = (),
    skip_checks: Mapping[str, str] | None = None,
    systems: Sequence[SystemSpec] | None = None,
    hosts: Mapping[str, str | Sequence[str]] | None = None,
    dialects: Mapping[str, DialectSpec] | None = None,
    allow_hosts: Sequence[str] = (),
    allow_fixtures: bool | Iterable[str] = False,
    when: Mapping[str, Callable[[Called], bool]] | None = None,
    agent: Callable[..., FedSaga] | None = None,
    recover: Callable[..., Any] | None = None,
    scripts: Iterable[Script] = (),
    redeliver: bool | Callable[..., Any] = False,
    saga_call: int | None = None,
    no_leftovers: Mapping[str, Sequence[str]] | None = None,
    state: Callable[..., object] | None = None,
    **options: Unpack[ExploreOptions],
) -> Callable[[Callable[P, object]], Callable[P, None]]: ...
def explore(
    body: Callable[..., object] | None = None,
    /,
    *,
    saga: Callable[..., Any] | str | None = None,
    claim: Callable[..., object] | None = None,
    invariants: Iterable[Callable[..., object]] = (),
    independent: Iterable[str | tuple[str, str]] = (),
    attempts: Mapping[str, int] | None = None,
    checks: Iterable[Check] = (),
    sometimes: Iterable[Sometimes] = (),
    skip_checks: Mapping[str, str] | None = None,
    systems: Sequence[SystemSpec] | None = None,
    hosts: Mapping[str, str | Sequence[str]] | None = None,
    dialects: Mapping[str, DialectSpec] | None = None,
    allow_hosts: Sequence[str] = (),
    allow_fixtures: bool | Iterable[str] = False,
    when: Mapping[str, Callable[[Called], bool]] | None = None,
    agent: Callable[..., FedSaga] | None = None,
    recover: Callable[..., Any] | None = None,
    scripts: Iterable[Script] = (),
    redeliver: bool | Callable[..., Any] = False,
    saga_call: int | None = None,
    no_leftovers: Mapping[str, Sequence[str]] | None = None,
    state: Callable[..., object] | None = None,
    **options: Unpack[ExploreOptions],
) -> Any:
    """Run the saga of a test under each plan of faults, and fail the test if a check is violated.

    With `saga`, the test is an ordinary one. Faults are injected while it calls the saga, and its assertions
    apply to the fault-free run. `level` then defaults to "basic".

    Without `saga`, the body takes the `world` fixture, sets it up, runs the saga and returns the reported
    outcome: None or "completed", "compensated", "escalated", "refused", or an object with one of these as its
    `.status`. It may be `async def`. Each run has a fresh world and event loop, and sleeps in virtual time.

    Outside pytest, calling the decorated function explores it and raises `AssertionError` on findings.

    Args:
        body: The test function, when the decorator is used without parentheses.
        saga: The function or method in which faults are injected. Returning means success and raising means
            failure. For a web handler, or a route such as "POST /checkout", the saga is the request of the
            test client and its status decides. For a Celery task, it is one message with its retries. For the
            class of a Temporal workflow, it is the first such workflow that the test starts.
        claim: Translates the result of the saga into a reported outcome, or into True for success and False
            for failure. If all its parameters are keyword-only, it gets those arguments of `saga` instead,
            also after an exception: `lambda *, order: order.status == "paid"`.
        invariants: Functions of the world that must hold at the end of each run. Each returns a bool or a
            message, or asserts. One with several parameters, or only keyword-only ones, gets `world`,
            `outcome` and the test's fixtures by name.
        independent: Steps whose compensations may run in any order: an operation glob, or a pair of globs
            for only the order between those two.
        attempts: The expected total number of attempts of a call, by operation glob: `{"billing.*": 4}`. The
            first glob that matches applies.
        checks: Custom checks, in addition to the built-in ones.
        sometimes: Custom `sagaproof.sometimes.Sometimes` properties: states that some run should reach.
        skip_checks: Built-in checks to omit, each with a reason: `{"slug": "reason"}`.
        systems: The systems of the world: registered names, "module:Class", classes, instances,
            `observed(...)` services or a `database(...)`. By default those of the project, or else all
            registered ones.
        hosts: The URLs at which your clients expect systems: `{"billing": "https://billing.acme.test/api"}`.
        dialects: The vendor APIs that systems speak: `{"billing": "stripe", "mail": "smtp"}`. Each is a
            registered name, "module:Class", a class, or "native" for the fake's own API.
        allow_hosts: Globs of real hosts that may be reached.
        allow_fixtures: The function-scoped fixtures that all runs share: their names, or True for all. The
            others are rebuilt for each run.
        when: Restricts faults to some calls: `{"billing.charge=503": lambda call: call.args["amount"] > 9}`.
            A call has `args`, `key`, `phase` and `point`.
        agent: Builds the dispatcher that receives the tool calls of `scripts`, and may take the world. The
            body then only sets up each run. For an agent in a framework, see `sagaproof.agents`.
        recover: The code that a new process runs after a crash, instead of the body; it may take the world.
            It returns the reported outcome or, with `agent`, the dispatcher that continues the script. Giving
            it enables crashes before and after each call and each write to `world.journal` or through
            `world.durable`.
        scripts: The tool calls of the agent. Each script is also explored cut short after each of its calls.
        redeliver: Whether the request may be delivered again: after a success, a failure or a crash. True
            repeats the call of `saga`. Otherwise pass the function that handles the request again; it may
            take the world. This enables crashes at every level. After a crash, a Celery task is delivered
            again only with `acks_late` and `reject_on_worker_lost`.
        saga_call: Which of the test's calls of `saga` to explore, counted from 1. By default the first.
        no_leftovers: The writes that must not stay after a failure, by its plan:
            `{"mail.send.1=422": ["billing.create_invoice"]}`. These plans are run at every level, and neither
            an exception nor a log record excuses such a write.
        state: Returns the data that a failed saga has to leave as it found it, apart from what it reports:
            `lambda shop: shop.stock`. Its parameters name fixtures of the test, or `world`. What it shows
            outranks what the requests to a mock suggest.
        **options: The options of the campaign, below. pytest's command line overrides them, and they override
            `[tool.sagaproof]`.

    Keyword Args:
        level: How much to test: "basic", "standard" or "strict". The default is "strict", or "basic" with
            `saga`. The other options apply on top of it. Without a level, a test with very many plans
            searches the lower levels first, and stops at one that fails.
        best_effort: Globs of operations that may fail without failing the saga. They need no compensation
            and are no pivot, but must not be duplicated.
        delivery: For writes without an idempotency key, by operation glob: `{"mail.send": "at-least-once"}`.
            A failure between such a call and its record causes a duplicate or a loss. "at-least-once" accepts
            the duplicate and "at-most-once" the loss. "at-least-once" also accepts releasing a marker, such
            as a Redis key set with `nx=True`, after an unknown outcome. The first glob that matches applies.
        fallbacks: Other ways to do the work of a step that fails, by operation glob:
            `{"cards.charge": "wallet.debit"}`, or a list of replacements. The same operation needs no entry.
        accept: Problems that do not fail the test, by id, each with a reason: `{"no-rollback": "reason"}`.
            They are still reported, and hide no other problem.
        faults: The maximum number of faults per run, from 0 to 5. The default is 2.
        statuses: The HTTP statuses to inject: "representative" (the default) or "all".
        durations: How many attempts a fault lasts: any of "once", "twice" and "all".
        families: Use only these fault families. "+name" adds a family or a fault to the defaults.
        exclude: Faults to omit, each with a reason: `{"mail.send=503": "reason"}`. Globs are allowed.
        runs: Stop after this many runs. Remaining plans make the test incomplete.
        seconds: Stop after this much real time. Remaining plans make the test incomplete.
        reduce: Whether to prune plans that look equivalent.
        seed: Selects the pruned plans that are audited.
        require_sometimes: The sometimes properties that must be reached for the test to be complete: their
            slugs, or True for all that apply.
        crash: How a process crashes: "simulated" (an exception) or "real" (SIGKILL in a fork).
        shard: Explore one share of the plans: "3/10" is the third of ten.
        coverage: Report the lines of compensation code that no fault reached.
        workers: The number of worker processes, or "auto" for one per core.
        executor: Where the workers run: "dask://HOST:PORT", or a "MODULE:FUNCTION" that returns an executor.
        fail_fast: Stop at the first problem that the baseline does not accept.
        redact: Additional field names whose values reports hide.

    Raises:
        UsageError: If an argument is unknown or invalid. One that has no effect fails the test.
    """
    given = dict(locals())  # first, while the parameters are the only locals
    if body is not None:
        _check_body(body)
    arguments = parse_arguments(
        {name: given[name] for name in ARGUMENTS}, options, "the arguments of @explore"
    )

    def decorate(body: Callable[..., object]) -> Callable[..., None]:
        _check_body(body)
        return _test_function(Exploration(body=body, **arguments))

    return decorate if body is None else decorate(body)


def _check_body(body: object) -> None:
    if not inspect.isfunction(body):
        raise UsageError(
            f"@explore was given {body!r}",
            advice="Put it on a test function, and pass options by keyword: @explore(faults=2).",
        )


def _test_function(exploration: Exploration) -> Callable[..., None]:
    body = exploration.body

    @functools.wraps(body)
    def explored(*args: Any, **kwargs: Any) -> None:
        # Never async, so that no other plugin wraps all the runs in one event loop.
        __tracebackhide__ = True
        call = current_call(body)
        if call is not None:
            call(args, kwargs)
            return
        explore_directly(exploration, args, kwargs)

    setattr(explored, MARK, exploration)
    return explored
