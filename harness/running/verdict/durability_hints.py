"""Adds a hint to a third-party system's failure if a weaker promise of durability allows it (docs/promises.md).

The text goes into the ``data`` of each anomaly that it concerns, from which summaries quote it.
"""

from __future__ import annotations

from msgspec.structs import replace

from checkers import undurable_reads
from checkers.faults import Fault, faults
from checkers.record import Record
from checkers.result import Anomaly, Result
from harness.planning.promises import ASSUMPTION
from harness.planning.skipped_faults import NEED_SYNCS
from harness.running.verdict.checking import run_checkers
from nemeses.crash_points import POWER_LOSS

UNDURABLE_READS = (
    "if reads may see writes that are not yet durable, state that with Promises(unacknowledged_converge=False) or "
    "--promise unacknowledged_converge=false"
)
NO_SYNCS = (
    "if the system promises nothing about a power loss or a failed sync, leave those out of hunts with "
    f'Promises(skip_faults=["{POWER_LOSS}"]) or --promise skip_faults={POWER_LOSS}'
)


def with_durability_assumptions(result: Result, record: Record) -> Result:
    """Return a result whose anomalies say so if they rest on undurable reads, or follow a loss of unsynced data."""
    if result.verdict != "invalid":
        return result
    if _rests_on_undurable_reads(result, record):
        return replace(
            result, anomalies=[_with_hint(anomaly, UNDURABLE_READS) for anomaly in result.anomalies]
        )
    losses = [
        fault.start.index for fault in faults(record.history) if fault.start and _loses_unsynced_data(fault)
    ]
    if not losses:
        return result
    first_loss = min(losses)
    anomalies = []
    for anomaly in result.anomalies:
        precedes_loss = bool(anomaly.op_indexes) and max(anomaly.op_indexes) < first_loss
        anomalies.append(anomaly if precedes_loss else _with_hint(anomaly, NO_SYNCS))
    return replace(result, anomalies=anomalies)


def _rests_on_undurable_reads(result: Result, record: Record) -> bool:
    """Return whether the checker passes once reads may see undurable writes, if the user has left that unstated."""
    option = undurable_reads.OPTION
    if option.name in record.options or not undurable_reads.applies_to(result.checker):
        return False
    relaxed_record = replace(record, options={**record.options, option.name: False})
    [relaxed] = run_checkers([result.checker], relaxed_record)
    return relaxed.verdict == "valid"


def _loses_unsynced_data(fault: Fault) -> bool:
    is_power_loss = POWER_LOSS in (fault.family, fault.detail.get("how"))
    return is_power_loss or (fault.kind in NEED_SYNCS and fault.acted)


def _with_hint(anomaly: Anomaly, text: str) -> Anomaly:
    return replace(anomaly, data={**anomaly.data, ASSUMPTION: text})
