"""Lay out each anomaly as a card: a description, a table of witnesses, and a small timeline."""

from __future__ import annotations

from collections.abc import Collection, Sequence
from pathlib import Path

import msgspec

from checkers.result import Anomaly
from harness.diagnosis import prose
from harness.diagnosis.faults import Fault
from harness.diagnosis.incidents import Incident, count_of_type
from harness.diagnosis.suspected_faults import relevance_key
from harness.report.anomaly_timeline import Band, Tick, lay_out
from harness.report.cycle import Ring, Transaction, ring, transactions
from harness.report.evidence_rows import VALUE_CHARS, Row, event_row, fault_row, operation_row

ROWS_MAX = 60
FAULTS_MAX = 6


class Card(msgspec.Struct):
    """An anomaly with the table, the timeline and the diagram that display it."""

    incident: Incident
    explanation: list[str]
    """the lines of the checker's explanation"""
    rows: list[Row]
    rows_left_out: int
    bands: list[Band]
    ticks: list[Tick]
    is_compressed: bool
    data: list[tuple[str, str]]
    ring: Ring | None
    traceback: list[str]
    transactions: list[Transaction]
    """the SQL statements of the cycle, if the history has them"""


def card(incident: Incident, faults: Sequence[Fault], history_file: Path | None = None) -> Card:
    shown, left_out = _truncate_middle(_rows(incident))
    active = [fault for fault in faults if shown and fault.active(incident.start, incident.stop)]
    near = [fault for fault in incident.suspects if fault in active]
    around = [f for f in _first_distinct([*near, *by_relevance(active)]) if f not in incident.cited_faults]
    drawn_from = min([incident.start, *(row.start for row in shown)])
    drawn_to = max([incident.stop, *(row.start + int(row.width) for row in shown)])
    bands, ticks, is_compressed = lay_out(shown, around, drawn_from, drawn_to)
    drawn = ring(incident.anomaly.data.get("cycle"))
    frames = incident.anomaly.data.get("traceback", []) if incident.checker == "startup" else []
    data = _details(
        incident.anomaly, exclude=("traceback",) if frames else () if drawn is None else ("cycle",)
    )
    lines = [
        prose.sentence(line, incident.nodes) for line in incident.anomaly.explanation.splitlines() if line
    ]
    sent = transactions(incident.anomaly.data.get("cycle"), history_file)
    return Card(incident, lines, shown, left_out, bands, ticks, is_compressed, data, drawn, frames, sent)


def by_relevance(faults: Sequence[Fault]) -> list[Fault]:
    """Sort faults by relevance, ineffective ones last, alternating families so that the first few are diverse."""
    seen: dict[str, int] = {}
    ranked = []
    for fault in sorted(faults, key=relevance_key):
        rank = seen[fault.family] = seen.get(fault.family, -1) + 1
        ranked.append((rank, fault))
    ranked.sort(key=lambda pair: (pair[1].bite != "bit", pair[0]))
    return [fault for _, fault in ranked]


def kinds(incidents: Sequence[Incident]) -> list[list[Incident]]:
    """Group similar anomalies, in order of appearance. Unexplained ones join the first group of their type."""
    found: dict[tuple[str, str, str], list[Incident]] = {}
    first: dict[tuple[str, str], str] = {}
    for incident in incidents:
        of_type = incident.checker, incident.type
        is_explained = not _impossible(incident.anomaly).isdisjoint(incident.ops)
        is_plain = incident.declaration.kinds.get(incident.kind, "") == incident.declaration.meaning
        kind = first.get(of_type, incident.kind) if is_plain and not is_explained else incident.kind
        first.setdefault(of_type, kind)
        found.setdefault((*of_type, kind), []).append(incident)
    return list(found.values())


def count_similar(group: Sequence[Incident], incidents: Sequence[Incident]) -> int:
    """Return N for "N more like this" below the first anomaly of ``group``, counting those not displayed too."""
    first = group[0]
    same = sum((one.checker, one.type) == (first.checker, first.type) for one in incidents)
    # The checker's total is per anomaly type, so use it only if this group is the only one of its type. Subtract 1
    # for the anomaly that is displayed.
    return (count_of_type(first.result, first.type) if same == len(group) else len(group)) - 1


def _rows(incident: Incident) -> list[Row]:
    """Return a table row for each operation, trace event and fault that the anomaly cites, sorted by time."""
    rows = [operation_row(operation, _impossible(incident.anomaly)) for operation in incident.operations]
    rows += [event_row(event) for event in (*incident.events, *incident.context)]
    rows += [fault_row(fault, incident.stop) for fault in incident.cited_faults]
    return sorted(rows, key=lambda row: row.start)


def _first_distinct(faults: Sequence[Fault]) -> list[Fault]:
    """Return the first ``FAULTS_MAX`` distinct faults, sorted by start time."""
    found = {fault.number: fault for fault in faults}
    return sorted(list(found.values())[:FAULTS_MAX], key=lambda fault: fault.start or 0)


def _details(anomaly: Anomaly, exclude: Collection[str]) -> list[tuple[str, str]]:
    """Format ``anomaly.data`` as (name, text) pairs, skipping the names in ``exclude``."""
    return [
        (str(name), prose.shorten(prose.compact(value), VALUE_CHARS))
        for name, value in anomaly.data.items()
        if name not in exclude
    ]


def _truncate_middle(rows: list[Row]) -> tuple[list[Row], int]:
    """Truncate ``rows`` to ``ROWS_MAX`` by dropping the middle. Return the remaining rows and the number dropped."""
    if len(rows) <= ROWS_MAX:
        return rows, 0
    half = ROWS_MAX // 2
    return rows[:half] + rows[-half:], len(rows) - 2 * half


def _impossible(anomaly: Anomaly) -> frozenset[int]:
    """Return the history indexes of the operations that the checker could not linearize."""
    named = anomaly.data.get("impossible")
    return frozenset(n for n in named if isinstance(n, int)) if isinstance(named, list) else frozenset()
