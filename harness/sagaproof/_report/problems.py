"""Group the occurrences of mistakes into problems, and rank them by harm."""

from collections.abc import Container, Iterable, Sequence
from math import inf

from sagaproof._checks.mistakes import SEVERITIES, Mistake, impact_order, severity_of, title_of
from sagaproof._model.plan import Plan
from sagaproof._problems.advice import OPERATIONS
from sagaproof._problems.identity import Accepted, Symptom
from sagaproof._report.check_docs import fix_of
from sagaproof._report.findings import finding_key, is_new
from sagaproof._report.formatting import listed
from sagaproof._report.schema import (
    CausePart,
    FindingPart,
    OccurrencePart,
    PlacePart,
    ProblemPart,
    ScenarioPart,
    SymptomPart,
)
from sagaproof._search.collector import example_order
from sagaproof.errors import PlanError

_NAMES_MAX = 3


def group(
    occurrences: Iterable[OccurrencePart], accept: Iterable[tuple[str, str]] = ()
) -> tuple[ProblemPart, ...]:
    """Return one problem for each mistake, most harmful first. The input order does not matter.

    Nothing is filed under an occurrence that `accept=` covers, which would hide it.
    """
    ordered = sorted(occurrences, key=_example_order)
    accepted = [Accepted(problem) for problem, _ in accept]
    explaining = [one for one in ordered if not any(entry.covers(_own_symptoms(one)) for entry in accepted)]
    by_mistake: dict[str, list[OccurrencePart]] = {}
    roots: dict[int, OccurrencePart] = {}
    for one in ordered:
        # Two occurrences may explain each other. The first that is reached as an explanation stays one.
        deeper = roots.get(id(one)) or _explanation(one, explaining)
        root = roots[id(one)] = roots.setdefault(id(deeper), deeper)
        by_mistake.setdefault(root.mistake, []).append(one)
    causes = (cause for one in explaining for cause in (one, *one.further))
    shown = {(symptom.problem, one.step) for one in causes for symptom in _own_symptoms(one)}
    return _ranked(_problem(mistake, some, shown) for mistake, some in by_mistake.items())


def _own_symptoms(one: CausePart) -> list[Symptom]:
    operation = one.leaves or ("" if one.location is None else one.location.operation)
    return [Symptom(one.mistake, operation), *(Symptom(**dict(part)) for part in one.shows)]


def _symptoms(one: CausePart, problem: str, shown: Container[tuple[str, str]]) -> tuple[Symptom, ...]:
    """Return what the findings of an occurrence show, starting with the problem that they are filed under.

    That includes each mistake that would explain them, if another finding has `shown` it at the same step.
    """
    own = _own_symptoms(one)
    operation = own[0].operation
    explanations = [Symptom(mistake, operation) for mistake in one.unless if (mistake, one.step) in shown]
    symptoms = [Symptom(problem, operation), *own, *explanations]
    if one.formerly:
        symptoms += [Symptom(same.problem, one.formerly) for same in symptoms if same.operation == operation]
    return tuple(dict.fromkeys(symptoms))


def _symptom_parts(groups: Iterable[tuple[Symptom, ...]]) -> tuple[tuple[SymptomPart, ...], ...]:
    return tuple(tuple(SymptomPart(**one._asdict()) for one in some) for some in sorted(set(groups)))


def symptoms_of(problem: ProblemPart) -> list[tuple[Symptom, ...]]:
    """Return the symptoms of each kind of finding of a problem, and of each further step."""
    return [tuple(Symptom(**dict(part)) for part in some) for some in problem.shows]


def unlisted(problem: ProblemPart, entries: Sequence[Accepted]) -> list[Symptom]:
    """Return what the entries would have to list as well to accept a problem."""
    left = (some for some in symptoms_of(problem) if not any(entry.covers(some) for entry in entries))
    return list(dict.fromkeys(some[0] for some in left))


def reason_to_accept(problem: ProblemPart, entries: Sequence[tuple[Accepted, str]]) -> str | None:
    """Return a reason of the entries if they cover all that a problem shows. That for its own id is best."""
    used = []
    for symptoms in symptoms_of(problem):
        covering = [(entry, reason) for entry, reason in entries if entry.covers(symptoms)]
        if not covering:
            return None
        used += covering
    return min(used, key=lambda pair: pair[0].problem != problem.id)[1]


def accepted_by_test(scenario: ScenarioPart) -> list[tuple[Accepted, str]]:
    """Return the entries of `accept=`, each with its reason."""
    accept = () if scenario.settings is None else scenario.settings.accept
    return [(Accepted(problem), reason) for problem, reason in accept]


def _example_order(one: OccurrencePart) -> tuple[object, ...]:
    example = one.example
    try:
        size = example_order(Plan.parse(example.plan), example.check)
    except PlanError:  # such as a fault that only another version knows
        size = (inf,)
    return (
        example.origin == "generated",  # a shrunk example is easier to read
        SEVERITIES.index(one.severity),
        size,
        example.script,
        str(one.location),
        one.unless,
    )


def _explanation(one: OccurrencePart, others: Sequence[OccurrencePart]) -> OccurrencePart:
    """Follow `unless` to the occurrence of which this one is only a symptom."""
    seen = {one.mistake}
    while True:
        deeper = (
            other
            for mistake in one.unless
            for other in others
            if (other.mistake, other.step) == (mistake, one.step) and mistake not in seen
        )
        if (found := next(deeper, None)) is None:
            return one
        one = found
        seen.add(one.mistake)


def _problem(
    mistake: str, occurrences: Sequence[OccurrencePart], shown: Container[tuple[str, str]]
) -> ProblemPart:
    own = [one for one in occurrences if one.mistake == mistake]
    lead = own[0]
    locations = (at for one in (*own, *occurrences) for at in (_named(one).location, one.location))
    further = (_symptoms(other, other.mistake, shown) for one in occurrences for other in one.further)
    return ProblemPart(
        id=mistake,
        title=_title(lead),
        severity=min((one.severity for one in own), key=SEVERITIES.index),
        locations=tuple(dict.fromkeys(filter(None, locations))),
        plan=lead.example.plan,
        fix=_fix(own) or fix_of(mistake),
        findings=tuple(sorted({key for one in occurrences for key in one.findings})),
        example=lead.example,
        shows=_symptom_parts([*(_symptoms(one, mistake, shown) for one in occurrences), *further]),
    )


def _named(one: OccurrencePart) -> PlacePart:
    """Return the place that the title and the fix are about."""
    return one.costliest or PlacePart(step=one.step, location=one.location)


def _title(lead: OccurrencePart) -> str:
    named, example = _named(lead), lead.example
    if lead.mistake == Mistake.NO_ROLLBACK and all(row.ok for row in example.timeline if row.kind == "asked"):
        return f"the model may {'fail' if example.plan else 'give up'}, and nothing is undone"
    return title_of(lead.mistake, named.step, named.location.operation if named.location else "")


def _fix(occurrences: Sequence[OccurrencePart]) -> str:
    """Return the advice for the example, and name each operation that needs just the same."""
    advice = occurrences[0].advice
    locations = (_named(one).location for one in occurrences if one.advice == advice)
    names = [location.operation for location in locations if location is not None]
    quoted = ", ".join(f'"{name}"' for name in dict.fromkeys(names))
    text = " ".join(advice).replace(f'"{OPERATIONS}"', quoted or "...")
    return text.replace(OPERATIONS, _listed(names) or "the call")


def _listed(names: Sequence[str]) -> str:
    names = list(dict.fromkeys(names))
    if len(names) > _NAMES_MAX:
        names = [*names[: _NAMES_MAX - 1], f"{len(names) - _NAMES_MAX + 1} other operations"]
    return listed(names)


def _ranked(problems: Iterable[ProblemPart]) -> tuple[ProblemPart, ...]:
    return tuple(sorted(problems, key=lambda one: impact_order(one.id, one.severity)))


def overlay_problems(lists: Iterable[Sequence[ProblemPart]]) -> tuple[ProblemPart, ...]:
    """Merge the problems of repeated runs of a scenario by id. The first list provides the examples."""
    merged: dict[str, ProblemPart] = {}
    for one in (one for some in lists for one in some):
        known = merged.get(one.id, one)
        operations = {location.operation for location in known.locations}
        locations = (*known.locations, *(at for at in one.locations if at.operation not in operations))
        findings = tuple(sorted({*known.findings, *one.findings}))
        values: dict[str, object] = {"locations": locations, "findings": findings}
        if known.shows != one.shows:
            values["shows"] = _symptom_parts([*symptoms_of(known), *symptoms_of(one)])
        merged[one.id] = known.model_copy(update=values)
    return _ranked(merged.values())


def problems_of(scenario: ScenarioPart) -> tuple[ProblemPart, ...]:
    """Return the problems of a scenario, so that each finding is in at least one.

    Reports of release 0.1.0 have no problems, and no histories to derive them from. There each violated check
    is shown as one.
    """
    covered = {key for problem in scenario.problems for key in problem.findings}
    undiagnosed = (
        OccurrencePart(
            mistake=finding.check,
            severity=severity_of(finding.check, is_costly=False),
            findings=(finding_key(finding),),
            example=finding,
        )
        for finding in scenario.findings
        if finding_key(finding) not in covered
    )
    by_check = (
        one.model_copy(update={"known": reason_of_findings(one, scenario.findings)})
        for one in group(undiagnosed)
    )
    return (*scenario.problems, *by_check)


def reason_of_findings(problem: ProblemPart, findings: Iterable[FindingPart]) -> str | None:
    """Return the baseline's reason if it accepts every finding of a problem."""
    reasons = [finding.known for finding in findings if finding_key(finding) in problem.findings]
    return reasons[0] if reasons and all(reasons) else None


def problem_id_of(finding: FindingPart, problems: Iterable[ProblemPart]) -> str:
    """Return the id of the most harmful problem that causes a finding, or else the slug of its check."""
    key = finding_key(finding)
    return next((problem.id for problem in problems if key in problem.findings), finding.check)


def findings_of(problem: ProblemPart, scenario: ScenarioPart) -> tuple[FindingPart, ...]:
    """Return the findings that a problem causes."""
    return tuple(finding for finding in scenario.findings if finding_key(finding) in problem.findings)


def new_problems(scenario: ScenarioPart) -> tuple[ProblemPart, ...]:
    """Return the problems that fail the scenario: neither in the baseline nor expected."""
    return tuple(
        problem
        for problem in problems_of(scenario)
        if problem.known is None and any(is_new(one, scenario) for one in findings_of(problem, scenario))
    )
