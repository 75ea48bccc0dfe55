"""The versioned, immutable data model of a report. Class docstrings are published in `report.schema.json`."""

from typing import Final, Literal

from pydantic import Field, JsonValue

from sagaproof._checks.mistakes import Severity
from sagaproof._model.notice import GapKind, NoticeKind
from sagaproof._validation import Model

SCHEMA: Final = "sagaproof-report/4"
CheckState = Literal["held", "violated", "not reached", "not applicable"]


class Part(Model):
    """Base class of the immutable report models."""


class UndoLinePart(Part):
    """An executed line with its number of runs, the kinds of fault in them, and their smallest plan."""

    line: int
    runs: int
    faults: tuple[str, ...]
    plan: str


class UndoBranchPart(Part):
    """A branch that was taken, counted like a line. A negative `to` is an exit from the code at that line."""

    line: int
    to: int
    runs: int
    faults: tuple[str, ...]
    plan: str


class UndoCodePart(Part):
    """The compensation code in one function: all of it, or the blocks that call only compensations.

    `missing` and `missing_branches` were not reached by any run.
    """

    file: str
    function: str
    lines: tuple[UndoLinePart, ...]
    missing: tuple[int, ...]
    branches: tuple[UndoBranchPart, ...]
    missing_branches: tuple[tuple[int, int], ...]


class CodePart(Part):
    """Coverage of the compensation code that was called by a run or registered as an undo.

    `branch` is true if branches were measured. `unmeasured` lists the files that coverage.py omits.
    """

    branch: bool
    undos: tuple[UndoCodePart, ...]
    unmeasured: tuple[str, ...] = ()


class PrunedPart(Part):
    """The number of plans that a rule pruned, and whether the rule is sound or a heuristic."""

    rule: str
    plans: int
    certainty: Literal["sound", "heuristic"]


class TallyPart(Part):
    """The plans with k faults: reachable = run + pruned + skipped. `text` is the row as one line.

    `bound` qualifies `reachable`: exact, by_rule (counted through representatives) or lower (at least).
    `after_failure` of the skipped plans extend a plan that already fails, and leave the row complete.
    """

    k: int
    reachable: int
    bound: Literal["exact", "by_rule", "lower"]
    run: int
    pruned: int
    skipped: int
    audited: int
    mismatched: int
    complete: bool
    attempted: bool
    pruned_by: tuple[PrunedPart, ...] = ()
    after_failure: int = 0
    text: str

    @property
    def unfinished(self) -> int:
        """The number of plans that were to run and did not."""
        return self.skipped - self.after_failure if self.attempted else 0


class CheckPart(Part):
    """The number of runs in which a check passed, was violated or was not reached.

    A cross-run check is evaluated and counted once. `over_runs` is that verdict. In `vacuous` of the `held`
    runs, the check had nothing to decide. It is None if those were not counted.
    """

    check: str
    state: CheckState
    held: int
    violated: int
    not_reached: int
    over_runs: Literal["held", "violated", "not reached"] | None = None
    vacuous: int | None = None


class SometimesPart(Part):
    """A state that some run should reach: how many runs did, and how far the best one got.

    The run of `script` under `plan`, the campaign's `number`-th, was the first to meet `best` of the
    `stages`. Both are None if no run met any stage.
    """

    sometimes: str
    state: Literal["reached", "not reached", "too few faults", "not applicable"]
    count: int
    best: int
    stages: tuple[str, ...]
    script: str | None
    plan: str | None
    number: int = 0


class GridCellPart(Part):
    """One kind of fault at one class of points. The state "not applicable" is a blank in the grid.

    Of the `runs` with this fault here, `violated` violated a check and in `inert` it had no effect. Of the
    `pruned` plans, `suspect` have a representative that violates a check. `reason` explains an excluded,
    unreachable or skipped cell. `plan` and `script` are the smallest example of the state. For a pruned cell,
    `rule` is the pruning rule and `representative` the plan that ran instead.
    """

    state: Literal[
        "held", "violated", "pruned", "inert", "excluded", "unreachable", "skipped", "not applicable"
    ]
    glyph: str
    runs: int
    violated: int
    reason: str
    inert: int = 0
    pruned: int = 0
    suspect: int = 0
    plan: str | None = None
    script: str | None = None
    rule: str | None = None
    representative: str | None = None


class CellsPart(Part):
    """The number of grid cells in each state.

    `total` sums all states, `covered` = held + violated + inert + pruned, `coverable` = covered + skipped.
    """

    total: int = 0
    held: int = 0
    violated: int = 0
    inert: int = 0
    pruned: int = 0
    excluded: int = 0
    unreachable: int = 0
    skipped: int = 0
    covered: int = 0
    coverable: int = 0


class GridRowPart(Part):
    """A class of points, with one cell for each fault of the grid.

    `step` is the position of its operation in the fault-free run. Other operations come last.
    """

    operation: str
    phase: str
    attempt: str
    position: str
    cells: tuple[GridCellPart, ...]
    step: int = 0

    @property
    def key(self) -> tuple[str, str, str, str]:
        """The identity of the row: its class of points."""
        return (self.operation, self.phase, self.attempt, self.position)


class GridPart(Part):
    """The coverage grid: a row for each step and phase, a column for each kind of fault."""

    faults: tuple[str, ...]
    rows: tuple[GridRowPart, ...]


class ExclusionPart(Part):
    """A fault that was excluded at an operation, and the reason."""

    operation: str
    fault: str
    reason: str


class FaultPart(Part):
    """A fault of a plan: its 1-based number, its injection point and a description."""

    number: int
    point: str
    fault: str
    text: str


class Step(Part):
    """A row of a timeline. `at` is virtual time in seconds.

    A "call" covers consecutive attempts, starting at `attempt`, of the 1-based logical call `number`. `told`
    is what the client received, `happened` the effect, and `remark` a short form of it. `undoes` is the call
    that it compensates, `faults` the numbers of the faults it met, and `about` whether the finding refers to
    it.

    The other kinds are "landed" (a late effect), "slept", "wrote" (a change made by no call), "broke" (a
    violated invariant), "noted" (`attempts` writes to the saga's store from the `n`-th, summarized in
    `remark`), "died" (a crash), "spoiled" (a corrupted record), "restarted" (the `n`-th restart), "asked"
    (the agent's `n`-th tool call, with the response in `told`), "gave_up" (the agent), "event" (sent by a
    system), "logged" (an error in the saga's log) and "ended", which other rows may follow. An ending is
    `ok` if the saga returned an outcome of its own, other than a failure.

    With `world.together`, `saga` is the number of the saga that a row belongs to, or 0. A commit has a line
    in `rows` for each row that it changed.
    """

    kind: Literal[
        "call",
        "landed",
        "slept",
        "wrote",
        "broke",
        "noted",
        "died",
        "spoiled",
        "restarted",
        "asked",
        "gave_up",
        "event",
        "logged",
        "ended",
    ]
    at: float
    what: str
    number: int | None = None
    operation: str = ""
    n: int = 0
    phase: str = ""
    args: str = ""
    brief: str = ""
    key: str | None = None
    attempt: int = 1
    attempts: int = 0
    told: str = ""
    ok: bool = False
    happened: str = ""
    applied: int = 0
    remark: str = ""
    undoes: int | None = None
    undoes_certain: bool = True
    faults: tuple[int, ...] = ()
    about: bool = False
    site: str = ""
    saga: int = 0
    rows: tuple[str, ...] = ()

    @property
    def label(self) -> str:
        """The description, preceded by the call number if there is one."""
        return self.what if self.number is None else f"{self.number} {self.what}"


class WorldRow(Part):
    """A field, or a whole row if `field` is "", whose final value is unexpected.

    `changed`: it differs from the start and needs compensation. `differs`: it differs from the fault-free
    run.
    """

    system: str
    table: str
    key: str
    field: str
    before: JsonValue
    after: JsonValue
    fault_free: JsonValue
    changed: bool
    differs: bool


class Residue(Part):
    """An uncompensated effect of call `number`.

    `amount` is in minor units. `named` is true if an open escalation refers to the effect.
    """

    number: int
    operation: str
    ref: str | None
    amount: int | None
    key: str | None
    effect_class: int
    named: bool
    text: str


class ErrorPart(Part):
    """An exception in the chain that reached the caller. `number` is the call that failed with it."""

    type: str
    text: str
    number: int | None


class Case(Part):
    """An escalation: the call that opened it and its arguments."""

    number: int
    operation: str
    ref: str | None
    args: JsonValue


class ToldPart(Part):
    """The saga's reported outcome, how it ended, the errors its caller received, and its escalations."""

    claim: str | None
    how: str
    where: str
    errors: tuple[ErrorPart, ...]
    cases: tuple[Case, ...]


class TwinPart(Part):
    """The nearest plan under which the check passed, and the first step at which the runs differ.

    For a cross-run check it is the run that was compared with, and `script` is that run's script.
    """

    plan: str
    script: str | None = None
    step: str
    here: str
    there: str


class FindingPart(Part):
    """A violated check with its smallest plan. `plans` counts all plans that show it.

    `help` is the command that explains a built-in check. `known` is the reason given by a valid baseline
    entry, if one matches. `origin` says whether the script was given by the user, or generated by an
    `AgentMachine` and then possibly shrunk. Unless it was given, `replay` runs the test in `snippet`.
    """

    check: str
    claim: str | None
    where: tuple[str, ...]
    says: str
    because: str
    plan: str
    script: str
    replay: str
    snippet: str
    help: str = ""
    over_runs: bool = False
    plans: int
    faults: tuple[FaultPart, ...]
    timeline: tuple[Step, ...]
    world_diff: tuple[WorldRow, ...]
    residue: tuple[Residue, ...]
    told: ToldPart | None
    twin: TwinPart | None
    known: str | None = None
    origin: Literal["given", "generated", "shrunk"] = "given"


class LocationPart(Part):
    """A call of `operation` in the user's code. `source` is the text of the line. `line` is 0 if unknown."""

    operation: str
    file: str = ""
    line: int = 0
    source: str = ""


class SymptomPart(Part):
    """The id of a problem that a finding shows, and its operation, which is "" if no call is to blame."""

    problem: str
    operation: str


class ProblemPart(Part):
    """One mistake in the user's code, with every place at which it is made.

    `id` names the kind of mistake, so it does not change when code moves. `findings` has the keys of the
    findings that it causes, as `check [where] claim`. `example` is its shortest run, whose plan is `plan`.
    `known` is the reason given by the baseline, if that accepts the problem. A problem of the audit has the
    `guesses` on which it rests, and the command that would `keep` it as a test. Each item of `shows`
    has the symptoms of some of its findings. The problem is known if one symptom of each item is.
    """

    id: str
    title: str
    severity: Severity
    locations: tuple[LocationPart, ...]
    plan: str
    fix: str
    findings: tuple[str, ...]
    example: FindingPart
    known: str | None = None
    guesses: tuple[str, ...] = ()
    keep: str = ""
    shows: tuple[tuple[SymptomPart, ...], ...] = ()


class PlacePart(Part):
    """A forward operation that a mistake concerns, and the call that is to blame."""

    step: str
    location: LocationPart | None = None


class CausePart(Part):
    """A mistake at one call. `step` is the forward operation concerned.

    It is only a symptom if one of the mistakes in `unless` occurs at the same step. `shows` has the
    plainer statements that its findings prove. `formerly` is the redacted name of its operation in the
    baselines of an earlier release, if that is another one. If it is about one of several steps that its call
    `leaves`, a baseline has to list that step.
    """

    mistake: str
    step: str = ""
    unless: tuple[str, ...] = ()
    location: LocationPart | None = None
    shows: tuple[SymptomPart, ...] = ()
    formerly: str = ""
    leaves: str = ""


class OccurrencePart(CausePart):
    """A cause with its findings, before it is grouped into a problem.

    If the mistake also leaves a later step that does more harm, that is `costliest`, and `severity` and
    `advice` are about it. `further` has the cause of each other step that its findings leave, repeat or lack,
    unless those are occurrences of their own.
    """

    severity: Severity
    advice: tuple[str, ...] = ()
    findings: tuple[str, ...]
    example: FindingPart
    costliest: PlacePart | None = None
    further: tuple[CausePart, ...] = ()


class WarningPart(Part):
    """An accepted failure of `operation` that leaves an effect behind, with its smallest plan.

    Warnings do not fail a test. `replay` is empty if the script was generated. It `is_escalated` if, in every
    run that shows it, an escalation names what is left.
    """

    kind: Literal[
        "unknown-outcome",
        "failed-compensation",
        "unfinished",
        "unrecorded",
        "duplicate",
        "interrupted",
        "lost-result",
        "other-value",
    ]
    operation: str
    text: str
    plan: str
    script: str
    replay: str
    is_escalated: bool = False


class SecondAttemptPart(Part):
    """The same request again, after a failure. `ending` says what its caller sees, or why that is unknown.

    Of the writes that stayed, it creates a second object for the `duplicates`, and sends the `repeats` again.
    Neither attempt leaves the `skips`. It `is_canned` unless the mocks are known to keep state.
    """

    ending: str
    duplicates: tuple[str, ...] = ()
    repeats: tuple[str, ...] = ()
    skips: tuple[str, ...] = ()
    is_canned: bool = False


class FailurePart(Part):
    """A row of the failure table: one outcome when the call `fails`, at `site`, with any of the `faults`.

    `step` is the number of that call, and `action` the function, route or tool that makes it. The writes in
    `stays` are in place afterwards, those in `undone` were compensated, those in `afterwards` belong to the
    error path, and the `missing` ones were not made. `caller` says how the saga ends, and `errors` has the
    classes that it raises. Of `stays`, the `guessed` calls are only assumed to be writes. `mocked_as` says
    how an audit has failed the mock of an unknown client. The row `is_doubtful` if a handler depends on a
    guess.
    `warnings` are the findings of the audit's rules that are no problems.

    The `state` is "left" if a write stays that the saga saw succeed, "unconfirmed" if only writes stay that
    it saw fail, "clean" if none stays, and "completed" if the saga got over the failure.
    """

    action: str = ""
    script: str
    step: int
    fails: str
    site: str
    faults: tuple[str, ...]
    state: Literal["left", "unconfirmed", "clean", "completed"]
    stays: tuple[str, ...]
    undone: tuple[str, ...]
    afterwards: tuple[str, ...]
    missing: tuple[str, ...]
    caller: str
    errors: tuple[str, ...]
    is_logged: bool
    is_doubtful: bool
    guessed: tuple[str, ...]
    mocked_as: tuple[str, ...]
    second: SecondAttemptPart | None
    plan: str
    replay: str
    warnings: tuple[str, ...] = ()

    @property
    def has_leftovers(self) -> bool:
        """Whether the failure leaves a write behind."""
        return self.state in {"left", "unconfirmed"}


class ToolPart(Part):
    """The answers of a machine about one write tool. Each is None if no run could give it.

    A tool `is_exercised` if a call had an effect. It `writes_twice` if one call can repeat a write, and it
    `stops_half_done` if one can leave some of its writes without the others. It `is_safe_to_repeat` if a
    second call with the same arguments adds nothing. It `tells_truth` if, after a timeout, its result is
    neither a false success nor like that of a rejection. An MCP tool `omits_is_error` if it returns a failure
    as an ordinary result.
    """

    name: str
    is_exercised: bool
    writes_twice: bool | None
    stops_half_done: bool | None
    is_safe_to_repeat: bool | None
    tells_truth: bool | None
    omits_is_error: bool


class ReplayPart(Part):
    """The run of a replayed plan, whether or not it has findings."""

    faults: tuple[FaultPart, ...]
    timeline: tuple[Step, ...]


class SettingsPart(Part):
    """The settings that determine the set of plans. A `require_sometimes` of None requires all states."""

    faults: int
    statuses: str
    durations: tuple[str, ...]
    families: tuple[str, ...]
    exclude: tuple[str, ...]
    when: tuple[str, ...]
    reduce: bool
    audit: float
    seed: int
    crash: str
    require_sometimes: tuple[str, ...] | None = None
    level: Literal["basic", "standard", "strict"] = "strict"
    best_effort: tuple[str, ...] = ()
    delivery: tuple[tuple[str, str], ...] = ()
    fallbacks: tuple[tuple[str, str], ...] = ()
    accept: tuple[tuple[str, str], ...] = ()


class ShardPart(Part):
    """The shards of a campaign that are counted here, out of `of`."""

    parts: tuple[int, ...]
    of: int


class GapPart(Part):
    """Something that no run of a shard reached.

    Unless another shard did, it `spoils` the result or is a note.
    """

    kind: GapKind
    about: str
    text: str
    spoils: bool


class NoticePart(Part):
    """A note, a gap or a harness error. `kind` and `subject` identify it; the wording of `text` may change.

    If it `fails`, the scenario is not clean. In a shard, that does not yet hold for the kinds of `GapPart`.
    """

    kind: NoticeKind
    subject: str
    text: str
    fails: bool


class ScenarioPart(Part):
    """The results for one saga.

    The status is "empty" for a shard without plans. `expected_met` is None if no findings were expected.
    `seconds` is real time. `replayed` is set for the replay of a single plan. `shard` is set if only some
    shards were counted, and `gaps` and `occurrences` then hold what only all shards together can decide.
    `problems` groups the `findings` by their cause, most harmful first. `fault_free` is a digest of the
    fault-free run, which changes with the saga or its setup. `revision` comes from the environment.
    `unchecked` names gaps that do not fail a test, such as database writes or a flaky finding, with details
    in `notes`. `examples` is set for an `AgentMachine`, which runs that many generated examples and tries
    the cells of its grid, but not every plan. `notes`, `unchecked`, `incomplete`, `errors` and `gaps` are
    derived from `notices`. `failures` is the failure table, which has no effect on the status. `tools` sums
    it up for each write tool of a machine. It `is_partial` if the command line has selected one script, or
    has changed which faults are tried.
    """

    name: str
    status: Literal["clean", "findings", "incomplete", "error", "empty"]
    exit_code: int
    expected_met: bool | None
    missing: tuple[str, ...]
    surplus: tuple[str, ...]
    scripts: tuple[str, ...]
    runs: int
    problems: tuple[ProblemPart, ...] = ()
    findings: tuple[FindingPart, ...]
    tally: tuple[TallyPart, ...]
    checks: tuple[CheckPart, ...]
    sometimes: tuple[SometimesPart, ...] = ()
    grid: GridPart
    code: CodePart | None = None
    cells: CellsPart = CellsPart()
    excluded: tuple[ExclusionPart, ...]
    notes: tuple[str, ...]
    incomplete: tuple[str, ...]
    errors: tuple[str, ...]
    seconds: float | None = None
    replayed: ReplayPart | None = None
    settings: SettingsPart | None = None
    shard: ShardPart | None = None
    gaps: tuple[GapPart, ...] = ()
    occurrences: tuple[OccurrencePart, ...] = ()
    fault_free: str | None = None
    revision: str | None = None
    unchecked: tuple[str, ...] = ()
    warnings: tuple[WarningPart, ...] = ()
    examples: int | None = None
    notices: tuple[NoticePart, ...] = ()
    failures: tuple[FailurePart, ...] = ()
    tools: tuple[ToolPart, ...] = ()
    is_partial: bool = False

    @property
    def level(self) -> str:
        """The level of the campaign. Reports from before there were levels are strict."""
        return "strict" if self.settings is None else self.settings.level


class OriginalPart(Part):
    """An unmerged report of one scenario, with its files and the version of sagaproof that wrote it.

    `scenario` is None if it equals the merged scenario.
    """

    name: str
    files: tuple[str, ...]
    version: str | None = None
    scenario: ScenarioPart | None = None


class ConflictPart(Part):
    """A disagreement between merged reports, and how it was resolved."""

    scenario: str
    what: Literal["cell", "settings", "code", "shards", "tally"]
    where: str
    text: str

    @property
    def line(self) -> str:
        """The conflict as one line."""
        return f"{self.scenario}, {self.what}{' ' if self.where else ''}{self.where}: {self.text}"


class GatePart(Part):
    """The result of a gate on the whole report. `text` gives the required and the actual figure."""

    gate: Literal["fail-under", "require", "baseline"]
    passed: bool
    text: str


class Report(Part):
    """All scenarios of a run. `problems` lists missing data, such as an unreadable partial report.

    A merged report lists its `conflicts`, and embeds its originals in `made_of` so that it can be merged
    again.
    """

    schema_: Literal["sagaproof-report/4"] = Field(default=SCHEMA, alias="schema")
    version: str | None = None
    scenarios: tuple[ScenarioPart, ...] = ()
    problems: tuple[str, ...] = ()
    conflicts: tuple[ConflictPart, ...] = ()
    gates: tuple[GatePart, ...] = ()
    made_of: tuple[OriginalPart, ...] = ()

    @property
    def exit_code(self) -> int:
        """By priority: 3 for a harness error or problem, 1 for findings, 2 if incomplete or a gate failed."""
        codes = {scenario.exit_code for scenario in self.scenarios}
        if not all(gate.passed for gate in self.gates):
            codes.add(2)
        if self.problems:
            codes.add(3)
        return next((code for code in (3, 1, 2) if code in codes), 0)
