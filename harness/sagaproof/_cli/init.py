"""The `sagaproof init` command."""

import os
import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Final

import typer

from sagaproof._cli.common import USAGE_ERROR, CommandExit, echo
from sagaproof._report.files import write_atomically
from sagaproof.errors import SagaproofError, UsageError

if TYPE_CHECKING:
    from sagaproof._scaffold.project import Scaffold

EPILOG: Final = (
    "Exit codes: 0 done, or nothing to do. 3 nothing was written: the folder is missing or read-only, "
    "there is no such saga, or the test cannot be explored."
)


def init_command(
    folder: Annotated[Path, typer.Argument(metavar="DIR", help="The repository.")] = Path(),
    *,
    from_test: Annotated[
        str | None,
        typer.Option(
            metavar="NODEID",
            help="Record this test and write an explored one. pytest --saga-audit prints the id.",
            show_default=False,
        ),
    ] = None,
    action: Annotated[
        str,
        typer.Option(
            metavar="NAME",
            help="With --from-test, explore this call of the test, as the audit prints it.",
            show_default=False,
        ),
    ] = "",
    saga: Annotated[
        str,
        typer.Option(
            metavar="NAME",
            help="Write a skeleton for this function, such as shop.orders.checkout.",
            show_default=False,
        ),
    ] = "",
    force: Annotated[bool, typer.Option("--force", help="Replace an existing test.")] = False,
    dry_run: Annotated[
        bool, typer.Option("--dry-run", help="Print what would be written; write nothing.")
    ] = False,
) -> None:
    """Write an explored test: from an existing test, or as an example."""
    try:
        if not folder.is_dir():
            raise UsageError(f"there is no folder {folder}", advice="Create it, or name another one.")
        if action and from_test is None:
            raise UsageError("--action requires a test", advice="Add --from-test.")
        if from_test is None:
            _init(folder, saga, force=force, dry_run=dry_run)
        elif saga:
            raise UsageError("--from-test and --saga cannot be combined", advice="Remove one of them.")
        else:
            _init_from_test(folder, from_test, action, force=force, dry_run=dry_run)
    except SagaproofError as error:
        echo(f"error: {error}", err=True)
        raise CommandExit(USAGE_ERROR) from error


def _init_from_test(folder: Path, nodeid: str, action: str, *, force: bool, dry_run: bool) -> None:
    from sagaproof._scaffold.from_test import record_test, verify_test  # noqa: PLC0415

    root = folder.resolve()
    test = record_test(root, nodeid, action, force=force)
    file = Path(os.path.relpath(test.path, root)).as_posix()
    if test.source is None:
        echo(f"kept     {file} (--force replaces it)")
        return
    for line in test.found:
        echo(f"found    {line}")
    source = test.source
    try:
        verdict = verify_test(root, test.path, source)
    except UsageError:
        if test.without_database is None:
            raise
        source = test.without_database
        verdict = verify_test(root, test.path, source)
        echo("left out the database, with which the test does not run; add database() to see why")
    echo(f"explored {verdict}")
    if dry_run:
        echo(f"would be {file}\n\n--- {file}\n{source}", nl=False)
        return
    write_atomically({test.path: source}, "Make its folder writable.")
    echo(f"wrote    {file}\n\nnext")
    if root != Path.cwd():
        echo(f"  cd {shlex.quote(typer.format_filename(folder))}")
    echo(f"  Check the lines marked as guesses in {file}")
    echo("  Add undo= to each write that a rollback should undo, even if none does today")
    echo(f"  Run it: pytest {shlex.quote(file)}")


def _init(folder: Path, saga: str, *, force: bool, dry_run: bool) -> None:
    from sagaproof._scaffold.project import scaffold_project  # noqa: PLC0415

    root = folder.resolve()
    scaffold = scaffold_project(root, saga=saga, force=force)
    if not dry_run:
        write_atomically(scaffold.files, "Make its folder writable, or name another one: sagaproof init DIR.")
    for line in scaffold.found:
        echo(f"found    {line}")
    for path in scaffold.files:
        echo(f"{'would be' if dry_run else 'wrote   '} {path.relative_to(root).as_posix()}")
    for line in scaffold.kept:
        echo(f"kept     {line}")
    if dry_run:
        for path, text in scaffold.files.items():
            echo(f"\n--- {path.relative_to(root).as_posix()}\n{text}", nl=False)
    echo("\nnext")
    for line in _next_steps(folder, scaffold, has_example=not saga):
        echo(f"  {line}")


def _next_steps(folder: Path, scaffold: Scaffold, *, has_example: bool) -> Iterator[str]:
    file = scaffold.test_file.relative_to(folder.resolve()).as_posix()
    if folder.resolve() != Path.cwd():
        yield f"cd {shlex.quote(typer.format_filename(folder))}"
    if has_example:
        yield f"Run the example, which fails with problems: pytest {file}"
        yield "Then test a function of your own: sagaproof init --saga NAME"
    else:
        yield f"Complete the commented skeleton in {file}"
