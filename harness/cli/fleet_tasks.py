"""The commands of ``splitbrain fleet`` that add, list, change and remove tasks."""

from __future__ import annotations

import os
from pathlib import Path
from typing import Annotated, Any

import typer

from fleet.client import Claim
from fleet.settings import Settings, as_list
from harness.cli.common import say
from harness.cli.fleet_status import as_text, board, columns, join_names, summary
from harness.errors import OK, UsageError
from harness.user_input import load_yaml

STATES = ("waiting", "ready", "claimed", "done", "failed", "cancelled")
PAGE_SIZE = 1000

Name = Annotated[str, typer.Argument(help="The task's name.", metavar="NAME")]
What = Annotated[str | None, typer.Argument(help="What is to be done.", metavar="[WHAT]")]
After = Annotated[
    list[str] | None, typer.Option(help="Tasks that must be done first; repeatable.", metavar="NAME,...")
]
Priority = Annotated[int | None, typer.Option(help="Higher goes first. Default: 0.", metavar="N")]
Timeout = Annotated[float | None, typer.Option(help="Seconds that one try may take.", min=0, metavar="S")]
Backoff = Annotated[
    float | None, typer.Option(help="Seconds to wait after a failed try; doubles.", min=0, metavar="S")
]
MaxTries = Annotated[int | None, typer.Option(help="Fail it after so many tries.", min=0, metavar="N")]
MaxDeaths = Annotated[
    int | None, typer.Option(help="Fail it once so many workers died with it.", min=0, metavar="N")
]
Held = Annotated[str, typer.Option("--task", help="Default: $FLEET_TASK.", metavar="NAME")]
Token = Annotated[int | None, typer.Option(help="Default: $FLEET_TOKEN.", min=0, metavar="N")]


def register(group: typer.Typer) -> None:
    group.command("add", help="Add a task, or all tasks of a file.")(add)
    group.command("list", help="List tasks, by name.")(list_tasks)
    group.command("edit", help="Change a task's description, dependencies or settings.")(edit)
    group.command("cancel", help="Cancel a task. Its result will be rejected.")(cancel)
    group.command("retry", help="Give failed or cancelled tasks a fresh start.")(retry)
    group.command("purge", help="Remove finished tasks.")(purge)
    group.command("postpone", help="In a worker's command: give the task back until another is done.")(
        postpone
    )
    group.command("fail", help="In a worker's command: fail the task for good, with a reason.")(fail)


def add(
    name: Annotated[str | None, typer.Argument(help="The task's name.", metavar="[NAME]")] = None,
    what: What = None,
    after: After = None,
    priority: Priority = None,
    timeout: Timeout = None,
    backoff: Backoff = None,
    max_tries: MaxTries = None,
    max_deaths: MaxDeaths = None,
    file: Annotated[
        list[Path] | None,
        typer.Option("--file", help="YAML or JSON: a list of tasks, added all or none.", metavar="FILE"),
    ] = None,
) -> int:
    if (name is None) == (not file):
        raise UsageError("fleet add: expected either a NAME or --file")
    settings = _settings(priority, timeout, backoff, max_tries, max_deaths)
    tasks = [task for path in file or () for task in _read_tasks(path)]
    with board("add") as fleet:
        if name is not None:
            fleet.add(name, what or "", after=names(after), **settings)
            return OK
        counts = fleet.add_all(
            {**settings, **task, "after": as_list(task.get("after")) + names(after)} for task in tasks
        )
    unchanged = len(tasks) - counts["added"] - counts["retried"]
    say(f"{counts['added']} added, {counts['retried']} retried, {unchanged} unchanged")
    return OK


def _read_tasks(path: Path) -> list[dict[str, Any]]:
    tasks = load_yaml(path, "a list of tasks")
    if not isinstance(tasks, list) or not all(isinstance(task, dict) for task in tasks):
        raise UsageError(
            f"fleet add: {path}: expected a list of tasks, such as [{{name: a, what: b, after: [c]}}]"
        )
    return tasks


def list_tasks(
    prefix: Annotated[str, typer.Argument(help="Only names that begin so.", metavar="[PREFIX]")] = "",
    state: Annotated[
        list[str] | None, typer.Option(help=f"Only these: {', '.join(STATES)}.", metavar="STATE,...")
    ] = None,
    limit: Annotated[int, typer.Option(help="At most so many; 0: all.", min=0, metavar="N")] = 100,
    json: Annotated[bool, typer.Option("--json", help="Print each task as a line of JSON.")] = False,
) -> int:
    states = names(state)
    if wrong := [each for each in states if each not in STATES]:
        raise UsageError(f"fleet list: --state: expected {', '.join(STATES)}, got {wrong[0]!r}")
    tasks: list[dict[str, Any]] = []
    with board("list") as fleet:
        while True:
            size = min(PAGE_SIZE, limit - len(tasks)) if limit else PAGE_SIZE
            page = fleet.find(states, prefix, after=tasks[-1]["name"] if tasks else "", limit=size)
            tasks += page.items
            if len(page.items) < size or len(tasks) == limit:
                break
    rows = [
        (t["name"], t["state"], str(t["priority"]), str(t["tries"]), _why(t), summary(t["what"]))
        for t in tasks
    ]
    table = columns(("task", "state", "priority", "try", "held by or waits for", "what"), rows)
    for line in map(as_text, tasks) if json else table if tasks else ["no tasks"]:
        say(line)
    if page.total > len(tasks) == limit:
        typer.echo(f"and {page.total - len(tasks)} more; --limit 0 lists all", err=True)
    return OK


def _why(task: dict[str, Any]) -> str:
    if task["state"] == "waiting":
        return summary(", ".join(task["waits_for"])) or "its backoff"
    return task["holder"] or ""


def edit(
    name: Name,
    what: What = None,
    after: After = None,
    not_after: Annotated[
        list[str] | None, typer.Option(help="Dependencies to remove; repeatable.", metavar="NAME,...")
    ] = None,
    priority: Priority = None,
    timeout: Timeout = None,
    backoff: Backoff = None,
    max_tries: MaxTries = None,
    max_deaths: MaxDeaths = None,
) -> int:
    settings = _settings(priority, timeout, backoff, max_tries, max_deaths)
    if what is None and not (after or not_after or settings):
        raise UsageError("fleet edit: expected a new description or an option; see --help")
    with board("edit", name) as fleet:
        say(f"{name}: {fleet.edit(name, what, after=names(after), not_after=names(not_after), **settings)}")
    return OK


def cancel(
    name: Name,
    reason: Annotated[str, typer.Option(help="Stored as the task's result.", metavar="TEXT")] = "",
    dependents: Annotated[bool, typer.Option("--dependents", help="Also all that depend on it.")] = False,
) -> int:
    with board("cancel", name) as fleet:
        outcome = fleet.cancel(name, reason, dependents=dependents)
    cancelled, blocked = outcome["cancelled"], outcome["blocked"]
    say(
        f"cancelled: {join_names(cancelled, len(cancelled))}"
        if cancelled
        else f"{name} was cancelled already"
    )
    if blocked:
        how = "`fleet edit NAME --not-after` frees one, and --dependents cancels them"
        say(f"still waiting for it: {join_names(blocked, len(blocked))}; {how}")
    return OK


def retry(tasks: Annotated[list[str], typer.Argument(metavar="NAME...")]) -> int:
    for name in tasks:
        with board("retry", name) as fleet:
            say(f"{name}: {fleet.edit(name, retry=True)}")
    return OK


def purge(
    tasks: Annotated[
        list[str] | None, typer.Argument(help="Default: all that are done or cancelled.", metavar="[NAME...]")
    ] = None,
    failed: Annotated[bool, typer.Option("--failed", help="Failed tasks too.")] = False,
) -> int:
    with board("purge") as fleet:
        counts = fleet.purge(tasks or None, failed=failed)
    kept = f"; {counts['kept']} kept, which other tasks still depend on" if counts["kept"] else ""
    say(f"{counts['purged']} purged{kept}")
    return OK


def postpone(
    name: Annotated[str, typer.Argument(help="The prerequisite. It is added if it is new.", metavar="NAME")],
    what: What = None,
    after: After = None,
    priority: Priority = None,
    timeout: Timeout = None,
    backoff: Backoff = None,
    max_tries: MaxTries = None,
    max_deaths: MaxDeaths = None,
    task: Held = "",
    token: Token = None,
) -> int:
    settings = _settings(priority, timeout, backoff, max_tries, max_deaths)
    claim = _held("postpone", task, token)
    with board("postpone") as fleet:
        state = fleet.postpone(claim, tasks=[{"name": name, "what": what, "after": names(after), **settings}])
    say(f"{claim.name}: {state}")
    return OK


def fail(
    reason: Annotated[str, typer.Argument(help="Stored as the task's result.", metavar="REASON")],
    task: Held = "",
    token: Token = None,
) -> int:
    claim = _held("fail", task, token)
    with board("fail") as fleet:
        fleet.fail(claim, reason, again=False)
    return OK


def _held(command: str, task: str, token: int | None) -> Claim:
    """Return the claim that the options name, or else that of the worker which runs this command."""
    name = task or os.environ.get("FLEET_TASK", "")
    number = os.environ.get("FLEET_TOKEN", "") if token is None else str(token)
    if not name or not number.isdecimal():
        raise UsageError(f"fleet {command}: expected to run under `fleet work`, or --task and --token")
    return Claim(name, int(number), until=0)


def names(options: list[str] | None) -> list[str]:
    """Return the names in all repetitions of an option, each of which may have several, separated by commas."""
    return [name.strip() for option in options or () for name in option.split(",") if name.strip()]


def _settings(*values: float | None) -> Settings:
    """Return the settings that were given. ``values`` are in the order of ``Settings``."""
    pairs = zip(Settings.__annotations__, values, strict=True)
    given: Any = {name: value for name, value in pairs if value is not None}
    return given  # type: ignore[no-any-return]
