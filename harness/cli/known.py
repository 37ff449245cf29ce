"""``splitbrain known``: lists failures, accepts one, or verifies that it is fixed."""

from __future__ import annotations

from pathlib import Path
from typing import Annotated

import msgspec
import typer

from harness.cli.common import DEFAULT_STORE, StoreOption, open_store, say
from harness.errors import OK, UsageError
from splitbrain_io.columns import columns
from splitbrain_io.printable import printable
lazy from harness.cli import known_decisions
lazy from harness.failures import accepted_lines, committed_records
lazy from harness.failures.known import Known
lazy from harness.failures.record import Record, Seen

MINUTES = 10.0
STATES = ("open", "regression", "accepted", "fixed")
"""Failures are listed in this order."""
COMMIT_DIGITS = 7

MinutesOption = Annotated[
    float, typer.Option(min=0.01, max=10_000, help="Time limit for each failure, in minutes.", metavar="N")
]


def register(app: typer.Typer) -> None:
    group = typer.Typer(rich_markup_mode=None)
    group.callback(invoke_without_command=True)(known)
    group.command("accept", help="Find which faults a failure needs, and stop it from failing CI.")(accept)
    group.command("verify", help="Repeat a failure, and mark it as fixed unless it recurs.")(verify)
    app.add_typer(group, name="known")


def known(
    context: typer.Context,
    as_json: Annotated[bool, typer.Option("--json", help="Print the failures as JSON.")] = False,
    drop: Annotated[str | None, typer.Option(help="Forget this open failure.", metavar="ID")] = None,
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    """List the open, accepted and fixed failures."""
    if context.invoked_subcommand is not None:
        if as_json or drop is not None or store != Path(DEFAULT_STORE):
            raise UsageError(f"known: put the options after `{context.invoked_subcommand}`")
        return OK
    failures = Known.load(open_store(store))
    if drop is not None:
        return _drop(failures, failures.named(drop))
    records = sorted(failures.records.values(), key=lambda record: (STATES.index(_state(record)), record.id))
    if as_json:
        typer.echo(msgspec.json.format(msgspec.json.encode([*map(_as_json, records)])))
    elif not records:
        say("no known failures")
    else:
        has_several_systems = len({record.system for record in records}) > 1
        rows = [_row(record, with_system=has_several_systems) for record in records]
        for line in columns([("id", "state", "runs", "last seen", "needs", "title"), *rows]):
            say(line)
    return OK


def accept(
    ids: Annotated[
        list[str], typer.Argument(help="Ids of the failures, or runs that had them.", metavar="ID...")
    ],
    because: Annotated[str, typer.Option(help="Why it is accepted, such as a ticket.", metavar="TEXT")],
    minutes: MinutesOption = MINUTES,
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    if because.strip() in ("", "REASON"):  # The commands that reports offer have this placeholder.
        raise UsageError("known accept: --because: expected a reason, such as a ticket")
    return known_decisions.accept(open_store(store.absolute()), ids, " ".join(because.split()), minutes)


def verify(
    failure: Annotated[str, typer.Argument(help="Id of the failure.", metavar="ID")],
    minutes: MinutesOption = MINUTES,
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    return known_decisions.verify(open_store(store.absolute()), failure, minutes)


def _drop(failures: Known, record: Record) -> int:
    if accepted_lines.is_line(record):
        raise UsageError(
            f"known: --drop: {record.id} is accepted; remove its line from {accepted_lines.FILE}"
        )
    if record.state != "open":
        file = committed_records.file_of(failures.root, record)
        raise UsageError(f"known: --drop: {record.id} is {record.state}; delete {file} to reopen it")
    failures.drop(record)
    say(f"dropped {record.id}")
    return OK


def _state(record: Record) -> str:
    return "regression" if record.has_returned else record.state


def _row(record: Record, *, with_system: bool) -> tuple[str, ...]:
    title = f"{record.system}: {record.title}" if with_system else record.title
    if record.because:
        title += f" ({record.because})"
    if record.gone and record.state == "open":
        title += f" (not reproduced since {_day(record.gone)})"
    runs = f"{record.failed_runs:,} of {record.runs:,}" if record.failed_runs else ""
    cells = record.id, _state(record), runs, _when(record.last or record.first), record.needs_in_words, title
    return tuple(printable(" ".join(cell.split())) for cell in cells)


def _when(seen: Seen | None) -> str:
    return "" if seen is None else f"{_day(seen.at)} {seen.commit[:COMMIT_DIGITS]}".strip()


def _day(time: str) -> str:
    """Return the date of a time such as ``20261122T174500Z``."""
    return f"{time[:4]}-{time[4:6]}-{time[6:8]}"


def _as_json(record: Record) -> dict[str, object]:
    reproducer = record.reproducer
    return {
        "id": record.id,
        "title": record.title,
        "state": record.state,
        "needs": record.needs,
        "returned": record.has_returned,
        "because": record.because,
        "system": record.system,
        "first_seen": record.first,
        "last_seen": record.last,
        "failed_runs": record.failed_runs,
        "runs": record.runs,
        "reproducer": reproducer and {"failed_runs": reproducer.failed, "runs": reproducer.runs},
    }
