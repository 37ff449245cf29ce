"""``splitbrain fleet status``: prints a fleet's tasks, locks and members."""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from math import inf
from pathlib import Path
from typing import Annotated

import msgspec
import typer

from fleet.client import Fleet
from fleet.errors import Refused, Unknown
from fleet.folder import FLEET_VARIABLE, find_project_dir
from fleet.local import Local
from fleet.overview import Overview, fetch_overview, follow, poll_overviews
from fleet.worker import PATIENCE_S
from harness.cli.common import console, say
from harness.errors import OK, UsageError, nearest, one_line

ROWS_MAX = 20
LISTED_MAX = 8
"""Maximum number of names on one line; the rest appear as "and N more"."""
WHAT_MAX = 60
TIMEOUT_S = 2.0


def status(
    task: Annotated[str, typer.Argument(help="Only this task, with its result.", metavar="[TASK]")] = "",
    watch: Annotated[bool, typer.Option("--watch", help="Go on until ctrl-C.")] = False,
    json: Annotated[
        bool, typer.Option("--json", help="As JSON; with --watch each change as a line.")
    ] = False,
    seconds: Annotated[
        float, typer.Option(help="With --watch: stop after so long.", min=0, metavar="S", show_default=False)
    ] = inf,
) -> int:
    with usage_errors("status"), Fleet(patience_s=TIMEOUT_S) as fleet:
        if task:
            _show_task(fleet, task, json=json)
            return OK
        known = _saved_members()
        if not watch:
            overview = fetch_overview(fleet, known)
            say(msgspec.json.encode(overview).decode()) if json else show(overview)
        elif json:
            revision = fleet.request("tasks", limit=1)["revision"]
            # Use a client that retries long enough to survive a leader failover.
            with Fleet(patience_s=min(PATIENCE_S, seconds + TIMEOUT_S)) as retrying:
                for change in follow(retrying, revision, seconds):
                    say(msgspec.json.encode(change).decode())
                    sys.stdout.flush()
        elif not sys.stdout.isatty():
            for overview in poll_overviews(fleet, known, seconds):
                show(overview)
                say()
                sys.stdout.flush()
        else:
            _watch(fleet, known, seconds)
    return OK


def _show_task(fleet: Fleet, name: str, *, json: bool) -> None:
    tasks = {task["name"]: task for task in fleet.tasks().tasks}
    if name not in tasks:
        raise UsageError(f"fleet status: no task is called {name!r}{nearest(name, tasks)}")
    task = tasks[name]
    if json:
        say(msgspec.json.encode(task).decode())
        return
    holder = f" by {task['holder']}" if task["holder"] else ""
    say(f"{name}: {task['state']}{holder}, try {task['tries']}")
    for field, value in (
        ("what", task["what"]),
        ("after", ", ".join(task["after"])),
        ("result", task["result"]),
    ):
        if value not in (None, ""):
            say(f"{field}: {as_text(value)}")


def as_text(value: object) -> str:
    """Return a string unchanged, and any other value as JSON."""
    return value if isinstance(value, str) else msgspec.json.encode(value).decode()


def _saved_members() -> dict[str, str]:
    """Return the members listed in ``.fleet/fleet.json``, a fallback for when the fleet is unavailable."""
    with suppress(Refused):
        local = Local(Path(find_project_dir()))
        if local.exists and FLEET_VARIABLE not in os.environ:
            return local.saved_members
    return {}


@contextmanager
def usage_errors(command: str) -> Iterator[None]:
    """Turn errors of the fleet, such as a refused request, into a UsageError that names the command."""
    try:
        yield
    except (Refused, Unknown) as e:
        raise UsageError(one_line(f"fleet {command}: {e}")) from e
    except BrokenPipeError:
        raise  # the reader of our output has exited, which is not an error of the fleet
    except OSError as e:
        raise UsageError(one_line(f"fleet {command}: {e.filename}: {e.strerror or e}")) from e


def _watch(fleet: Fleet, known: dict[str, str], seconds: float) -> None:
    from rich.live import Live  # noqa: PLC0415
    from rich.text import Text  # noqa: PLC0415

    with suppress(KeyboardInterrupt), Live(console=console(), auto_refresh=False, screen=True) as live:
        for overview in poll_overviews(fleet, known, seconds):
            live.update(Text("\n".join(lines(overview)), no_wrap=True, overflow="ellipsis"), refresh=True)


def show(overview: Overview) -> None:
    for line in lines(overview):
        say(line)


def lines(overview: Overview) -> list[str]:
    """Format an overview as lines of text."""
    output = [f"NOT SERVING: {overview.trouble}"] if overview.trouble else _board_lines(overview)
    rows = [(m.name, m.role, "-" if m.lag is None else str(m.lag), m.client) for m in overview.members]
    return [*output, "", *_columns(("member", "role", "behind", "clients"), rows)]


def _board_lines(overview: Overview) -> list[str]:
    if not overview.tasks:
        return ["notes alone: without a leader there are no tasks"]
    counts = ", ".join(f"{count} {state}" for state, count in overview.tasks.items() if count) or "none yet"
    output = [f"tasks: {counts}"]
    if overview.work:
        rows = [
            (work.name, work.holder, f"{work.seconds:.0f} s", str(work.tries), _summary(work.what))
            for work in overview.work[:ROWS_MAX]
        ]
        output += ["", *_columns(("task", "worked on by", "for", "try", "what"), rows)]
        if len(overview.work) > ROWS_MAX:
            output.append(f"and {len(overview.work) - ROWS_MAX} more")
    if overview.locks:
        locks = [(lock.name, lock.holder, f"{lock.seconds:.0f} s") for lock in overview.locks[:ROWS_MAX]]
        output += ["", *_columns(("lock", "held by", "for"), locks)]
        if len(overview.locks) > ROWS_MAX:
            output.append(f"and {len(overview.locks) - ROWS_MAX} more")
    if overview.ready:
        output += ["", f"ready: {_join_names(overview.ready, overview.tasks['ready'])}"]
    if overview.failed:
        again = "splitbrain fleet add NAME has one tried again"
        output += ["", f"failed: {_join_names(overview.failed, overview.tasks['failed'])}; {again}"]
    if overview.late:
        late = [f"{one.name} by {one.holder or 'a stranger'}" for one in reversed(overview.late)]
        output += ["", f"came late and was refused: {_join_names(late, len(late))}"]
    return output


def _columns(headers: tuple[str, ...], rows: Sequence[tuple[str, ...]]) -> list[str]:
    rows = [tuple(map(one_line, row)) for row in rows]
    widths = [max(map(len, column)) for column in zip(headers, *rows, strict=True)]
    return [
        "  ".join(word.ljust(width) for word, width in zip(row, widths, strict=True)).rstrip()
        for row in (headers, *rows)
    ]


def _join_names(names: list[str], total: int) -> str:
    more = f" and {total - LISTED_MAX} more" if total > LISTED_MAX else ""
    return ", ".join(map(one_line, names[:LISTED_MAX])) + more


def _summary(what: str) -> str:
    """Return the first line of a task's description, truncated to ``WHAT_MAX`` characters."""
    first = one_line(what.strip().partition("\n")[0])
    return first if len(first) <= WHAT_MAX else first[: WHAT_MAX - 3] + "..."
