"""The HTML report of a standalone history file, such as one recorded by another tool."""

from __future__ import annotations

from collections.abc import Sequence
from copy import copy
from pathlib import Path

import numpy as np

from checkers.columns import NEMESIS, History
from checkers.faults import PHASE, faults
from checkers.result import Result, merge
from harness.diagnosis import untimed, words
from harness.report import assets, page
from harness.report.case import Case
from harness.report.folder import nodes_in
from harness.report.operations import Operations, last_time, of_nemesis, rows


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
    return assets.write(path, page.draw(_case(history, results, name, command, trace)))


def history_headline(history: History, results: Sequence[Result], trace: Path | None = None) -> list[str]:
    """Return the summary of a history's report as lines for a terminal."""
    return page.first_lines(_case(history, results, "", "", trace))


def _case(history: History, results: Sequence[Result], name: str, command: str, trace: Path | None) -> Case:
    is_timed = untimed.is_timed(history)
    if not is_timed:
        history, results = _with_synthetic_times(history), [untimed.told(result) for result in results]
    operations = Operations(history)
    verdict = merge(results)
    return Case(
        title=f"{verdict.capitalize()}: {name}",
        place=name,
        operations=operations,
        results=list(results),
        verdict=verdict,
        rows=rows(operations),
        nodes=nodes_in(history),
        commands=[("Judge the history once more", command)],
        facts=_facts(name, operations, is_timed=is_timed),
        notes=[],
        trace=trace,
        is_run=False,
        is_timed=is_timed,
    )


def _facts(name: str, operations: Operations, *, is_timed: bool) -> list[tuple[str, str]]:
    history = operations.history
    clients = np.unique(history.process[history.process != NEMESIS])
    functions = [history.fs[code] for code in np.unique(history.f[operations.begin]).tolist()]
    nodes, foreign = nodes_in(history), _foreign_nemesis_functions(history)
    span = (
        words.span(int(history.time.min()), last_time(history))
        if is_timed
        else "without times, in their order"
    )
    return [
        ("History", name),
        ("Operations", words.outcomes(operations.outcomes())),
        ("Functions", words.listing(functions, 12)),
        ("Processes", f"{len(clients):,}"),
        *([("Nodes", words.listing(nodes, 8))] if nodes else []),
        *([("Nemesis, not drawn", words.listing(foreign, 12))] if foreign else []),
        ("Recorded", f"{len(history):,} ops, {span}"),
    ]


def _foreign_nemesis_functions(history: History) -> list[str]:
    """Return the names of nemesis operations recorded by another tool, which cannot be drawn as fault intervals."""
    ops = of_nemesis(history)
    return [] if faults(ops) else sorted({op.f for op in ops} - {PHASE})


# --- histories without times --------------------------------------------------------------------------------


def _with_synthetic_times(history: History) -> History:
    """Return a copy of an untimed history with synthetic timestamps, one second apart."""
    found = copy(history)
    found.time = history.index * words.SECOND
    return found
