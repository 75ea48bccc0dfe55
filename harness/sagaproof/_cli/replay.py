"""The `sagaproof replay` command: run one plan of a scenario or a test."""

from typing import Annotated, Any

import typer

from _sagaproof_options import REPLAY, parse_arguments
from sagaproof._api.campaigns import Selection
from sagaproof._api.options import campaign_options
from sagaproof._api.registry import scenario
from sagaproof._cli.common import CommandExit, JsonFlag, Output, VerboseFlag, table_options
from sagaproof._cli.run import AllFlag, is_test, produce_report, replay_scenario, run_tests
from sagaproof._report.build.scenario import build
from sagaproof._report.schema import Report


@table_options(REPLAY)
def replay_command(
    target: Annotated[str, typer.Argument(metavar="TARGET", help="The name of a scenario, or FILE::TEST.")],
    plan: Annotated[str, typer.Argument(metavar="PLAN", help="Such as mail.send.1=503; '' means no fault.")],
    *,
    verbose: VerboseFlag = 0,
    show_all: AllFlag = False,
    as_json: JsonFlag = False,
    **options: Any,
) -> None:
    """Run and check one plan, as printed with a problem."""
    verbosity = 2 if show_all else verbose
    # A replay is a request for details.
    output, given = Output(as_json=as_json, verbosity=max(verbosity, 1)), parse_arguments(options)

    def replay() -> Report:
        campaign = campaign_options(given, "on the command line")
        if is_test(target):
            return run_tests([target], {**given, "plan": plan}, verbosity=verbosity)
        selection = Selection(plan, given.get("script"), given.get("beside"))
        return build([replay_scenario(scenario(target), selection, campaign)], stable="stable" in given)

    raise CommandExit(produce_report(replay, output, given.get("report"), in_full=True))
