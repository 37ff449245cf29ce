"""Points from a sentence of a summary to the records in the run's directory that support it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from itertools import islice
from typing import NamedTuple

import numpy as np

from checkers.columns import OK
from checkers.record import TraceEvent
from harness.diagnosis.case import Case
from harness.diagnosis.damage import READS
from harness.diagnosis.event_descriptions import client_words
from harness.diagnosis.faults import Fault
from harness.diagnosis.incidents import Incident
from harness.diagnosis.operations import Operation, history_indexes, responding_node
from harness.storage.logs import LOG_FILE, LogLine
from harness.storage.messages_file import MESSAGES_FILE, REPLY, REQUEST, Activity

HISTORY, TRACE, RESULTS, SPEC = "history.jsonl", "trace.jsonl", "results.json", "run.yaml"


class Reference(NamedTuple):
    """A ``line`` of a file, counted from 1; the ``part`` that a checker wrote; or else the whole file."""

    file: str
    line: int = 0
    part: str = ""

    def __str__(self) -> str:
        if self.part:
            return f"{self.file} ({self.part})"
        return f"{self.file}:{self.line}" if self.line else self.file


References = tuple[Reference, ...]


class Sentence(NamedTuple):
    """One or more sentences, and the records from which they take their nodes, values and times."""

    text: str
    references: References


def joined(*groups: Iterable[Reference]) -> References:
    return tuple(sorted({one for group in groups for one in group}))


def listed(references: References) -> str:
    """Name each file once, as in ``history.jsonl:3,7; trace.jsonl:12``."""
    lines: dict[str, list[str]] = {}
    for one in references:
        name = one.file if one.line else str(one)
        lines.setdefault(name, []).extend([str(one.line)] if one.line else [])
    return "; ".join(f"{name}:{','.join(numbers)}" if numbers else name for name, numbers in lines.items())


def to_history(indexes: Iterable[int]) -> References:
    return joined(Reference(HISTORY, index + 1) for index in indexes)


def to_operations(*operations: Operation) -> References:
    return to_history(index for operation in operations for index in history_indexes(operation))


def to_events(events: Iterable[TraceEvent]) -> References:
    """An event without an index was inferred, and is in no file."""
    return joined(Reference(TRACE, event.index + 1) for event in events if event.index >= 0)


def to_faults(faults: Iterable[Fault]) -> References:
    return to_history(index for fault in faults for index in (*fault.indexes, *fault.dated_by))


def to_log(line: LogLine) -> Reference:
    return Reference(f"nodes/{line.node}/{LOG_FILE}", line.number)


def to_moment(case: Case, time: int) -> References:
    """Refer to the lines of the history that have this time."""
    return to_history(case.history.index[np.flatnonzero(case.history.time == time)].tolist())


def to_last_reads(case: Case, incident: Incident) -> References:
    """Refer to the last successful read of each node that still has the affected writes."""
    wanted = set(incident.damage.having)
    key = incident.damage.writes[0].invoke.key if incident.damage.writes else None
    last = []
    for operation in case.operations.completed(case.history.type == OK, -1) if wanted else ():
        node = responding_node(operation)
        if operation.invoke.f in READS and operation.invoke.key == key and node in wanted:
            wanted.remove(node)
            last.append(operation)
        if not wanted:
            break
    return to_operations(*last)


def to_exchanges(case: Case, cited: References, activities: Sequence[Activity]) -> References:
    """Refer to the request or reply of each cited op, and to the run's options, from which its data follow."""
    ops = [case.history[one.line - 1] for one in cited if one.file == HISTORY and one.line]
    found = [Reference(SPEC)] if ops else []
    numbered = [(n, one) for n, one in enumerate(activities, 1) if one.kind in (REQUEST, REPLY)]
    for op in ops:
        client = f"client {op.process}"
        if op.type == "invoke":
            later = ((n, one) for n, one in numbered if one.kind == REQUEST and one.time_ns >= op.time)
            lines = (n for n, one in later if client_words(one.src) == client)
        else:
            earlier = (
                (n, one) for n, one in reversed(numbered) if one.kind == REPLY and one.time_ns <= op.time
            )
            lines = (n for n, one in earlier if client_words(one.dst) == client)
        found += [Reference(MESSAGES_FILE, line) for line in islice(lines, 1)]
    return joined(cited, found)


def to_result(incident: Incident) -> Reference:
    return Reference(RESULTS, part=incident.checker)


def to_anomaly(case: Case, incident: Incident) -> References:
    """Refer to a checker's result, to its witnesses, and to the operations that date the damage."""
    damage, silence = incident.damage, incident.silence
    dating = [*damage.writes[:1], *damage.writes[-1:], *filter(None, (damage.read, damage.proof))]
    moments = [] if silence is None else [silence.start, silence.last, silence.again]
    return joined(
        [to_result(incident)],
        to_operations(*incident.operations, *incident.readers, *dating, *(damage.loss or ())),
        to_events([*incident.events, *incident.context]),
        to_faults(incident.cited_faults),
        *(to_moment(case, time) for time in moments if time is not None),
    )
