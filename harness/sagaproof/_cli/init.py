"""The `sagaproof init` command."""

import shlex
from collections.abc import Iterator
from pathlib import Path
from typing import Annotated, Final

import typer

from sagaproof._cli.common import USAGE_ERROR, CommandExit, echo
from sagaproof._report.files import write_atomically
from sagaproof.errors import SagaproofError, UsageError
lazy from sagaproof._scaffold.project import Scaffold, scaffold_project

EPILOG: Final = (
    "Exit codes: 0 done, or nothing to do. 3 nothing was written: the folder is missing or read-only, "
    "or there is no such saga."
)


def init_command(
    folder: Annotated[Path, typer.Argument(metavar="DIR", help="The repository.")] = Path(),
    *,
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
    """Write an explored test: an example, or a skeleton for your saga."""
    try:
        if not folder.is_dir():
            raise UsageError(f"there is no folder {folder}", advice="Create it, or name another one.")
        _init(folder, saga, force=force, dry_run=dry_run)
    except SagaproofError as error:
        echo(f"error: {error}", err=True)
        raise CommandExit(USAGE_ERROR) from error


def _init(folder: Path, saga: str, *, force: bool, dry_run: bool) -> None:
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
