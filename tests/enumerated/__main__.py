"""Print where the harness and the oracle disagree: `python -m tests.enumerated --help`."""

import argparse
import sys
import time
from collections import Counter
from itertools import product

from tests.campaigns import text_of
from tests.enumerated import enumeration
from tests.enumerated.compare import FORMS, KINDS, campaign_of, disagreements, result_of
from tests.enumerated.sagas import STYLES
from tests.enumerated.services import SERVICES


def parse_arguments():
    parser = argparse.ArgumentParser(
        prog="python -m tests.enumerated",
        description="Run the programs of the soak, and print each disagreement with the oracle.",
        epilog="styles:\n" + "\n".join(f"  {style:15} {text}" for style, text in STYLES.items()),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    source = parser.add_mutually_exclusive_group()
    source.add_argument("--sample", action="store_true", help="run only the programs of CI")
    source.add_argument("--scale", type=int, default=1, help="draw this many times more programs")
    source.add_argument("--all", action="store_true", help="run every program; add filters")
    source.add_argument("--steps", help="run this saga, such as 'pending debit draft'")
    parser.add_argument("--only", nargs="+", metavar="STEP", help="only sagas that have no other steps")
    parser.add_argument("--style", nargs="+", choices=STYLES, default=STYLES, metavar="STYLE")
    parser.add_argument("--form", nargs="+", choices=FORMS, default=FORMS)
    parser.add_argument("--service", nargs="+", choices=SERVICES, default=SERVICES)
    output = parser.add_mutually_exclusive_group()
    output.add_argument("--text", action="store_true", help="print the harness's whole text for each case")
    output.add_argument("--list", action="store_true", help="print the oracle's verdicts, and run nothing")
    arguments = parser.parse_args()
    if arguments.steps is not None and not enumeration.is_saga(arguments.steps.split()):
        parser.error(f"--steps takes {', '.join(enumeration.EVERY_WORD)}")
    return arguments


def programs_of(arguments):
    if arguments.steps:
        steps = tuple(arguments.steps.split())
        styles = [
            s for s in arguments.style if arguments.style != STYLES or enumeration.has_bearing(s, steps)
        ]
        return [enumeration.Program(steps, *rest) for rest in product(styles, arguments.form)]
    if arguments.sample:
        return enumeration.sample()
    return enumeration.every_program() if arguments.all else enumeration.soak(arguments.scale)


def is_selected(program, arguments):
    has_only_those = not arguments.only or set(program.steps) <= set(arguments.only)
    return has_only_those and program.style in arguments.style and program.form in arguments.form


def main():
    arguments = parse_arguments()
    totals = Counter()
    for program in programs_of(arguments):
        if not is_selected(program, arguments):
            continue
        cases = [case for case in program.cases() if case.service in arguments.service]
        totals.update(programs=bool(cases), cases=len(cases))
        totals["buggy cases"] += sum(case.expected.is_buggy for case in cases)
        if arguments.list or arguments.text:
            for case in cases:
                print(f"{case}: expected {case.expected}")
                if arguments.text:
                    print(text_of(campaign_of(case)), end="\n\n")
        if not arguments.list:
            for kind, text in disagreements([result_of(case) for case in cases]):
                print(f"{kind}: {text}", flush=True)
                totals[kind] += 1
    print()
    for name in ("programs", "cases", "buggy cases", *(() if arguments.list else KINDS)):
        print(f"{totals[name]:6} {name}")
    print(f"{time.process_time():6.0f} CPU seconds")
    return not totals["cases"] or any(totals[kind] for kind in KINDS)


if __name__ == "__main__":
    sys.exit(int(main()))
