"""The first invariant that the nodes violated. It is usually nearer to the defect than what a client saw."""

from __future__ import annotations

from collections.abc import Sequence

from harness.diagnosis import prose, references
from harness.diagnosis.case import Case
from harness.diagnosis.event_descriptions import invariant_reason
from harness.diagnosis.events import Event, at_moment
from harness.diagnosis.incidents import Incident
from harness.diagnosis.story import input_of_step


def first_violation(incidents: Sequence[Incident]) -> Incident | None:
    """Return the earliest violation of safety in the trace, unless that is the worst anomaly, which comes first."""
    first = min((one for one in incidents if one.is_of_one_step), key=_order, default=None)
    return None if first is incidents[0] else first


def _order(incident: Incident) -> tuple[int, int, bool]:
    """Order by time. Within a step, the protocol's own invariant comes first, because it sees the node's state."""
    return incident.stop, incident.events[-1].step, not incident.facts.invariant


def violation_event(case: Case, incident: Incident) -> Event:
    """Say when and how an invariant was violated, and what the node was handling."""
    step = incident.events[-1]
    when = f"at {prose.seconds(step.time)} s"
    if name := incident.facts.invariant:
        what, why = f"`{name}` on {step.node}", invariant_reason(step, prose.QUOTE_MAX)
    else:
        what, why = f"`{incident.type}`", incident.quote or incident.meaning
    sentences = [f"{what} {when}: {why}" if why else f"{what} {when}"]
    inputs = list(input_of_step(case, step))
    sentences += [f"in that step, {event.text}" for event in inputs]
    support = references.joined(references.to_anomaly(case, incident), *(one.references for one in inputs))
    text = " ".join(prose.sentence(one, case.nodes) for one in sentences if one)
    return at_moment(step.time, prose.for_summary(text), support, step.node, event=step.index)
