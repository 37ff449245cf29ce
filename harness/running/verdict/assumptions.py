"""Names the promise that would make a third-party system's failure no failure (docs/promises.md).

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
from harness.running.verdict.checking import judge
from nemeses.crash_points import POWER_LOSS

UNDURABLE_READS = (
    "if reads may see writes that are not yet durable, state that with Promises(unacknowledged_converge=False) or "
    "--promise unacknowledged_converge=false"
)
NO_SYNCS = (
    "if the system promises nothing about a power loss, leave that out of hunts with "
    f'Promises(skip_faults=["{POWER_LOSS}"]) or --promise skip_faults={POWER_LOSS}'
)


def with_durability_assumptions(result: Result, record: Record) -> Result:
    """Return a result whose anomalies say so if they rest on undurable reads, or follow a loss of unsynced data."""
    if result.verdict != "invalid":
        return result
    if _rests_on_undurable_reads(result, record):
        return replace(result, anomalies=[_assuming(one, UNDURABLE_READS) for one in result.anomalies])
    losses = [fault.start.index for fault in faults(record.history) if fault.start and _loses_unsynced(fault)]
    if not losses:
        return result
    first = min(losses)
    anomalies = [
        _assuming(one, NO_SYNCS) if max(one.op_indexes, default=first) >= first else one
        for one in result.anomalies
    ]
    return replace(result, anomalies=anomalies)


def _rests_on_undurable_reads(result: Result, record: Record) -> bool:
    option = undurable_reads.OPTION
    if option.name in record.options or not undurable_reads.applies_to(result.checker):
        return False
    [relaxed] = judge([result.checker], replace(record, options={**record.options, option.name: False}), ())
    return relaxed.verdict == "valid"


def _loses_unsynced(fault: Fault) -> bool:
    is_power_loss = POWER_LOSS in (fault.family, fault.detail.get("how"))
    return is_power_loss or (fault.kind in NEED_SYNCS and fault.acted)


def _assuming(anomaly: Anomaly, text: str) -> Anomaly:
    return replace(anomaly, data={**anomaly.data, ASSUMPTION: text})
