"""The HTML report of a standalone history file, such as one recorded by another tool."""

from __future__ import annotations

from collections import deque
from collections.abc import Sequence
from pathlib import Path

import numpy as np

from checkers.columns import INFO, NEMESIS, History
from checkers.faults import PHASE, PROBE, faults
from checkers.result import Result
from harness.diagnosis import prose
from harness.diagnosis.case import of_history
from harness.diagnosis.operations import Operations, last_time, of_nemesis
from harness.report import assets, render
from harness.storage.run_reader import nodes_in


def history_report(
    path: Path,
    history: History,
    results: Sequence[Result],
    *,
    name: str,
    command: str,
    trace: Path | None = None,
) -> Path:
    """Write the HTML report of a checked history to ``path``, and return ``path``.

    ``name`` is the display name, ``command`` is the shell command that repeats the check, and ``trace`` is the nodes'
    event log. On failure, raises OSError and leaves no partial file.
    """
    case = of_history(history, results, trace)
    about = render.About(
        title=f"{case.verdict.capitalize()}: {name}",
        place=name,
        rows=timeline_rows(case.operations),
        commands=[("Check the history again", command)],
        facts=_facts(name, case.operations, is_timed=case.is_timed),
    )
    return assets.write(path, render.draw(case, about))


def _facts(name: str, operations: Operations, *, is_timed: bool) -> list[tuple[str, str]]:
    history = operations.history
    clients = np.unique(history.process[history.process != NEMESIS])
    functions = [history.fs[code] for code in np.unique(history.f[operations.begin]).tolist()]
    nodes, foreign = nodes_in(history), _foreign_nemesis_functions(history)
    span = (
        prose.span(int(history.time.min()), last_time(history))
        if is_timed
        else "ordered by index (no timestamps)"
    )
    return [
        ("History", name),
        ("Operations", prose.outcomes(operations.outcomes())),
        ("Functions", prose.listing(functions, 12)),
        ("Processes", f"{len(clients):,}"),
        *([("Nodes", prose.listing(nodes, 8))] if nodes else []),
        *([("Nemesis operations (not shown)", prose.listing(foreign, 12))] if foreign else []),
        ("Recorded", f"{len(history):,} ops, {span}"),
    ]


def _foreign_nemesis_functions(history: History) -> list[str]:
    """Return the names of nemesis operations recorded by another tool, which cannot be drawn as fault intervals."""
    ops = of_nemesis(history)
    return [] if faults(ops) else sorted({op.f for op in ops} - {PHASE, PROBE})


def timeline_rows(operations: Operations) -> dict[str, int]:
    """Map processes to rows. A client gets a new process id after ``info``, so new ones reuse retired ones' rows."""
    history = operations.history
    lines = np.flatnonzero(history.process != NEMESIS)
    processes, first = np.unique(history.process[lines], return_index=True)
    last = lines[len(lines) - 1 - np.unique(history.process[lines][::-1], return_index=True)[1]]
    crashed = history.type[last] == INFO
    retired: deque[tuple[int, int]] = deque()
    ends = deque(sorted(zip(last[crashed].tolist(), processes[crashed].tolist(), strict=True)))
    row_owner: dict[int, int] = {}
    for at in np.argsort(first).tolist():
        process, begin = processes.item(at), lines.item(first.item(at))
        while ends and ends[0][0] < begin:
            retired.append(ends.popleft())
        row_owner[process] = row_owner[retired.popleft()[1]] if retired else process
    row = {process: number for number, process in enumerate(sorted(set(row_owner.values())))}
    return {
        str(process if process >= 0 else history.names[-1 - process]): row[first_of_row]
        for process, first_of_row in row_owner.items()
    }
