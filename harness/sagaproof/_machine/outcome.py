"""Say where the search of a machine stands, and what it has left untested."""

from collections.abc import Iterator
from math import inf
from typing import Final

from sagaproof._machine.judged_rules import FAILED_UNDO, ORDER, PIVOT
from sagaproof._machine.session import Session
from sagaproof._machine.statistics import Tables
from sagaproof._machine.untested_tools import untested_tools, with_exception
from sagaproof._model.notice import note
from sagaproof._model.point import Phase
from sagaproof._search.campaign import Reach, ToolAnswers
from sagaproof._search.explorer import Progress

_RUNS_PER_TOOL_AND_FAULT: Final = 10


def conclude(session: Session) -> None:
    """Finish the campaign of the level that is reported."""
    unfinished = ""
    if not session.trials.settings.faults:
        unfinished = "no faults were requested (faults=0)"
    elif session.budget.is_used_up:
        unfinished = "the budget ran out"
    elif session.failing is not None and not (session.is_complete and session.trials.settings.has_baseline):
        unfinished = "the search stopped at a problem"
    elif not session.is_complete:
        unfinished = "the search ended early"
    reach = Reach(
        frozenset(session.level.possible), unfinished, session.has_tried_tools or session.is_complete
    )
    session.trials.conclude(session.found, {kind.problem for kind in session.omitted}, reach)


def unjudged_rules(session: Session) -> dict[str, str]:
    """Return the checks of the three rules that should have been judged and were not, with the reason."""
    rules, vocabulary = session.rules, session.vocabulary
    can_fail_undos = any(where.phase is Phase.UNDO for where, _ in session.level.possible)
    reasons = dict(rules.missed(can_fail_undos=can_fail_undos, declared_pivots=vocabulary.irreversible))
    if session.budget.is_used_up and not session.has_tried_rules:
        # One compensation that has failed says nothing about that of another tool.
        reasons = dict.fromkeys((ORDER, PIVOT, FAILED_UNDO), "the budget was used up first")
    applied = {check.slug for check in session.trials.subject.checks}
    return {slug: reason for slug, reason in reasons.items() if slug in applied}


def progress(session: Session) -> Progress:
    """Return how far the search is. The runs of open cells reveal about as many further ones."""
    budget, own = session.budget, session.levels[-1].trials
    expected = session.runs_due + 2 * len(session.cells)
    if not session.has_tried_tools:  # most cells are not known yet
        usual = _RUNS_PER_TOOL_AND_FAULT * len(session.vocabulary.tools) * len(own.kinds)
        expected = max(expected, session.runs_due + usual - budget.runs)
    expected = 0 if session.last_run < inf else min(expected, budget.runs_left)
    problems = len(session.failing.seen) if session.failing else 0
    return Progress(0, budget.runs, 0, problems, expected, own.settings)


def unmodelled_gaps(session: Session) -> Iterator[tuple[str, str]]:
    """Yield the text and the name of a gap for each request that a dialect does not model."""
    for tool in session.vocabulary.unmodelled:
        why = with_exception(session.vocabulary.excluded[tool], tool, session.vocabulary)
        yield f"the tool {tool} was left out: {why}", f"the tool {tool}"
    for tool, error in session.unmodelled.by_tool.items():
        yield f"the tool {tool} was not judged in some runs: {error}", f"the tool {tool}"
    for error in session.unmodelled.without_tool():
        yield f"some runs were not judged: {error}", "unmodelled requests"


def note_untested(session: Session) -> None:
    """Report each tool that was not tested as a gap, and note each compensation that never ran."""
    declared = getattr(session.trials.subject.driver, "tools", ())
    for tool, text in untested_tools(session.vocabulary, session.tables, declared).items():
        if tool not in session.unmodelled.by_tool:
            session.trials.runner.note(f"the tool {tool} {text}", f"the tool {tool}")
    # Without `give_up`, no run needs to compensate the last request of a tool.
    ignored = {"uncalled"} if session.vocabulary.routes.has_give_up else {"uncalled", "uncompensated"}
    gaps = session.coverage.gaps(declared) if session.is_complete else ()
    session.notices += [gap._replace(fails=False) for gap in gaps if gap.kind not in ignored]
    if not session.vocabulary.routes.may_give_up:
        text = "the agent has no give_up tool, so nothing is undone if the model stops without a failure"
        session.notices.append(note(text))
    if unmarked := [name for name, tool in session.tools.items() if tool.omits_is_error]:
        text = "these tools return a failure without isError, so a client takes it for a result"
        session.notices.append(note(f"{text}: {', '.join(unmarked)}"))


def tool_answers(session: Session) -> tuple[ToolAnswers, ...]:
    """Return the answers about each write tool, also those that the systematic runs could not call."""
    vocabulary, tables = session.vocabulary, session.tables
    names = dict.fromkeys(
        [*session.tools, *tables.write_tools, *vocabulary.deferred, *vocabulary.excluded_writes]
    )
    # Shrunk examples are not counted, but they are shown, and the table must not contradict them.
    shown = Tables(application_calls=tables.application_calls)
    for trial in session.found.values():
        shown.count_trial(trial, {})
    exercised = tables.tools_with_effect | shown.tools_with_effect
    return tuple(
        session.tools.get(name) or ToolAnswers(name, is_exercised=name in exercised)
        for name in sorted(names)
        if name in exercised or name in session.tools or session.has_tried_tools or session.is_complete
    )
