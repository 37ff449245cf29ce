"""Determines whether a campaign caught the bugs that it was expected to catch, and with which seeds.

Each planted bug lists the signatures (``checker:anomaly``) that must all appear (``nodes/*/bugs.py``). For a
configuration that is expected to fail without a planted bug, any invalid run is enough.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence

import msgspec

from harness.executing.entries.journal_entry import Entry


class Hunt(msgspec.Struct):
    """The result for one matrix cell that is expected to fail: whether its runs caught the bug.

    ``runs`` is the number of runs executed. ``seeds`` maps each required ``checker:anomaly`` to the first seed
    that produced it, or None. This class is unrelated to the ``hunt`` command.
    """

    cell: int
    name: str
    bug: str | None
    runs: int
    caught: bool
    seeds: dict[str, int | None]
    others: tuple[str, ...] = ()
    """Its runs showed these signatures besides the expected ones."""
    needs_no_fault: bool = False
    """Every run that failed as expected did so without its faults too."""


def expected_failure_results(entries: Iterable[Entry]) -> list[Hunt]:
    """Return one result for each matrix cell that is expected to fail, in plan order."""
    cells: dict[int, list[Entry]] = {}
    for entry in sorted(entries, key=lambda entry: entry.number):
        if entry.expect == "invalid":
            cells.setdefault(entry.cell, []).append(entry)
    return [_result_of_cell(cell, runs) for cell, runs in cells.items()]


def _result_of_cell(cell: int, runs: Sequence[Entry]) -> Hunt:
    first = runs[0]
    seeds: dict[str, int | None] = dict.fromkeys(first.wanted)
    for entry in runs:
        for signature in entry.caught_by:
            if seeds.get(signature) is None:
                seeds[signature] = entry.seed
    caught = any(entry.caught for entry in runs) and None not in seeds.values()
    subject = first.bug or first.system
    name = f"{first.group}: {subject}" if first.group else subject
    others = sorted({signature for entry in runs for signature in entry.anomalies} - seeds.keys())
    needs_no_fault = caught and all(entry.needs_no_fault for entry in runs if entry.caught)
    return Hunt(cell, name, first.bug, len(runs), caught, seeds, tuple(others), needs_no_fault)


def describe(hunt: Hunt) -> str:
    """Say whether a bug was caught: ``no-sessions caught by CHECKER:ANOMALY with seed 3, in 3 runs``."""
    runs = "1 run" if hunt.runs == 1 else f"{hunt.runs} runs"
    seen = ", ".join(
        f"{signature} with seed {seed}" for signature, seed in hunt.seeds.items() if seed is not None
    )
    missing = ", ".join(signature for signature, seed in hunt.seeds.items() if seed is None)
    if hunt.caught:
        text = f"{hunt.name} caught by {seen}, in {runs}" if seen else f"{hunt.name} caught in {runs}"
        return f"{text}, but also without faults" if hunt.needs_no_fault else text
    if not missing:
        return f"{hunt.name} not caught in {runs}"
    text = f"{hunt.name}: {missing} not found in {runs}"
    found = [seen, *hunt.others] if seen else hunt.others
    return f"{text} (found {', '.join(found)})" if found else text
