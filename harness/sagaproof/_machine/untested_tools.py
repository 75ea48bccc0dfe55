"""Name the tools that the examples of a machine did not test, with the reason and a remedy."""

from collections.abc import Iterable
from typing import Any, Final

from sagaproof._machine.statistics import Tables
from sagaproof._machine.vocabulary import Vocabulary

_DECLARE: Final = (
    "Add what they write to in `systems`: observed(URL, writes=[...]) for a service, database(...) for a "
    'database, or observed(store, writes=[write("method")]) for an object that keeps its state in memory or '
    "in files"
)


def untested_tools(vocabulary: Vocabulary, tables: Tables, declared: Iterable[Any]) -> dict[str, str]:
    """Return the rest of a sentence about each tool. `declared` are all that the agent has shown by now."""
    names = [*tables.tool_errors, *vocabulary.tools, *vocabulary.excluded]
    if not vocabulary.is_restricted:
        names += [tool.name for tool in declared if hasattr(tool, "name")]
    gaps = {name: text for name in dict.fromkeys(names) if (text := _gap(name, vocabulary, tables))}
    gaps = {name: with_exception(gap, name, vocabulary) for name, gap in gaps.items()}
    for name in gaps.keys() & tables.assumed_routes.keys():
        route = tables.assumed_routes[name]
        gaps[name] += f". It stopped after {route}, whose response may need respond= or openapi= of rest()"
    return gaps


def with_exception(gap: str, tool: str, vocabulary: Vocabulary) -> str:
    """Add the exception of a tool to its gap, unless the tool's own words have shown it."""
    text, place = vocabulary.exceptions.get(tool, ("", ""))
    return gap if text in gap else f"{gap.removesuffix('.')}. It raised {text} at {place}"


def why_no_effect(vocabulary: Vocabulary, tables: Tables) -> str:
    """Return the reason and the remedy for a machine in which no call had an effect."""
    suspects = dict.fromkeys([*tables.write_tools, *vocabulary.opaque_tools])
    if unseen := [tool for tool in suspects if tool in tables.tools_ok - tables.tools_with_call]:
        return (
            f"These tools succeeded without a write that sagaproof can see: {', '.join(unseen)}. {_DECLARE}."
        )
    if suspects or vocabulary.excluded or not tables.tools_ok.issuperset(vocabulary.tools):
        return "" if tables.calls else "If the tools call your own services, set systems = [rest(URL)]."
    remedy = "List a tool that writes in `tools`" if vocabulary.is_restricted else "It needs no machine"
    return f"The agent's tools only read, by their calls, names or annotations. {remedy}."


def _gap(tool: str, vocabulary: Vocabulary, tables: Tables) -> str:  # noqa: PLR0911  # one for each reason
    only_failed = tool in tables.tool_errors and tool not in tables.tools_ok
    if tool in vocabulary.opaque_tools and tool not in tables.tools_with_call and not only_failed:
        return (
            "made no call that sagaproof can see, and its name does not say whether it writes. If it does, "
            "add what it writes to in `systems`; otherwise list the other tools in `tools`"
        )
    if tool in tables.tools_with_effect:
        is_tested = not only_failed
    else:
        is_tested = tool in tables.tools_ok and tool not in tables.write_tools
    if is_tested or (tool in vocabulary.routes.handoffs and tool not in tables.write_tools):
        return ""
    if tool in tables.tools_ok:
        why = vocabulary.write_tools.get(tool, "it sends writes")
        return (
            f"never had an effect, whatever it returned. It counts as a write tool because {why}. List valid "
            "arguments in `tools`, add what it needs in set_up, or add what it writes to in `systems`"
        )
    if tool in tables.tool_errors:
        return (
            "never succeeded. List valid arguments in `tools`, or add what it needs in set_up. "
            f"It returned: {tables.tool_errors[tool]}"
        )
    if tool in vocabulary.excluded:
        return f"was left out: {vocabulary.excluded[tool]}"
    if tool not in vocabulary.tools:
        return (
            "was never called, because no known handoff leads to it. If it belongs to an agent that another "
            "one uses as a tool, test that agent with a machine of its own"
        )
    return "never succeeded. No example called it without a fault. Raise max_examples"
