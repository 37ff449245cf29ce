"""Describe the observed effects of the faults that preceded a failure."""

from __future__ import annotations

from collections.abc import Sequence

from checkers.faults import LIFE
from harness.diagnosis import prose
from harness.diagnosis.event_descriptions import trace_words
from harness.diagnosis.faults import Fault
from harness.diagnosis.incidents import Incident
from harness.diagnosis.operations import answered_by, end_time
from harness.diagnosis.prose import sentence
from harness.diagnosis.suspected_faults import targeted_leader
from harness.diagnosis.suspicion import Evidence, Suspicion

FAULTS_MAX = 3
ELECTION_NS = 1_000_000_000
"""An election that ends within this time after a fault on the leader is reported with that fault."""


def effects(faults: Sequence[Fault], incident: Incident, suspicion: Suspicion, run: Evidence) -> str:
    """Return one sentence on what ``faults`` did before ``incident``, or "" if the record shows nothing."""
    until = incident.seen if suspicion.step is None else suspicion.step.time
    if suspicion.votes is not None and (elected := run.elected(suspicion.votes)):
        until = max(until, elected[0])
    before = [fault for fault in faults if fault.active(0, until)][-FAULTS_MAX:]
    clauses: list[str] = []
    for fault in before:
        name = _name(fault, faults)
        clause = (
            _retry(fault, name, suspicion, run)
            or _lost_writes(fault, name)
            or _takeover(fault, name, until, run)
            or _conflict(fault, name, suspicion)
        )
        # Overlapping faults can share one effect, such as an election. It follows the fault's name and a comma.
        if clause and not any(other.endswith(clause.rpartition(f"{name},")[2]) for other in clauses):
            clauses.append(clause)
    if not clauses and run.case.is_shrunk:
        # The description of a crash already says that its targets went down.
        measured = [fault for fault in before if fault.bite == "bit" and LIFE not in fault.takes]
        clauses = [f"{fault.seen} during {_name(fault, faults)}" for fault in measured]
    return sentence("; ".join(clauses), run.case.nodes) if clauses else ""


def _name(fault: Fault, faults: Sequence[Fault]) -> str:
    """Name a fault so that it can be told from the other ``faults``."""
    name = f"the {fault.family.replace('-', ' ')}"
    if fault.family not in ("partition", "kill", "pause", "power-loss"):
        name += " fault"
    if sum(other.family == fault.family for other in faults) > 1:
        name += f" at {prose.seconds(fault.start or 0)} s"
    return name


def _retry(fault: Fault, name: str, suspicion: Suspicion, run: Evidence) -> str:
    """Describe how the fault made a client retry, on another node, a request that ``suspicion`` relies on; or ""."""
    for index in sorted(suspicion.decisive & run.operations.keys()):
        operation = run.operations[index]
        invoke, other = operation.invoke, answered_by(operation)
        if other and invoke.node in fault.targets and fault.active(invoke.time, end_time(operation)):
            return (
                f"during {name}, {invoke.node} did not serve a request, so the client retried it on {other}"
            )
    return ""


def _lost_writes(fault: Fault, name: str) -> str:
    """Describe which nodes lost unsynced data in a power-loss fault."""
    lost = fault.lost_writes
    return (
        f"during {name}, {prose.listing(lost)} lost writes that had not been synced to disk" if lost else ""
    )


def _takeover(fault: Fault, name: str, until: int, run: Evidence) -> str:
    """Describe the election of another leader after the fault had hit the leader."""
    start = fault.start or 0
    old = targeted_leader(fault, run.roles)
    stop = until if fault.stop is None else min(until, fault.stop + ELECTION_NS)
    for time, node, term in run.roles.leaders:
        if old is not None and node != old and start <= time <= stop:
            of_term = f" of {run.term(term)}" if term else ""
            order = "after" if fault.gap(time) else "during"
            return f"{order} {name}, {node} replaced {old} as {run.leader}{of_term}"
    return ""


def _conflict(fault: Fault, name: str, suspicion: Suspicion) -> str:
    """Describe the fault's timing relative to the two conflicting trace events in ``suspicion``, or return ""."""
    step = suspicion.step
    if step is None or not suspicion.earlier or step.node not in fault.targets:
        return ""
    event = suspicion.earlier[0]
    if event.kind == "member" and not fault.gap(event.time):
        return f"during {name}, {event.node} {trace_words(event)}"
    if (event.node, event.kind) == (step.node, step.kind) and event.time <= (fault.start or 0):
        return f"{name} occurred between two conflicting actions by {step.node}"
    return ""
