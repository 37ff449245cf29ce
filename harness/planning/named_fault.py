"""Turns a name such as ``kill:leader`` or ``partition:n0/n1`` into one fault, for a user to inject by hand."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec.structs import replace

from harness.errors import UsageError
from harness.planning.plan import Plan, check_schedule
from nemeses.aiming import Aim, aim, aimed_shapes, needs_leader
from nemeses.draws import Draws
from nemeses.family import Shape, Slot, single
from nemeses.fault import Fault
from nemeses.links import OTHERS
from nemeses.schedule import Schedule, check_faults
from nemeses.types.disk import DAMAGES, FILE, with_any_file
from nemeses.types.kill import NEVER_STARTS

LENGTH_MS = 60_000
"""The fault lasts until the user heals it. This only limits what it waits for, such as a change of members."""


def named_fault(planned: Plan, name: str, parameters: Mapping[str, int | str], stream: Draws) -> Fault:
    """Return the fault that ``name`` means. Other ``parameters`` than these are random. Raises UsageError."""
    try:
        fault = _drawn(planned, name, stream)
        if planned.sut.protocol is None and FILE.name not in parameters:
            fault = with_any_file(fault, stream)
        fault = replace(fault, parameters={**fault.parameters, **parameters})
        check_faults([fault])
        check_schedule(planned, Schedule(faults=[fault]))
    except (ValueError, UsageError) as e:
        raise UsageError(str(e).removeprefix("faults[0]").lstrip(".: ")) from e
    if why := planned.sut.exemptions.why_not_listed(fault, planned.spec.node_names()):
        raise UsageError(f"{name}: {why}")
    planned.environment.check(replace(planned, spec=replace(planned.spec, nemesis=[], faults=[fault])))
    return fault


def _drawn(planned: Plan, name: str, stream: Draws) -> Fault:
    """Plan the fault. A variant may choose among the named nodes; a bare fault type hits them all."""
    aimed = aim(name, planned.places)
    if aimed.length_ms:
        raise ValueError(f"{name}: a fault lasts until you heal it; leave out the duration")
    shape = aimed.shape or _plainest(aimed)
    if shape.series is not single or shape.name == NEVER_STARTS:
        raise ValueError(f"{name} needs a schedule; use it with `splitbrain test`")
    if needs_leader(shape) and not planned.sut.has_leader:
        raise ValueError(f"{name}: {planned.sut.name} reports no leader; name a node, or define `leads`")
    if planned.spec.nodes < shape.nodes_min:
        raise ValueError(f"{name} needs at least {shape.nodes_min} nodes")
    is_choosing = bool(aimed.others or (aimed.nodes and aimed.shape))
    [chosen] = aimed_shapes(name, aimed._replace(shape=shape), [shape]) if is_choosing else [shape]
    slot = Slot(0, LENGTH_MS, planned.spec.member_names(), stream)
    [fault] = chosen.series(aimed.family.name, chosen, slot)
    if aimed.others:
        both = {"direction": "both"} if "direction" in fault.parameters else {}
        ends = {**fault.parameters, **both, OTHERS: " ".join(aimed.others)}
        return replace(fault, target=aimed.nodes, parameters=ends)
    return fault if is_choosing else replace(fault, target=aimed.nodes or shape.targets[0][0])


def _plainest(aimed: Aim) -> Shape:
    """Choose the variant for a name without one: the first that acts on a single node, or between two sides."""
    shapes = [s for s in aimed.family.shapes if aimed.family.name != "disk" or s.name in DAMAGES]
    if aimed.others:
        return next((s for s in shapes if any(p.name == OTHERS for p in s.parameters)), shapes[0])
    return next((s for s in shapes if s.targets[0][0] == "one"), shapes[0])
