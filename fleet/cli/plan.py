"""Files of tasks for ``splitbrain fleet``: reads them, compares them with the board, and applies them."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterator, Mapping
from difflib import get_close_matches
from graphlib import CycleError, TopologicalSorter
from pathlib import Path
from typing import Any

import msgspec

from fleet.cli.status import summary
from fleet.client import Fleet
from fleet.errors import NOT_SUPPORTED, UNREACHABLE, Refused
from fleet.requests import NewTask
from fleet.settings import FIELDS, SETTINGS, Settings, as_list, new_task, with_seconds, without_purged
from splitbrain_io.console import say
from splitbrain_io.errors import UsageError, one_line
from splitbrain_io.user_files import load_yaml

MISTAKES_MAX = 20

Task = dict[str, Any]


def read_plan(command: str, paths: list[Path], after: list[str], settings: Settings) -> list[Task]:
    """Return the tasks of these files. Each gets the dependencies ``after``, and the ``settings`` that it lacks."""
    plan = []
    for path in paths:
        tasks = load_yaml(path, "a list of tasks")
        if not isinstance(tasks, list) or not all(isinstance(task, dict) for task in tasks):
            example = "[{name: a, what: b, after: [c]}]"
            raise UsageError(f"fleet {command}: {path}: expected a list of tasks, such as {example}")
        plan += [{**settings, **task, "after": as_list(task.get("after")) + after} for task in tasks]
    return plan


def add_plan(fleet: Fleet, plan: list[Task], *, update: bool, dry_run: bool) -> None:
    """Add the new tasks of a plan in one step and, with ``update``, then edit those that differ.

    Raises UsageError with all mistakes of the plan before it changes anything.
    """
    malformed = [mistake for task in plan for mistake in _malformed(task)]
    if not (malformed or update or dry_run):
        try:
            counts = fleet.add_all(plan)
        except Refused as e:
            if e.code not in (UNREACHABLE, NOT_SUPPORTED):  # the board names only the first mistake
                _compare(fleet, plan, [], update=False)
            raise
        unchanged = len(plan) - counts["added"] - counts["retried"]
        say(f"{counts['added']} added, {counts['retried']} retried, {unchanged} unchanged")
        return
    board, edits = _compare(fleet, plan, malformed, update=update)
    new = [task for task in plan if task["name"] not in board]
    if not dry_run:
        unfinished = (board[name] for name in edits if board[name]["state"] != "done")
        fleet.check_owner(task for task in unfinished if edits[task["name"]] or task["state"] == "failed")
        fleet.add_all(new)
    for task in new:
        say(f"{task['name']}: new")
    counts = Counter(added=len(new))
    for name, changes in edits.items():
        state = board[name]["state"]
        if state == "done" and changes:
            say(f"{name}: left unchanged because it is done (fields that differ: {', '.join(changes)})")
        elif changes or state == "failed":
            if not dry_run:
                fleet.edit(name, retry=state == "failed", **changes)
            counts["retried" if state == "failed" else "edited"] += 1
            notes = {
                "failed": ["retried"],
                "cancelled": ["still cancelled"],
                "claimed": ["effective on the next attempt"],
            }
            say(f"{name}: {'; '.join([*_described(board[name], changes), *notes.get(state, ())])}")
    total = ", ".join(f"{counts[kind]} {kind}" for kind in ("added", "edited", "retried"))
    say(f"{'would be: ' if dry_run else ''}{total}, {len(plan) - sum(counts.values())} unchanged")


def _malformed(task: Task) -> Iterator[str]:
    """Yield a mistake for each field of a task that is unknown, or has a wrong type or value."""
    if not isinstance(task.get("name"), str):
        yield f"expected a task whose name is a string, got {task!r:.80}"
        return
    for field, value in task.items():
        try:
            msgspec.convert(new_task({"name": task["name"], field: value}), NewTask)
        except msgspec.ValidationError as e:
            yield f"task {task['name']!r:.80}: {field}: {str(e).partition(' - at ')[0]}"
        except Refused as e:
            is_split = field not in FIELDS and value is None  # YAML ends a value in braces at a comma
            yield f"{e.text} (put the description in quotes if it contains a comma)" if is_split else e.text


def _compare(
    fleet: Fleet, plan: list[Task], malformed: list[str], *, update: bool
) -> tuple[dict[str, Task], dict[str, Task]]:
    """Return the board's tasks, and the arguments of ``edit`` for each that the plan has too. Raises UsageError.

    The edits are ordered dependencies first, so that none of them closes a cycle that a later one would open.
    """
    board = {task["name"]: task for task in fleet.tasks().tasks}
    named = [without_purged(task, board) for task in plan if isinstance(task.get("name"), str)]
    counts = Counter(task["name"] for task in named)
    mistakes = malformed + [f"task {name!r} is given twice" for name, count in counts.items() if count > 1]
    graph, edits, differing = {name: task["after"] for name, task in board.items()}, {}, []
    for task in named:
        name, after = task["name"], [other for other in task["after"] if isinstance(other, str)]
        for other in (other for other in after if other not in board and other not in counts):
            close = get_close_matches(other, [*counts, *board], n=1) if len(mistakes) < MISTAKES_MAX else []
            hint = f" (did you mean {close[0]!r}?)" if close else ""
            mistakes.append(f"task {name!r}: after: no task named {other!r}{hint}")
        if (old := board.get(name)) is None:
            graph[name] = after
        elif not any(_malformed(task)):
            edits[name] = changes = _changes(old, task, counts if update else {})
            added, removed = changes.get("after", []), changes.get("not_after", [])
            if old["state"] != "done":
                graph[name] = [other for other in old["after"] + added if other not in removed]
            if update:
                if old["state"] == "claimed" and any(board.get(n, {}).get("state") != "done" for n in added):
                    mistakes.append(
                        f"task {name!r} is running, so you cannot add dependencies to it ({', '.join(added)})"
                    )
            elif old["state"] == "cancelled":
                mistakes.append(f"task {name!r} was cancelled (retry or purge it, or skip it with --update)")
            elif added or (changes and old["state"] != "failed"):
                differing.append(
                    f"task {name!r} already exists with different values (fields: {', '.join(changes)})"
                )
    order: list[str] = []
    try:
        order = list(TopologicalSorter(graph).static_order())
    except CycleError as e:
        mistakes.append(f"dependency cycle: {' after '.join(map(repr, reversed(e.args[1]))):.300}")
    if mistakes := mistakes + differing:
        more = [f"and {len(mistakes) - MISTAKES_MAX} more"] if mistakes[MISTAKES_MAX:] else []
        advice = ["use --update to apply the changes, and add --dry-run to preview them"] if differing else []
        listed = " | ".join(map(one_line, mistakes[:MISTAKES_MAX] + more + advice))
        raise UsageError(f"fleet add: nothing was changed: {listed}")
    return board, {name: edits[name] for name in order if name in edits}


def _changes(old: Task, task: Task, planned: Mapping[str, int]) -> Task:
    """Return a planned task's changes. Only ``planned`` dependencies are removed: agents may have found others."""
    new = with_seconds(new_task(task))
    changes = {f: new[f] for f in ("what", *SETTINGS) if task.get(f) is not None and new[f] != old.get(f, 0)}
    edges = {
        "after": [other for other in dict.fromkeys(task["after"]) if other not in old["after"]],
        "not_after": [other for other in old["after"] if other in planned and other not in task["after"]],
    }
    return changes | {field: others for field, others in edges.items() if others}


def _described(old: Task, changes: Task) -> Iterator[str]:
    for field, value in changes.items():
        if isinstance(value, list):
            yield f"{field.replace('_', ' ')} {', '.join(value)}"
        else:
            yield f"what: {summary(value)}" if field == "what" else f"{field} {old[field]:g} -> {value:g}"
