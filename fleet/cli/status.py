"""``splitbrain fleet status``: prints a fleet's tasks, locks and members."""

from __future__ import annotations

import os
import re
import sys
from ast import literal_eval
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager, suppress
from difflib import get_close_matches
from math import inf
from pathlib import Path
from typing import Annotated

import msgspec
import typer

from fleet import evidence
from fleet.client import PATIENCE_S as USUAL_PATIENCE_S
from fleet.client import Fleet
from fleet.errors import NO_SUCH_TASK, Refused, Unknown
from fleet.folder import FLEET_VARIABLE, find_project_dir
from fleet.local import Local
from fleet.overview import LISTED_MAX as FETCHED_MAX
from fleet.overview import (
    Overview,
    Topology,
    fetch_overview,
    follow,
    poll_overviews,
)
from fleet.stuck import STOPPED
from fleet.worker import PATIENCE_S
from nodes.files import write_atomically
from splitbrain_io.columns import columns
from splitbrain_io.console import console, say, say_error
from splitbrain_io.errors import INVALID, OK, UsageError, one_line

ROWS_MAX = 20
LISTED_MAX = 8
"""Maximum number of names on one line; the rest appear as "and N more"."""
WHAT_MAX = 60
TIMEOUT_S = 2.0
CANDIDATES_MAX = 200
"""how many names with each of a few prefixes are compared with a mistyped one"""
NO_TASK = re.compile(r"(after: )?(['\"].*['\"]) is no task(.*)")
REMEDIES = (
    "if nodes are only stopped, run `splitbrain fleet up` on their machines",
    "if a majority of Raft's voters is lost for good, or all of them were moved, see `splitbrain fleet recover`",
)


def status(
    task: Annotated[str, typer.Argument(help="Show only this task, with its result.", metavar="[TASK]")] = "",
    watch: Annotated[bool, typer.Option("--watch", help="Refresh until Ctrl-C.")] = False,
    json: Annotated[
        bool, typer.Option("--json", help="Print JSON (one line per change with --watch).")
    ] = False,
    seconds: Annotated[
        float,
        typer.Option(
            help="With --watch: stop after this many seconds.", min=0, metavar="S", show_default=False
        ),
    ] = inf,
) -> int:
    """Return 1 if the fleet does not serve."""
    if (watch and task) or (seconds != inf and not watch):
        raise UsageError("fleet status: --watch cannot be combined with TASK, and --seconds requires --watch")
    overview = None
    with board("status", TIMEOUT_S) as fleet:
        if task:
            _show_task(fleet, task, json=json)
            return OK
        known = saved_members()
        if not watch:
            overview = fetch_overview(fleet, known)
            say(msgspec.json.encode(overview).decode()) if json else show(overview)
        elif json:
            revision = fleet.brief_tasks(limit=1)["revision"]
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
            overview = _watch(fleet, known, seconds)
    if overview is not None and overview.evidence:
        _save_evidence(overview, say_error if json else say)
    return INVALID if overview is not None and overview.trouble else OK


def _save_evidence(overview: Overview, report: Callable[[str], None]) -> None:
    path = Path("fleet-evidence.json")
    with suppress(Refused):
        path = Local(Path(find_project_dir())).root / "evidence.json"
    try:
        write_atomically(path, evidence.encode(overview.evidence))
    except OSError as e:
        say_error(f"warning: cannot save the proof in {path}: {e.strerror}")
    else:
        report(f"to check the proof: splitbrain evidence verify {path}")


def _show_task(fleet: Fleet, name: str, *, json: bool) -> None:
    task = fleet.task(name)
    if json:
        say(msgspec.json.encode(task).decode())
        return
    holder = f" by {task['holder']}" if task["holder"] else ""
    is_finished = task["state"] in ("done", *STOPPED)
    tries = f", try {task['tries']}" if task["tries"] or not is_finished else ""
    say(f"{name}: {task['state']}{holder}{tries}")
    waits_for = [
        f"{other} ({fleet.task(other)['state']})" if number < ROWS_MAX else other
        for number, other in enumerate(task.get("waits_for", ()))
    ]
    for field, value in (
        ("what", task["what"]),
        ("after", ", ".join(task["after"])),
        ("waits for", ", ".join(waits_for) or ("its backoff" if task.get("not_before") else "")),
        ("blocked by", blocked_by(fleet, [name]) if task["state"] == "waiting" else ""),
        ("needed by", join_names(task.get("needed_by", []), task.get("dependents", 0))),
        *((f"{verb} by", task.get(f"{verb}_by")) for verb in ("added", "claimed", "finished")),
        ("priority", task.get("priority") or None),
        *(
            (limit, f"{task[f'{limit}_ms'] / 1000:g} s")
            for limit in ("timeout", "backoff")
            if task.get(f"{limit}_ms")
        ),
        *(
            (count.replace("_", " "), task.get(count) or None)
            for count in ("max_tries", "max_deaths", "deaths")
        ),
        ("result" if is_finished else "earlier result", task["result"]),
    ):
        if value not in (None, ""):
            say(f"{field}: {as_text(value)}")


def blocked_by(fleet: Fleet, names: Sequence[str]) -> str:
    """Return the failed and cancelled tasks that keep any of these from starting, with their reasons."""
    found = [stopped(b.name, b.state, b.reason) for b in fleet.stuck() if not set(names).isdisjoint(b.blocks)]
    return join_names(found, len(found))


def stopped(name: str, state: str, reason: str) -> str:
    return f"{name} ({state}{': ' if reason else ''}{summary(reason)})"


def as_text(value: object) -> str:
    """Return a string unchanged, and any other value as JSON."""
    return value if isinstance(value, str) else msgspec.json.encode(value).decode()


def saved_members() -> dict[str, str]:
    """Return the members listed in ``.fleet/fleet.json``, a fallback for when the fleet is unavailable."""
    with suppress(Refused):
        local = Local(Path(find_project_dir()))
        if (local.root / "fleet.json").exists() and FLEET_VARIABLE not in os.environ:
            return local.saved_members
    return {}


def similar(name: str, page: Callable[[str, int], list[str]]) -> str:
    """Return the suffix of an error that suggests a few names. ``page(prefix, limit)`` lists some that exist."""
    candidates: set[str] = set()
    with suppress(Refused, Unknown):
        for length in {0, len(name) // 2, max(0, len(name) - 2), len(name) - 1}:
            candidates.update(page(name[:length], CANDIDATES_MAX))
    close = get_close_matches(name, sorted(candidates), n=3)
    return f"; did you mean {' or '.join(map(repr, close))}?" if close else ""


@contextmanager
def board(command: str, patience_s: float = USUAL_PATIENCE_S) -> Iterator[Fleet]:
    """Yield a client for a command. If it names a task that does not exist, the error suggests other names."""
    with usage_errors(command), Fleet(patience_s=patience_s) as fleet:
        try:
            yield fleet
        except Refused as e:
            if e.code != NO_SUCH_TASK or not (match := NO_TASK.fullmatch(e.text)):
                raise
            hint = similar(
                literal_eval(match[2]),
                lambda prefix, limit: [t["name"] for t in fleet.find((), prefix, limit=limit).items],
            )
            text = f"{match[1] or ''}no task named {match[2]}{match[3]}"
            raise UsageError(f"fleet {command}: {text}{hint}") from e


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
        where = f"{e.filename}: " if e.filename else ""
        raise UsageError(one_line(f"fleet {command}: {where}{e.strerror or e}")) from e


def _watch(fleet: Fleet, known: dict[str, str], seconds: float) -> Overview | None:
    """Show the overview on the whole screen, and return the last one."""
    from rich.live import Live  # noqa: PLC0415
    from rich.text import Text  # noqa: PLC0415

    overview = None
    with suppress(KeyboardInterrupt), Live(console=console(), auto_refresh=False, screen=True) as live:
        for overview in poll_overviews(fleet, known, seconds):
            live.update(Text("\n".join(lines(overview)), no_wrap=True, overflow="ellipsis"), refresh=True)
    return overview


def show(overview: Overview) -> None:
    for line in lines(overview):
        say(line)


def lines(overview: Overview) -> list[str]:
    """Format an overview as lines of text."""
    remedies = REMEDIES[:1] if overview.chain else REMEDIES
    output = [f"NOT SERVING: {overview.trouble}", *remedies] if overview.trouble else _board_lines(overview)
    if overview.hybrid is not None:
        return [*output, "", *_hybrid_lines(overview.hybrid)]
    width = 5 if overview.chain else 4
    cells = [(m.name, m.role, m.lag, m.client, m.height)[:width] for m in overview.members]
    rows = [tuple("-" if cell is None else str(cell) for cell in row) for row in cells]
    proved = [f"BYZANTINE: {name} signed conflicting votes; replace it" for name in overview.byzantine]
    return [*output, "", *table(("node", "role", "behind", "clients", "height")[:width], rows), *proved]


def _hybrid_lines(topology: Topology) -> list[str]:
    """Describe this machine's side of the network, every live machine with its agents, and the latest dead ones."""
    live = {name: machine for name, machine in sorted(topology.machines.items()) if machine.live}
    dead = sorted(
        topology.machines.keys() - live.keys(), key=lambda name: (topology.machines[name].for_ms, name)
    )
    rows = [
        (
            name,
            topology.role(name),
            machine.state if machine.state == "alive" else f"{machine.state} for {machine.for_ms // 1000} s",
            machine.client,
            ", ".join(sorted(machine.agents)),
        )
        for name, machine in (*live.items(), *((name, topology.machines[name]) for name in dead[:ROWS_MAX]))
    ]
    voters, wanted = topology.voters, topology.settings["voters"]
    side = "cut off from" if topology.cut_off else "connected to"
    output = [
        (
            f"this machine ({topology.node}) is {side} the leader; it can reach {len(live)} of "
            f"{len(topology.machines)} machines and {len(live.keys() & voters)} of {len(voters)} voters"
        )
    ]
    eligible = live.keys() - {*topology.not_admitted}
    if len(voters) < wanted and not topology.cut_off:
        how = (
            f"add {wanted - len(eligible)} more with `fleet up --join`"
            if len(eligible) < wanted
            else "more nodes are being promoted"
        )
        output.append(f"only {len(voters)} of {wanted} voters: {how}")
    if (lost := [name for name in voters if name not in live]) and not topology.cut_off:
        wait_s = topology.settings["replace_after_ms"] / 1000
        has_spare = not eligible <= set(voters)
        then = (
            f"they will be replaced after {wait_s:g} s" if has_spare else "no spare machine can replace them"
        )
        output.append(f"dead voters: {', '.join(lost)}; {then}")
    if live.keys() - eligible:
        output.append("a machine that is not admitted gets no vote until `fleet agents admit MACHINE`")
    if topology.last_replacement:
        output.append(f"last replacement: {one_line(topology.last_replacement)}")
    output += ["", *table(("machine", "role", "state", "clients", "agents"), rows)]
    return output + [f"and {len(dead) - ROWS_MAX} more dead"] * (len(dead) > ROWS_MAX)


def _board_lines(overview: Overview) -> list[str]:
    if not overview.tasks and overview.chain:
        return ["tasks: only an agent or the operator can see them"]
    if not overview.tasks:
        return ["notes only: a gossip fleet has no tasks or locks"]
    counts = ", ".join(f"{count} {state}" for state, count in overview.tasks.items() if count) or "none yet"
    output = [f"tasks: {counts}"]
    if overview.work:
        rows = [
            (work.name, work.holder, f"{work.seconds:.0f} s", str(work.tries), summary(work.what))
            for work in overview.work[:ROWS_MAX]
        ]
        output += ["", *table(("task", "held by", "for", "try", "what"), rows)]
        if len(overview.work) > ROWS_MAX:
            output.append(f"and {len(overview.work) - ROWS_MAX} more")
    if overview.locks:
        locks = [(lock.name, lock.holder, f"{lock.seconds:.0f} s") for lock in overview.locks[:ROWS_MAX]]
        output += ["", *table(("lock", "held by", "for"), locks)]
        if len(overview.locks) > ROWS_MAX:
            output.append(f"and {len(overview.locks) - ROWS_MAX} more")
    if overview.ready:
        output += ["", f"ready: {join_names(overview.ready, overview.tasks['ready'])}"]
    if overview.failed:
        again = "to retry a task: splitbrain fleet retry NAME"
        output += ["", f"failed: {join_names(overview.failed, overview.tasks['failed'])}; {again}"]
    if overview.stuck:
        least = "at least " if overview.tasks["waiting"] > FETCHED_MAX else ""
        output += ["", "some tasks are stuck; list them with: splitbrain fleet list --state stuck"]
        output += [
            f"  {one_line(stopped(each.name, each.state, each.reason))} blocks {least}{each.blocks}"
            for each in overview.stuck[:LISTED_MAX]
        ]
        if len(overview.stuck) > LISTED_MAX:
            output.append(f"  and {len(overview.stuck) - LISTED_MAX} more")
    if overview.late:
        late = [f"{one.name} by {one.holder or 'an unknown worker'}" for one in reversed(overview.late)]
        output += ["", f"late results rejected: {join_names(late, len(late))}"]
    if overview.rejected:
        worst = [f"{name}: {n}" for name, n in sorted(overview.rejected.items(), key=lambda item: -item[1])]
        output += ["", f"forbidden requests rejected: {join_names(worst, len(worst))}"]
    return output


def table(headers: tuple[str, ...], rows: Sequence[tuple[str, ...]]) -> list[str]:
    return columns([headers, *(tuple(map(one_line, row)) for row in rows)])


def join_names(names: list[str], total: int) -> str:
    more = f" and {total - LISTED_MAX} more" if total > LISTED_MAX else ""
    return ", ".join(map(one_line, names[:LISTED_MAX])) + more


def summary(what: str) -> str:
    """Return the first line of a task's description, truncated to ``WHAT_MAX`` characters."""
    first = one_line(what.strip().partition("\n")[0])
    return first if len(first) <= WHAT_MAX else first[: WHAT_MAX - 3] + "..."
