"""The command line: one module per command. This module maps errors to exit codes and one-line messages.

| module | what |
|---|---|
| `test`, `run`, `replay`, `shrink`, `report`, `bugs`, `known` | commands that execute or inspect test runs |
| `check`, `export`, `evidence` | commands that process history files and proofs of Byzantine behaviour |
| `serve`, `compare` | commands that browse stored results and compare campaigns |
| `init`, `cluster` | commands that create an example project or a cluster for experiments |
| `advise`, `fleet` | commands that size and operate a cluster for coordinating agents |
| `catalogue` | the command `list` |
| `check_request`, `checker_choice` | selects and runs the checkers for `check` |
| `inference`, `guesses` | infers the workload or model of a history; says what was guessed, and what else fits |
| `aliases` | names of models and workloads in other tools |
| `histories` | reads the history of a file or a run's folder |
| `init_templates` | the files that `init` writes |
| `common`, `screen` | shared options, and how a verdict is printed; the console, which escapes control characters |

| code | means |
|---|---|
| 0 | all valid |
| 1 | some invalid |
| 2 | some unknown, none invalid |
| 130 | interrupted by ctrl-C |
| 254 | invalid arguments or input file |
| 255 | splitbrain itself failed, which says nothing about the system under test |
"""

from __future__ import annotations

import os
import sys
import traceback
from collections.abc import Sequence
from importlib import import_module
from itertools import pairwise
from pathlib import Path
from typing import Annotated

import typer

from harness.cli.common import DEFAULT_STORE, say, say_error
from harness.errors import FAILED, INTERRUPTED, USAGE, HarnessError, UsageError, one_line
from harness.storage.store import utc_now, write_atomic

# command -> its module, in the order in which help lists them
COMMANDS = {
    "init": "init",
    "advise": "advise",
    "fleet": "fleet",
    "run": "run",
    "hunt": "hunt",
    "test": "test",
    "replay": "replay",
    "shrink": "shrink",
    "known": "known",
    "check": "check",
    "export": "export",
    "report": "report",
    "serve": "serve",
    "compare": "compare",
    "evidence": "evidence",
    "bugs": "bugs",
    "list": "catalogue",
    "cluster": "cluster",
}


def app_of(argv: Sequence[str]) -> typer.Typer:
    """Build the typer application. If ``argv`` names a command, only that command's module is imported."""
    app = typer.Typer(
        name="splitbrain",
        help="Test distributed systems: inject faults, record a history and check it for violations.",
        add_completion=False,
        pretty_exceptions_enable=False,
        rich_markup_mode=None,
        context_settings={"help_option_names": ["-h", "--help"]},
        epilog="Exit codes: 0 valid, 1 invalid, 2 unknown, 130 interrupted, 254 invalid arguments or input, "
        "255 internal error.",
    )
    # Without a callback, typer would run a lone subcommand directly and reject its name as an argument.
    app.callback()(_options)
    asked = COMMANDS.get(argv[0]) if argv else None
    for module in dict.fromkeys(COMMANDS.values()) if asked is None else (asked,):
        import_module(f"harness.cli.{module}").register(app)
    _list_help_in_full(app)
    return app


def _list_help_in_full(app: typer.Typer) -> None:
    """Make lists of commands wrap each description. Without a ``short_help``, click truncates it to one line."""
    for command in app.registered_commands:
        command.short_help = command.short_help or command.help
    for group in app.registered_groups:
        if group.typer_instance is not None:
            group.short_help = group.typer_instance.info.help
            _list_help_in_full(group.typer_instance)


def _say_version(asked: bool) -> None:
    if asked:
        from harness.storage.provenance import made_by  # noqa: PLC0415 (it reads all sources)

        say(" ".join(f"{what} {which}" for what, which in made_by().items()))
        raise typer.Exit


def _options(
    version: Annotated[
        bool,
        typer.Option("--version", help="Print the version and exit.", is_eager=True, callback=_say_version),
    ] = False,
) -> None:
    pass


# Click's base class of usage errors. It is looked up here because its module depends on the version of typer.
_ParserError = next(c for c in typer.BadParameter.__mro__ if c.__name__ == "ClickException")


def main(argv: Sequence[str] | None = None) -> int:
    """Run one command and return its exit code. It raises nothing."""
    try:
        return _run(sys.argv[1:] if argv is None else list(argv))
    except BrokenPipeError:
        # the program that read our output has ended, as in `| head`, so nobody would read an error
        sys.stdout = Path(os.devnull).open("w")  # noqa: SIM115 (it stays open until the process ends)
        return FAILED


def _run(argv: list[str]) -> int:
    if not argv:
        say_error("no command given; see splitbrain --help")
        return USAGE
    try:
        code = app_of(argv)(args=argv, prog_name="splitbrain", standalone_mode=False)
        sys.stdout.flush()
        # On Ctrl-C, newer versions of typer return this exit code instead of raising an exception.
        if code == INTERRUPTED:
            raise KeyboardInterrupt  # noqa: TRY301 (reported by the handler below)
    except UsageError as e:
        say_error(str(e))
        return USAGE
    except (KeyboardInterrupt, typer.Abort):
        say_error("interrupted; the results so far are kept in the store")
        return INTERRUPTED
    except HarnessError as e:
        say_error(f"{e}: this is a bug in splitbrain")
        return FAILED
    except BrokenPipeError:
        raise
    except Exception as e:  # noqa: BLE001 (the last resort: every other failure has its line above)
        if isinstance(e, _ParserError):
            say_error(_format_parser_error(e))
            return USAGE
        return _crash(e, argv)
    return code if isinstance(code, int) else 0


def _format_parser_error(error: Exception) -> str:
    """Prefix an argument error with the command name, e.g. ``cluster up: No such option: --nods``.

    If a subcommand is missing, list the available ones.
    """
    context = getattr(error, "ctx", None)
    path = getattr(context, "command_path", "").removeprefix("splitbrain").strip()
    known = getattr(getattr(context, "command", None), "commands", None)
    text = one_line(error.format_message())  # type: ignore[attr-defined]
    if known and text.endswith("."):
        text = f"{text[:-1]}; available commands: {', '.join(known)}"
    return f"{path}: {text}" if path else text


def _store(argv: Sequence[str]) -> Path:
    """Return the results directory given by ``--store``, or the default."""
    named = [after for word, after in pairwise(argv) if word == "--store"]
    named += [word.removeprefix("--store=") for word in argv if word.startswith("--store=")]
    return Path([os.environ.get("SPLITBRAIN_STORE") or DEFAULT_STORE, *named][-1])


def _crash(error: Exception, argv: Sequence[str]) -> int:
    text = one_line(f"{type(error).__name__}: {error}")
    folder = _store(argv)
    path = folder / f"crash-{utc_now()}-{os.getpid()}.txt"
    try:
        folder.mkdir(parents=True, exist_ok=True)
        write_atomic(path, "".join(traceback.format_exception(error)))
        where = f"; the traceback is in {path}"
    except OSError:
        where = ""
    say_error(f"{text}: this is a bug in splitbrain{where}")
    return FAILED
