"""Describe each anomaly on a card: the checker's explanation, its witnesses, and the source of what failed."""

from __future__ import annotations

import re
from collections.abc import Collection, Sequence
from pathlib import Path

import msgspec

from checkers.declarations import Evidence
from checkers.facts import Part
from checkers.registry import BUILT_IN
from checkers.result import Anomaly
from harness.diagnosis import prose
from harness.diagnosis.event_descriptions import with_plain_ids
from harness.diagnosis.incidents import Incident, count_of_type
from harness.report.cycle import PARTS_MAX, Transaction, cycle_of, transactions
from harness.report.differences import Differences, differences
from harness.report.evidence_rows import VALUE_CHARS, Row, event_row, fault_row, operation_row
from harness.report.statements import involved_transactions

ROWS_MAX = 60
PRECISE_TIME = re.compile(r"\b(\d+\.\d{3})\d{3}(?= s\b)")


class Source(msgspec.Struct):
    """The code of an invariant or a check that failed, and its file and line if ``code`` does not have them."""

    where: str
    code: str


class Card(msgspec.Struct):
    """An anomaly with all that the page says about it."""

    incident: Incident
    explanation: list[str]
    """the lines of the checker's explanation"""
    rows: list[Row]
    rows_left_out: int
    data: list[tuple[str, str]]
    cycle: list[Part]
    undrawn_cycle: int
    """the length of a cycle that is too long to draw, or else 0"""
    differences: Differences | None
    traceback: list[str]
    transactions: list[Transaction]
    """the SQL statements of the transactions involved, if the history has them"""
    source: Source | None
    checker_module: str
    """where a built-in checker is defined"""


def card(incident: Incident, history_file: Path | None = None) -> Card:
    anomaly = incident.anomaly
    rows, left_out = _truncate_middle(_rows(incident))
    cycle = cycle_of(incident.facts.cycle)
    times = _with_short_times("\n".join(part.when.replace("\n", " ") for part in cycle)).split("\n")
    is_divergence = incident.declaration.evidence is Evidence.DIVERGENCE
    frames = incident.facts.traceback
    shown = [name for name, value in (("traceback", frames), ("cycle", cycle)) if value]
    shown += ["kind"] if incident.kind in incident.declaration.kinds else []  # as the card's meaning
    lines = _with_short_times(incident.without_asked_nodes(anomaly.explanation)).splitlines()
    if incident.events and not incident.is_exception:
        lines = list(map(with_plain_ids, lines))
    return Card(
        incident=incident,
        explanation=[prose.sentence(line, incident.nodes) for line in lines if line],
        rows=rows,
        rows_left_out=left_out,
        data=_details(anomaly, exclude=shown),
        cycle=[msgspec.structs.replace(part, when=when) for part, when in zip(cycle, times, strict=False)],
        undrawn_cycle=len(incident.facts.cycle) if len(incident.facts.cycle) > PARTS_MAX else 0,
        differences=differences(incident.operations) if is_divergence else None,
        traceback=frames,
        transactions=transactions(incident.facts.cycle, history_file)
        or involved_transactions(incident.operations, history_file),
        source=_source(incident),
        checker_module=BUILT_IN.get(incident.checker, "").partition(":")[0],
    )


def _with_short_times(text: str) -> str:
    """Cut the times in ``text`` to milliseconds, unless two of them would become equal."""
    found = {time[0]: time[1] for time in PRECISE_TIME.finditer(text)}
    return PRECISE_TIME.sub(r"\1", text) if len(set(found.values())) == len(found) else text


def _source(incident: Incident) -> Source | None:
    if incident.facts.assertion:
        return Source("", incident.facts.assertion)
    failed = (event.data for event in incident.events if event.kind == "invariant")
    return next(
        (Source(str(one.get("where")), str(one["source"])) for one in failed if "source" in one), None
    )


def kinds(incidents: Sequence[Incident]) -> list[list[Incident]]:
    """Group similar anomalies, in order of appearance. Unexplained ones join the first group of their type."""
    found: dict[tuple[str, str, str], list[Incident]] = {}
    first: dict[tuple[str, str], str] = {}
    for incident in incidents:
        of_type = incident.checker, incident.type
        is_explained = not frozenset(incident.facts.impossible).isdisjoint(incident.ops)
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
    rows = [
        operation_row(operation, frozenset(incident.facts.impossible)) for operation in incident.operations
    ]
    rows += [event_row(event) for event in (*incident.events, *incident.context)]
    rows += [fault_row(fault) for fault in incident.cited_faults]
    return sorted(rows, key=lambda row: row.start)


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
