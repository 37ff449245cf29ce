"""``splitbrain vm``: builds the kernel of the deterministic guest."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import typer

from harness.cli.common import say
from harness.errors import UsageError
from harness.vm import build as kernel
from harness.vm.source import VERSION


def register(app: typer.Typer) -> None:
    group = typer.Typer(help="Build the kernel that `--env vm` needs.", rich_markup_mode=None)
    for command in (build, name):
        group.command(short_help=command.__doc__)(command)
    app.add_typer(group, name="vm")


def build(
    source: Annotated[
        Path | None,
        typer.Option(help=f"An archive or directory with the source of Linux {VERSION}.", metavar="PATH"),
    ] = None,
    download: Annotated[bool, typer.Option("--download", help="Download that source (160 MB).")] = False,
) -> int:
    """Build the kernel and cache it, unless it is cached already."""
    if source is not None and download:
        raise UsageError("vm build: --source and --download are mutually exclusive")
    kernel.require_supported_host()
    if not kernel.kernel_path().is_file():
        if source is None and not download:
            raise UsageError(f"vm build: expected --download, or --source with the source of Linux {VERSION}")
        kernel.build(source, say)
    say(f"kernel: {kernel.kernel_path()}")
    return 0


def name() -> int:
    """Print the name of the kernel that this release needs, for the key of a CI cache."""
    say(kernel.kernel_path().name)
    return 0
