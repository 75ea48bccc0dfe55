"""Report a hint of an MCP tool against which only a guess about a request speaks."""

from collections.abc import Iterator

from sagaproof._checks.analysis.tool_hints import contradictions
from sagaproof._model.history import History
from sagaproof._model.notice import Notice, note
from sagaproof._search.campaign import ToolAnswers


def disputed_hints(history: History) -> Iterator[Notice]:
    """Yield a warning for each such hint in a fault-free run."""
    for tool, hint, call in () if history.plan else dict.fromkeys(contradictions(history)):
        operation = call.operation
        if operation.is_guess:
            yield note(
                f"the {hint} of {tool} is wrong if {operation.shown_name or operation.name} does what its "
                "route suggests. Declare that route with writes= or reads= of rest()"
            )


def without_disputed(answers: ToolAnswers, history: History) -> ToolAnswers:
    """Leave open what a tool's repetition does, if the guess says one thing and its author another."""
    disputed = [
        call.operation.is_guess
        for tool, hint, call in contradictions(history)
        if tool == answers.name and hint != "destructiveHint"
    ]
    if not disputed or not all(disputed):
        return answers
    return answers._replace(
        is_safe_to_repeat=None, writes_twice=None if answers.writes_twice else answers.writes_twice
    )
