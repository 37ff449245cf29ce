"""Builds the typer application, which parses the arguments and prints the help."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import lru_cache
from importlib import import_module
from typing import Annotated, Any

import typer
from typer.core import TyperGroup

from harness.cli import COMMANDS, GROUPS, maelstrom_flags
from harness.errors import INTERRUPTED, UsageError, one_line
from splitbrain_io.console import say
lazy from harness.storage.provenance import made_by

HELP = ("-h", "--help")


def invoke(argv: list[str]) -> int:
    """Run the command that ``argv`` names and return its exit code. Raises UsageError for invalid arguments."""
    try:
        code = _parser(*argv[:1])(args=argv, prog_name="splitbrain", standalone_mode=False)
    except typer.Abort as e:
        raise KeyboardInterrupt from e
    except _ParserError as e:
        raise UsageError(_format_parser_error(e)) from e
    if code == INTERRUPTED:  # on Ctrl-C, newer versions of typer return this code instead of raising
        raise KeyboardInterrupt
    return code if isinstance(code, int) else 0


@lru_cache(maxsize=64)
def _parser(*first_argument: str) -> Callable[..., object]:
    """Build a command's parser once in each process, because that takes longer than many commands do."""
    return typer.main.get_command(app_of(first_argument))


class _Grouped(TyperGroup):
    """Lists the commands under the headings of ``GROUPS``."""

    def format_commands(self, ctx: Any, formatter: Any) -> None:  # noqa: ARG002
        width = max(map(len, COMMANDS))
        for heading, summaries in GROUPS.items():
            with formatter.section(heading):
                formatter.write_dl([(name.ljust(width), summary) for name, summary in summaries.items()])


def app_of(argv: Sequence[str]) -> typer.Typer:
    """Build the typer application, importing only the commands that ``argv`` can run."""
    app = typer.Typer(
        name="splitbrain",
        cls=_Grouped,
        help="Test distributed systems: inject faults, record a history and check it for violations.",
        add_completion=False,
        pretty_exceptions_enable=False,
        rich_markup_mode=None,
        context_settings={"help_option_names": list(HELP)},
        epilog="Exit codes: 0 valid, 1 invalid, 2 unknown, 130 interrupted, 254 invalid arguments or input, "
        "255 internal error.",
    )
    # Without a callback, typer would run a lone subcommand directly and reject its name as an argument.
    app.callback()(_options)
    for module in _modules_for(argv):
        import_module(f"harness.cli.{module}").register(app)
    _add_summaries(app)
    _list_help_in_full(app)
    return app


def _modules_for(argv: Sequence[str]) -> list[str]:
    first = argv[0] if argv else ""
    if first in COMMANDS:
        return [COMMANDS[first]]
    if first in (*HELP, "--version"):
        return []
    return list(dict.fromkeys(COMMANDS.values()))


def _add_summaries(app: typer.Typer) -> None:
    """Make each command's summary in ``GROUPS`` the start of its own help."""
    summaries = {name: summary for group in GROUPS.values() for name, summary in group.items()}
    for command in app.registered_commands:
        command.help = summaries[str(command.name)]
    for group in app.registered_groups:
        if group.typer_instance is not None:
            group.typer_instance.info.help = summaries[str(group.name)]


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
_ParserError: Any = next(c for c in typer.BadParameter.__mro__ if c.__name__ == "ClickException")


def _format_parser_error(error: Exception) -> str:
    """Prefix an argument error with its command, as in ``cluster up: ...``. List subcommands if one is missing."""
    context = getattr(error, "ctx", None)
    path = getattr(context, "command_path", "").removeprefix("splitbrain").strip()
    known = getattr(getattr(context, "command", None), "commands", None)
    text = one_line(error.format_message())  # type: ignore[attr-defined]
    if advice := _advice_on_flag(error):
        text = advice
    if known and text.endswith("."):
        text = f"{text[:-1]}; available commands: {', '.join(known if path else COMMANDS)}"
    return f"{path}: {text}" if path else text


def _advice_on_flag(error: Any) -> str:
    """Return the message for an unknown flag that Maelstrom has, or "" for any other error."""
    if not hasattr(error, "option_name") or error.ctx is None:
        return ""
    available = {flag for parameter in error.ctx.command.params for flag in parameter.opts}
    advice = maelstrom_flags.advice(error.option_name, available)
    return advice and f"no such option: {error.option_name}; {advice}"
