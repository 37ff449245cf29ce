"""``splitbrain export``: writes a history for other checkers, a bug report, or a copy of the store for CI."""

from __future__ import annotations

import sys
from io import BytesIO
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Annotated

import typer

from checkers import formats
from harness.checking import histories
from harness.cli.common import DEFAULT_STORE, StoreOption, open_store, say, say_error
from harness.cli.latest import latest_run
from harness.errors import UsageError, nearest, refused_file
from harness.storage.store import Store, require_store, write_atomic
from splitbrain_io.errors import check_output
from splitbrain_io.git_ignore import keep_out_of_git
from splitbrain_io.printable import printable
lazy from checkers.columns import History
lazy from harness.cli.replay import run_folder
lazy from harness.report import issue
lazy from harness.running.replay import in_original_directory, load_spec
lazy from harness.serving.pages import FAILURES, static_pages
lazy from harness.storage.archive import ARCHIVE, MARKDOWN, Archive, is_as_exported
lazy from harness.storage.artifact import Artifact
lazy from harness.storage.publishing import Publisher, fingerprints_of
lazy from harness.storage.redaction import Redactor

FORMATS = ("edn", "elle-json", "porcupine", "jsonl", "columns")

HISTORY = "history.jsonl"

_MODULES = {"porcupine": "porcupine-kv"}
"""format -> name of its writer, where the two differ"""


def register(app: typer.Typer) -> None:
    app.command("export")(export)


def export(
    history: Annotated[
        Path | None, typer.Argument(help="History file, run id or directory, or `latest`.", metavar="HISTORY")
    ] = None,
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
    artifact: Annotated[
        Path | None,
        typer.Option(
            help="Copy the store without its secrets into this new directory, for CI to upload.",
            metavar="DIR",
        ),
    ] = None,
    include: Annotated[
        list[Path] | None,
        typer.Option(help="With --artifact: also copy this file, if it exists; repeatable.", metavar="FILE"),
    ] = None,
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    """Write something for others to read, without secrets, and return 0. Raises UsageError."""
    if artifact is not None:
        if history or format or output or issue or from_ != "auto":
            raise UsageError(
                "export: --artifact copies the whole store; expected only --store and --include with it"
            )
        return _export_artifact(open_store(store), include or [], artifact)
    if include:
        raise UsageError("export: --include requires --artifact")
    if history is None:
        raise UsageError("export: expected a HISTORY, such as `latest`, or --artifact DIR")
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
    return _export_history(latest_run(history, HISTORY, store) or history, from_, format, output)


def _export_history(history: Path, from_: str, to: str, output: Path | None) -> int:
    path, found = histories.load(history, from_)
    if output is not None:
        check_output(output, f"export: -o {output}", [path])
    name = _MODULES.get(to, to)
    try:
        found = _without_secrets(found, path.parent)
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
            keep_out_of_git(output)
            scratch.replace(output)
        finally:
            scratch.unlink(missing_ok=True)
    except formats.CannotWriteError as e:
        raise UsageError(f"{path}: cannot be written as {to}: {' '.join(str(e).split())}") from e
    except BrokenPipeError:
        raise
    except OSError as e:
        raise refused_file(output or "standard output", e, "a writable file") from e
    say_error(f"{output}: {len(found):,} ops")
    return 0


def _without_secrets(history: History, run: Path) -> History:
    """Give each secret in a history a placeholder of its own, so that checkers can still tell values apart."""
    formats.write(history, written := BytesIO(), "jsonl")
    text = written.getvalue().decode()
    publisher = Publisher(Redactor([], is_reversible=True), fingerprints_of(run))
    publisher.study(HISTORY, text)
    redacted = publisher.redacted(HISTORY, text)
    if redacted == text:
        return history
    say_error("secrets in the history were replaced by placeholders")
    with TemporaryDirectory() as scratch:
        path = Path(scratch, HISTORY)
        path.write_text(redacted, "utf-8")
        return formats.read(path, "jsonl")


def _export_artifact(store: Store, others: list[Path], output: Path) -> int:
    try:
        artifact = Artifact(store.root, others)
        artifact.write(output)
        copy = output / artifact.store
        for name, page in static_pages(copy) if copy.is_dir() else ():
            artifact.add_page(copy / name, page)
        keep_out_of_git(output)
    except OSError as e:
        raise UsageError(f"export: {e.filename or output}: {e.strerror}") from e
    if artifact.foreign:
        require_store(store.root)
    for path, why in artifact.left_out.items():
        say(printable(f"Left out {path}: {why}."), "yellow")
    say(f"artifact: {output}, with {artifact.copied:,} files; secrets were removed from {artifact.changed:,}")
    if copy.is_dir():
        say(f"failures: {copy / FAILURES}")
    return 0


def _export_issue(run: str, store: Store, output: Path | None) -> int:
    """Write the Markdown and the archive for a failed run, or for its minimized version if it has one."""
    folder = run_folder(store.find(run), store)
    output = output or folder / "issue"
    if (output / MARKDOWN).exists() and not is_as_exported(output):
        raise UsageError(
            f"export: {output / MARKDOWN} was edited, or is from no export; move it, or name another "
            "directory with -o"
        )
    failure = issue.failure(folder.resolve())
    spec, made_by = load_spec(failure.run.folder)
    try:
        with in_original_directory(made_by):
            archive = Archive(failure.run, spec, failure.found.incidents[0].damaged)
        text = issue.markdown(failure, archive)
        output.mkdir(parents=True, exist_ok=True)
        packed = archive.packed(text)
        for name, content in ((ARCHIVE, packed), (MARKDOWN, text.encode())):
            keep_out_of_git(output / name)
            write_atomic(output / name, content)
    except OSError as e:
        raise UsageError(f"export: {e.filename or output}: {e.strerror}") from e
    for line in (*archive.notes, *archive.warnings):
        say(line, "yellow")
    say(f"issue: {output / MARKDOWN}")
    say(f"archive: {output / ARCHIVE}, with {', '.join(archive.listing()) or 'no files of yours'}")
    say("read both before you publish them: a secret that looks like ordinary text cannot be recognized")
    return 0
