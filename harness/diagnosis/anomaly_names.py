"""What the field calls an anomaly, such as *stale read* or *write skew*."""

from __future__ import annotations

from checkers.txn.isolation import NO_SKEW, NO_WRITE_ORDER, NON_REPEATABLE
from harness.diagnosis.incidents import Incident, is_assertion
from harness.diagnosis.outages import SILENCES

_TYPES = {
    "stale read": ("stale read", "stale"),
    "lost write": ("lost write", "lost", "lost-write", "missing-update", "lost-transfer"),
    "dirty read": ("failed write took effect", "undurable-read"),
    "linearizability violation": ("nonlinearizable",),
    "lost update": ("lost-update", "G-cursor"),
    "dirty write (G0)": ("G0",),
    "aborted read (G1a)": ("G1a",),
    "intermediate read (G1b)": ("G1b",),
    "circular information flow (G1c)": ("G1c",),
    "read skew (G-single)": ("G-single",),
    "non-repeatable read (G-single)": (NON_REPEATABLE,),
    "write skew (G2-item)": ("G2-item",),
    "anti-dependency cycle (G2-item)": (NO_SKEW,),
    "dependency cycle in every write order": (NO_WRITE_ORDER,),
    "long fork": ("G-nonadjacent", "long-fork"),
    "fractured read": ("fractured-read",),
    "duplicate write": ("duplicate-elements", "duplicated"),
    "resurrected data": ("resurrected", "resurrected-element"),
    "divergence": ("divergence", "unacknowledged-divergence", "state-divergence", "incompatible-order"),
    "non-monotonic read": ("monotonic-reads", "vanished-update"),
    "read-your-writes violation": ("read-your-writes",),
    "mutual exclusion violation": ("two-holders",),
    "split brain": ("ElectionSafety",),
    "stale leader": ("stale-leader", "isolated-leader"),
    "duplicate execution": ("ExecutedOnce",),
    "fork": ("fork",),
    "agreement violation": ("disagreement",),
    "equivocation": ("equivocation",),
    "crash": ("exception", "panic"),
    "crash loop": ("panic-loop",),
    "outage": tuple(SILENCES),
}
NAMES = {anomaly: name for name, anomalies in _TYPES.items() for anomaly in anomalies}
"""the type of an anomaly, or its kind within the type -> its name"""


def name_of(incident: Incident) -> str:
    """Return the usual name of an anomaly, or "" if it has none."""
    if is_assertion(incident.anomaly):
        return "unhealthy service" if incident.checker == "health" else "failed assertion"
    if invariant := incident.anomaly.data.get("invariant"):
        return f"invariant {invariant} violated"
    if name := NAMES.get(incident.kind) or NAMES.get(incident.type):
        return name
    if incident.type.startswith(("G-single-", "G2-item-", "G-nonadjacent-", "G1c-", "G0-")):
        is_stale = incident.type.startswith("G-single-")
        return f"{'stale read' if is_stale else 'dependency cycle'} ({incident.type})"
    if incident.checker == "raft-invariants":
        return f"invariant {incident.type} violated"
    return ""
