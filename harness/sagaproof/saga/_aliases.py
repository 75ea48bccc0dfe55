"""Keep the module paths of release 0.1.0, such as `sagaproof.saga.sqlite_journal`, importable.

An alias module is created only when it is imported, and holds the names of the module that replaced it. This
also lets pickles that name an old path load. `tool` and `advice` must remain real modules: importing an alias
would rebind the package attribute, which is a function of the same name.
"""

import sys
from importlib import import_module
from importlib.machinery import ModuleSpec
from types import ModuleType
from typing import TYPE_CHECKING, Final, cast

if TYPE_CHECKING:
    from importlib.abc import Loader  # slow to import

_PACKAGE: Final = "sagaproof.saga"

_MOVED: Final = {
    "admission": "_engine.admission intend=write_intent",
    "approval": "_engine.approval permit=require_approval used=approval_fields",
    "approval_case": "_engine.approval question_of=approval_package",
    "call": "_engine.calls carry_out=execute",
    "case": "_cases.case",
    "case_step": "_cases.steps",
    "case_text": "_cases.steps about_pivot=pivot_line given_up=undo_failure_line",
    "case_todo": "_cases.steps todo=todo_lines",
    "classify": "_tools.classify",
    "core": "_engine.core WITHIN=CALLING_SAGA Setup=Config copied=json_copy described=describe_error",
    "decision_choice": "decision choices=escalation_choices",
    "decision_entry": "_engine.decisions enter=record_decision",
    "decision_forward": "_engine.decisions go_on=complete_forward",
    "decision_state": "_journal.state",
    "decision_work": "_engine.decisions hold=run_ending carry_on=apply_pending_decision",
    "desk": "_cases.case",
    "effect": "tool",
    "ending": "_engine.ending go_on_ending=resume_ending",
    "escalate": "_engine.escalation judge_desk=classify_desk_error close=close_saga",
    "final": "_engine.ending concluded=require_ending gives_up=should_give_up",
    "flight": "_engine.admission Flight=AdmittedCall told=recorded_result",
    "journal_file": "_journal.database open_to_read=open_read_only",
    "journal_reader": "_journal.sqlite",
    "key": "_journal.keys UNDO=UNDO_SUFFIX part=escape_part unfit=id_problem",
    "lease": "_journal.leases",
    "lease_machine": "_journal.leases",
    "lease_table": "_journal.lease_table LEASES=LEASE_TABLE COUNTED=COUNT_TRIGGER HOLDS=IS_CURRENT_LEASE",
    "lease_takeover": "_engine.recovery readable=read_partial_state Takeover=Recovery",
    "line": "_text",
    "loop_port": "_engine.ports",
    "office": "_engine.coordinator Office=Coordinator setup_of=build_config",
    "opened_file": "_journal.database",
    "parking": "_engine.escalation tell=report_parked tell_of_file=report_unreadable_journal",
    "picture": (
        "_engine.summary owed=owed_steps missed=missed_calls problems=completion_problems "
        "is_outstanding=has_outstanding_work"
    ),
    "pivot": (
        "_engine.pivot refusal=pivot_refusal unsettled=unsettled_reason left_open=unknown_steps "
        "made_good=succeeded_later went_well=is_successful_call view_of=pivot_view"
    ),
    "port": "_engine.ports drive=run_sync raise_worst=raise_most_severe",
    "rate_limit": "_engine.attempts",
    "record": "journal",
    "recover": "_engine.recovery pursue=recover_saga",
    "repeat": "_engine.admission repeated=match_call_id taken_up=match_arguments",
    "resolve": (
        "_engine.outcomes ask=call_hook applied=record_applied partly_applied=record_partial "
        "conclude=record_outcome"
    ),
    "result": "_tools.result",
    "retry": "tool FEWEST_UNDO_ATTEMPTS=UNDO_ATTEMPTS_MIN",
    "saga": "runtime",
    "schema": "_tools.schema",
    "sighting": "tool",
    "sqlite_journal": "_journal.sqlite",
    "state": "_journal.state",
    "steady": "_engine.core SteadyClock=MonotonicEpochClock",
    "step": "tool",
    "step_state": "_journal.state",
    "survey": "_overview Standing=SagaOverview standings=unsettled_overviews standing_of=overview_of",
    "trial": "_engine.attempts Trial=Attempts",
    "turn": "_engine.calls",
    "undo": "_engine.compensation",
    "unwind": "_engine.compensation",
    "write_off": "_engine.recovery written_off=written_off_state",
    "write_off_table": "_journal.lease_table decided_in=read_write_offs",
}
"""For each old module: its replacement, followed by `old=new` for each exported name that was renamed."""


class _AliasFinder:
    """A meta path finder for the modules in `_MOVED`."""

    def find_spec(self, name: str, _path: object = None, _target: object = None) -> ModuleSpec | None:
        package, _, module = name.rpartition(".")
        if package != _PACKAGE or module not in _MOVED:
            return None
        return ModuleSpec(name, cast("Loader", _AliasLoader()))


class _AliasLoader:
    def create_module(self, _spec: ModuleSpec) -> None:
        """Use the default module type."""

    def exec_module(self, module: ModuleType) -> None:
        path, *renames = _MOVED[module.__name__.rpartition(".")[2]].split()
        target = vars(import_module(f"{_PACKAGE}.{path}"))
        names = {name: value for name, value in target.items() if not name.startswith("__")}
        names |= {old: target[new] for old, new in (rename.split("=") for rename in renames)}
        vars(module).update(names)


def install() -> None:
    """Register the finder last, so that it sees only the imports that would otherwise fail."""
    sys.meta_path.append(_AliasFinder())


def import_alias(name: str) -> ModuleType:
    """Import an old module that is accessed as an attribute of the package."""
    if name not in _MOVED:
        raise AttributeError(f"module {_PACKAGE!r} has no attribute {name!r}")
    return import_module(f"{_PACKAGE}.{name}")
