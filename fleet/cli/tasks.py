"""The commands of ``splitbrain fleet`` that add, list, change and remove tasks."""

from __future__ import annotations

import os
import shlex
from collections.abc import Sequence
from pathlib import Path
from typing import Annotated, Any

import typer

from fleet.cli.plan import add_plan, read_plan
from fleet.cli.status import (
    LISTED_MAX,
    WHAT_MAX,
    as_text,
    blocked_by,
    board,
    join_names,
    summary,
    table,
    usage_errors,
)
from fleet.client import Claim, Fleet
from fleet.errors import NO_SUCH_TASK, Refused
from fleet.settings import STATES, STUCK, Settings, as_states
from fleet.stuck import STOPPED, cancelled_together, downstream
from splitbrain_io.console import say
from splitbrain_io.errors import INVALID, OK, UsageError
from splitbrain_io.printable import printable

PAGE_SIZE = 1000

Name = Annotated[str, typer.Argument(help="The task's name.", metavar="NAME")]
What = Annotated[str | None, typer.Argument(help="The task's description.", metavar="[WHAT]")]
After = Annotated[
    list[str] | None, typer.Option(help="Tasks that must be done first; repeatable.", metavar="NAME,...")
]
NotAfter = Annotated[
    list[str] | None, typer.Option(help="Dependencies to remove; repeatable.", metavar="NAME,...")
]
Names = Annotated[list[str], typer.Argument(help="The tasks' names.", metavar="NAME...")]
Files = Annotated[
    list[Path] | None,
    typer.Option("--file", help="A YAML or JSON list of tasks, added atomically.", metavar="FILE"),
]
DryRun = Annotated[bool, typer.Option("--dry-run", help="Show what would happen, and change nothing.")]
Priority = Annotated[int | None, typer.Option(help="Higher priorities run first. Default: 0.", metavar="N")]
Timeout = Annotated[
    float | None, typer.Option(help="Time limit for one attempt, in seconds.", min=0, metavar="S")
]
Backoff = Annotated[
    float | None,
    typer.Option(
        help="Seconds to wait after a failed attempt. The delay doubles each time.", min=0, metavar="S"
    ),
]
MaxTries = Annotated[
    int | None, typer.Option(help="Fail the task after this many attempts.", min=0, metavar="N")
]
MaxDeaths = Annotated[
    int | None,
    typer.Option(help="Fail the task once this many workers have died while holding it.", min=0, metavar="N"),
]
Held = Annotated[str, typer.Option("--task", help="Default: $FLEET_TASK.", metavar="NAME")]
Token = Annotated[int | None, typer.Option(help="Default: $FLEET_TOKEN.", min=0, metavar="N")]


def register(group: typer.Typer) -> None:
    group.command("add", help="Add a task, or all tasks in a file.")(add)
    group.command("list", help="List tasks in order of name.")(list_tasks)
    group.command("edit", help="Change a task's description or settings.")(edit)
    group.command("cancel", help="Cancel tasks and reject their results.")(cancel)
    group.command("retry", help="Retry failed or cancelled tasks.")(retry)
    group.command("purge", help="Remove finished tasks.")(purge)
    group.command("postpone", help="Postpone the current task until others are done.")(postpone)
    group.command("fail", help="Fail the current task without further attempts.")(fail)


def add(
    name: Annotated[str | None, typer.Argument(help="The task's name.", metavar="[NAME]")] = None,
    what: What = None,
    after: After = None,
    priority: Priority = None,
    timeout: Timeout = None,
    backoff: Backoff = None,
    max_tries: MaxTries = None,
    max_deaths: MaxDeaths = None,
    file: Files = None,
    update: Annotated[
        bool, typer.Option("--update", help="With --file: update existing tasks to match the file.")
    ] = False,
    dry_run: DryRun = False,
) -> int:
    if (name is None) == (not file):
        raise UsageError("fleet add: expected either a NAME or --file")
    if (update or dry_run) and not file:
        raise UsageError(
            "fleet add: --update and --dry-run need --file; to change a single task, use `fleet edit`"
        )
    settings = _settings(priority, timeout, backoff, max_tries, max_deaths)
    tasks = read_plan("add", file or [], names(after), settings)
    with board("add") as fleet:
        if name is None:
            add_plan(fleet, tasks, update=update, dry_run=dry_run)
        else:
            _add_one(fleet, name, what or "", names(after), settings)
        if not dry_run:
            _warn_if_blocked(fleet, [task["name"] for task in tasks] if name is None else [name])
    return OK


def _add_one(fleet: Fleet, name: str, what: str, after: list[str], settings: Settings) -> None:
    try:
        before = fleet.task(name)["state"]
    except Refused as e:
        if e.code != NO_SUCH_TASK:
            raise
        before = None
    try:
        fleet.add(name, what, after=after, **settings)
    except Refused as e:
        if e.text.endswith("with other fields"):
            raise UsageError(f"fleet add: {e.text}; use `fleet edit` to change it") from e
        raise
    if before == "failed":
        say(f"{name}: retried, now {fleet.task(name)['state']}")


def _warn_if_blocked(fleet: Fleet, tasks: list[str]) -> None:
    if len(tasks) == 1 and fleet.task(tasks[0])["state"] != "waiting":
        return
    if blockers := blocked_by(fleet, tasks):
        who = tasks[0] if len(tasks) == 1 else "some of these tasks"
        typer.echo(printable(f"warning: {who} cannot start, blocked by {blockers}"), err=True)


def list_tasks(
    prefix: Annotated[
        str, typer.Argument(help="List only tasks whose names start with this prefix.", metavar="[PREFIX]")
    ] = "",
    state: Annotated[
        list[str] | None,
        typer.Option(
            help=f"List only tasks in these states: {', '.join(STATES)}, {STUCK}.", metavar="STATE,..."
        ),
    ] = None,
    limit: Annotated[int, typer.Option(help="Maximum number of tasks (0: all).", min=0, metavar="N")] = 100,
    json: Annotated[bool, typer.Option("--json", help="Print each task as a line of JSON.")] = False,
) -> int:
    with usage_errors("list"):
        states = as_states(names(state), STUCK)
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
    lines = table(("task", "state", "priority", "try", "holder/blockers/reason", "what"), rows)
    for line in map(as_text, tasks) if json else lines if tasks else ["no tasks"]:
        say(line)
    if page.total > len(tasks) == limit:
        typer.echo(f"and {page.total - len(tasks)} more; use --limit 0 to list all tasks", err=True)
    return OK


def _why(task: dict[str, Any]) -> str:
    if task["state"] != "waiting":
        return task["holder"] or summary(task["reason"])
    shown = list(task["waits_for"])
    while len(shown) > 1 and len(", ".join(shown)) > WHAT_MAX:
        shown.pop()
    return ", ".join(shown + ["..."] * (shown != task["waits_for"])) or "its backoff"


def edit(
    name: Name,
    what: What = None,
    after: After = None,
    not_after: NotAfter = None,
    priority: Priority = None,
    timeout: Timeout = None,
    backoff: Backoff = None,
    max_tries: MaxTries = None,
    max_deaths: MaxDeaths = None,
) -> int:
    settings = _settings(priority, timeout, backoff, max_tries, max_deaths)
    if what is None and not (after or not_after or settings):
        raise UsageError("fleet edit: expected a new description or an option; see --help")
    with board("edit") as fleet:
        state = fleet.edit(name, what, after=names(after), not_after=names(not_after), **settings)
        if state == "claimed":
            say(f"{name}: edited while running, so the change takes effect on the next attempt")
        elif state in STOPPED:
            say(f"{name}: edited, but still {state}; use `fleet retry` to run it again")
        else:
            say(f"{name}: edited, now {state}")
        _warn_if_blocked(fleet, [name])
    return OK


def cancel(
    tasks: Names,
    reason: Annotated[
        str, typer.Option(help="The reason, which is stored as the task's result.", metavar="TEXT")
    ] = "",
    dependents: Annotated[
        bool,
        typer.Option(
            "--dependents", help="Also cancel all tasks that depend on these tasks, directly or indirectly."
        ),
    ] = False,
    free: Annotated[
        bool, typer.Option("--free", help="Let dependent tasks run without the cancelled tasks.")
    ] = False,
    dry_run: DryRun = False,
) -> int:
    if dependents and free:
        raise UsageError("fleet cancel: use --dependents or --free, not both")
    with board("cancel") as fleet:
        chosen = _in_states(fleet, "cancel", tasks, [state for state in STATES if state != "done"])
        if fleet.cluster.agent and not dry_run:
            fleet.check_owner(_changed_by_cancel(fleet, chosen, dependents=dependents, free=free))
        outcomes = [fleet.cancel(name, reason, dependents=dependents, dry_run=dry_run) for name in chosen]
        cancelled = list(dict.fromkeys(name for outcome in outcomes for name in outcome["cancelled"]))
        verb = "would cancel" if dry_run else "cancelled"
        say(f"{verb} {len(cancelled)}: {', '.join(cancelled)}" if cancelled else "already cancelled")
        if free:
            _free(fleet, chosen, dry_run=dry_run)
        elif dependents and not dry_run and cancelled:
            say(f"to undo it: splitbrain fleet retry {shlex.join(chosen)} --dependents")
        elif blocked := list({n: n for outcome in outcomes for n in outcome["blocked"] if n not in chosen}):
            say(
                f"this blocks {len(blocked)} {'task' if len(blocked) == 1 else 'tasks'}: "
                f"{join_names(blocked, len(blocked))}"
            )
            say(
                "add --free to let the blocked tasks run, or --dependents to cancel them; --dry-run previews "
                "either option"
            )
    return OK


def _changed_by_cancel(
    fleet: Fleet, chosen: dict[str, dict[str, Any]], *, dependents: bool, free: bool
) -> list[dict[str, Any]]:
    """Return all tasks that ``cancel`` with these options changes."""
    others = fleet.dependents(*chosen) if dependents or free else []
    if free:
        return [*chosen.values(), *(task for task in others if chosen.keys() & task["after"])]
    return [*chosen.values(), *(task for task in others if task["state"] != "cancelled")]


def _free(fleet: Fleet, dropped: dict[str, dict[str, Any]], *, dry_run: bool) -> None:
    """Make the dependents of dropped tasks wait for the unfinished dependencies of those instead."""
    edges = {name: task["waits_for"] for name, task in dropped.items()}
    for task in fleet.dependents(*dropped):
        if removed := [other for other in task["after"] if other in dropped]:
            added = [n for n in downstream(edges, removed) if n not in dropped and n not in task["after"]]
            if not dry_run:
                fleet.edit(task["name"], after=added, not_after=removed)
            instead = f"; it waits for {', '.join(added)} instead" if added else ""
            say(f"{'would free' if dry_run else 'freed'} {task['name']} from {', '.join(removed)}{instead}")


def _in_states(
    fleet: Fleet, command: str, tasks: list[str], states: Sequence[str]
) -> dict[str, dict[str, Any]]:
    """Return these tasks by name. Checking them all first keeps a mistake from applying a command in part."""
    found = {name: fleet.task(name) for name in tasks}
    for name, task in found.items():
        if task["state"] not in states:
            raise UsageError(
                f"fleet {command}: task {name!r} is {task['state']}; expected {' or '.join(states)}"
            )
    return found


def retry(
    tasks: Names,
    dependents: Annotated[
        bool,
        typer.Option(
            "--dependents",
            help="Also retry the dependent tasks that were cancelled together with these tasks.",
        ),
    ] = False,
    after: After = None,
    not_after: NotAfter = None,
    priority: Priority = None,
    timeout: Timeout = None,
    backoff: Backoff = None,
    max_tries: MaxTries = None,
    max_deaths: MaxDeaths = None,
) -> int:
    settings = _settings(priority, timeout, backoff, max_tries, max_deaths)
    changes: dict[str, Any] = {"after": names(after), "not_after": names(not_after), **settings}
    states: dict[str, str] = {}
    with board("retry") as fleet:
        chosen = _in_states(fleet, "retry", tasks, STOPPED)
        for name, task in chosen.items():
            if wrong := [other for other in names(not_after) if other not in task["after"]]:
                raise UsageError(f"fleet retry: task {name!r} does not depend on {wrong[0]!r}")
        if len(chosen) > 1:
            _check_retries(fleet, chosen, names(after), dependents=dependents)
        for name in chosen:
            if name not in states:
                states |= (revived := fleet.retry(name, dependents=dependents, **changes))
                for other, state in revived.items():
                    say(f"{other}: {state}")
            elif after or not_after or settings:  # it was revived as a dependent
                fleet.edit(name, **changes)
        _warn_if_blocked(fleet, list(states))
    return OK


def _check_retries(
    fleet: Fleet, chosen: dict[str, dict[str, Any]], after: list[str], *, dependents: bool
) -> None:
    """Raise Refused or UsageError if the board would reject one of these retries after it has accepted another."""
    others = fleet.dependents(*chosen) if dependents or after else []
    if cyclic := {*after} & {*chosen, *(task["name"] for task in others)}:
        raise UsageError(f"fleet retry: --after {min(cyclic)!r} would close a cycle")
    together = {reason for task in chosen.values() for reason in cancelled_together(task) if dependents}
    revived = [task for task in others if task["state"] == "cancelled" and str(task["result"]) in together]
    fleet.check_owner([*chosen.values(), *revived])


def purge(
    tasks: Annotated[
        list[str] | None,
        typer.Argument(
            help="The tasks to remove. Default: all tasks that are done or cancelled.", metavar="[NAME...]"
        ),
    ] = None,
    failed: Annotated[bool, typer.Option("--failed", help="Also remove failed tasks.")] = False,
    dry_run: DryRun = False,
) -> int:
    """Return 1 if a task that was named is kept."""
    with board("purge") as fleet:
        outcome = fleet.purge(tasks or None, failed=failed, dry_run=dry_run)
        count, gone = outcome["purged"], set(outcome["names"])
        listed = ", ".join(outcome["names"]) if dry_run else join_names(outcome["names"], count)
        say(f"{count} {'would be purged' if dry_run else 'purged'}{': ' if count else ''}{listed}")
        if not outcome["kept"]:
            return OK
        say(f"{outcome['kept']} kept, because unfinished tasks depend on them")
        states, limit = ["done", "cancelled", *["failed"] * failed], LISTED_MAX + dry_run * count
        finished = tasks or [task["name"] for task in fleet.find(states, limit=limit).items]
        for name in [name for name in finished if name not in gone][:LISTED_MAX]:
            others = [n for n in fleet.task(name)["needed_by"] if n not in gone]
            needing = [n for n in others if fleet.task(n)["state"] != "done"]
            say(f"  {name}: needed by {join_names(needing, len(needing)) or 'others'}")
    return INVALID if tasks else OK


def postpone(
    words: Annotated[
        list[str] | None,
        typer.Argument(
            help=(
                "Tasks to wait for. Give a name and a description for each new task, or a "
                "comma-separated list of existing tasks."
            ),
            metavar="[NAME WHAT]...",
        ),
    ] = None,
    file: Files = None,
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
    claim, words = _held("postpone", task, token), words or []
    tasks = read_plan("postpone", file or [], names(after), settings)
    if not tasks and not words:
        raise UsageError("fleet postpone: expected a NAME or --file")
    if not tasks and len(words) == 1 and (after or settings):
        raise UsageError(
            "fleet postpone: task options apply only to new tasks; to create a task, give a name and a description"
        )
    with board("postpone") as fleet:
        for name, what in zip(words[:-1:2], words[1::2], strict=True):
            if "," in name:
                raise UsageError(f"fleet postpone: {name!r}: expected one NAME before each description")
            if what and what != name and [t["name"] for t in fleet.find((), what, limit=1).items] == [what]:
                raise UsageError(
                    f"fleet postpone: {what!r} is the name of a task, not a description; to wait for several "
                    "tasks, separate their names with commas"
                )
            tasks.append({"name": name, "what": what, "after": names(after), **settings})
        tasks += [{"name": name} for name in names(words[-1:] if len(words) % 2 else [])]
        say(f"{claim.name}: {fleet.postpone(claim, tasks=tasks)}")
    return OK


def fail(
    reason: Annotated[
        str, typer.Argument(help="The reason, which is stored as the task's result.", metavar="REASON")
    ],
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
        raise UsageError(f"fleet {command}: run this command under `fleet work`, or pass --task and --token")
    return Claim(name, int(number), until=0)


def names(options: list[str] | None) -> list[str]:
    """Return the names in all repetitions of an option, each of which may have several, separated by commas."""
    return [name.strip() for option in options or () for name in option.split(",") if name.strip()]


def _settings(*values: float | None) -> Settings:
    """Return the settings that were given. ``values`` are in the order of ``Settings``."""
    pairs = zip(Settings.__annotations__, values, strict=True)
    given: Any = {name: value for name, value in pairs if value is not None}
    return given  # type: ignore[no-any-return]
