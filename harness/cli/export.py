"""``splitbrain export``: writes a history for other checkers, or a bug report with its reproduction."""

from __future__ import annotations

import sys
from io import BytesIO
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from checkers import formats
from harness.checking import histories
from harness.cli.common import DEFAULT_STORE, StoreOption, open_store, say, say_error
from harness.cli.latest import latest_run
from harness.errors import UsageError, nearest, refused_file
from harness.storage.store import Store, write_atomic
from splitbrain_io.printable import printable

if TYPE_CHECKING:
    from harness.storage.secret_scan import Suspect

FORMATS = ("edn", "elle-json", "porcupine", "jsonl", "columns")

SUSPECTS, SHOWN_MAX = "suspects.txt", 20
"""the file that lists every possible secret in the archive, and how many the console shows"""

_MODULES = {"porcupine": "porcupine-kv"}
"""format -> name of its writer, where the two differ"""


def register(app: typer.Typer) -> None:
    app.command("export")(export)


def export(
    history: Annotated[
        Path, typer.Argument(help="History file, run id or directory, or `latest`.", metavar="HISTORY")
    ],
    format: Annotated[  # noqa: A002
        str | None, typer.Option(help=f"Output format: {', '.join(FORMATS)}.", metavar="NAME")
    ] = None,
    output: Annotated[
        Path | None,
        typer.Option(
            "--output",
            "-o",
            help="Output file (default: standard output), or directory for --issue.",
            metavar="PATH",
        ),
    ] = None,
    from_: Annotated[str, typer.Option("--from", help="The format of HISTORY.", metavar="FORMAT")] = "auto",
    issue: Annotated[
        bool,
        typer.Option("--issue", help="Write a failed run as Markdown, with an archive that reproduces it."),
    ] = False,
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    """Convert a history to another format and return 0. Raises UsageError if the format cannot express it."""
    if issue == (format is not None) or (issue and from_ != "auto"):
        raise UsageError("export: expected either --issue, or --format NAME with an optional --from")
    if format is None:
        return _export_issue(str(history), open_store(store), output)
    if format not in FORMATS:
        raise UsageError(f"export: --format: unknown format {format!r}{nearest(format, FORMATS)}")
    if from_ not in histories.FORMATS:
        raise UsageError(f"export: --from: unknown format {from_!r}{nearest(from_, histories.FORMATS)}")
    if output is None and format == "columns":
        raise UsageError("export: --format columns writes a binary file; specify its path with -o FILE")
    path, found = histories.load(latest_run(history, "history.jsonl", store) or history, from_)
    name = _MODULES.get(format, format)
    try:
        if output is None and sys.stdout.isatty():
            shown = BytesIO()
            formats.write(found, shown, name)
            sys.stdout.write(printable(shown.getvalue().decode()))
            return 0
        if output is None:
            formats.write(found, sys.stdout.buffer, name)
            sys.stdout.buffer.flush()
            return 0
        scratch = output.with_name(f".{output.name}.tmp")
        try:
            with scratch.open("wb") as out:
                formats.write(found, out, name)
            scratch.replace(output)
        finally:
            scratch.unlink(missing_ok=True)
    except formats.CannotWriteError as e:
        raise UsageError(f"{path}: cannot be written as {format}: {' '.join(str(e).split())}") from e
    except BrokenPipeError:
        raise
    except OSError as e:
        raise refused_file(output or "standard output", e, "a writable file") from e
    say_error(f"{output}: {len(found):,} ops")
    return 0


def _described(suspect: Suspect) -> str:
    return printable(f"{suspect.file}:{suspect.line}: a possible secret was kept ({suspect.kind})")


def _export_issue(run: str, store: Store, output: Path | None) -> int:
    """Write the Markdown and the archive for a failed run, or for its minimized version if it has one."""
    from harness.cli.replay import run_folder  # noqa: PLC0415 (only --issue needs them)
    from harness.report import issue  # noqa: PLC0415
    from harness.running.replay import in_original_directory, load_spec  # noqa: PLC0415
    from harness.storage.archive import ARCHIVE, MARKDOWN, Archive  # noqa: PLC0415

    folder = run_folder(store.find(run), store)
    output = output or folder / "issue"
    failure = issue.failure(folder.resolve())
    spec, made_by = load_spec(failure.run.folder)
    try:
        with in_original_directory(made_by):
            archive = Archive(failure.run, spec, failure.found.incidents[0].damaged)
        text = issue.markdown(failure, archive)
        output.mkdir(parents=True, exist_ok=True)
        packed = archive.packed(text)
        suspects = archive.suspects(packed)
        write_atomic(output / ARCHIVE, packed)
        write_atomic(output / MARKDOWN, text)
        (output / SUSPECTS).unlink(missing_ok=True)
        if suspects:
            write_atomic(output / SUSPECTS, "".join(f"{_described(one)}\n" for one in suspects))
    except OSError as e:
        raise UsageError(f"export: {e.filename or output}: {e.strerror}") from e
    for line in (*archive.notes, *archive.warnings):
        say(line, "yellow")
    for suspect in suspects[:SHOWN_MAX]:
        say(f"Check {_described(suspect)}", "yellow")
    if len(suspects) > SHOWN_MAX:
        say(f"Check {len(suspects) - SHOWN_MAX:,} more; all are in {output / SUSPECTS}", "yellow")
    say(f"issue: {output / MARKDOWN}")
    say(f"archive: {output / ARCHIVE}, with {', '.join(archive.listing()) or 'no files of yours'}")
    say("read both before you publish them: a secret that looks like ordinary text cannot be recognized")
    return 0
