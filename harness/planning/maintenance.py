"""Plans a run's ``maintenance`` faults, which accompany its other faults and move none of them."""

from __future__ import annotations

from collections.abc import Sequence

from harness.planning.random_streams import Streams
from harness.planning.subject import Subject
from nemeses import registry as nemeses
from nemeses.aiming import aim
from nemeses.fault import Fault
from nemeses.types import maintenance


def is_maintenance(name: str) -> bool:
    """Return whether a fault's name means the built-in type ``maintenance``, and not a plug-in of that name."""
    return name.partition(":")[0] == maintenance.NAME and nemeses.built_in(maintenance.NAME)


def without_maintenance(names: Sequence[str]) -> list[str]:
    return [name for name in names if not is_maintenance(name)]


def maintenance_faults(
    subject: Subject, names: Sequence[str], limit_ms: int, streams: Streams
) -> list[Fault]:
    """Plan the faults for these names of ``maintenance``. Names of the same nodes share one series of periods."""
    draws = streams.stream(maintenance.NAME)
    aims = [aim(name, subject.places) for name in names]
    faults = []
    for nodes in dict.fromkeys(one.nodes for one in aims):
        named = [one.shape for one in aims if one.nodes == nodes]
        shapes = [shape for shape in maintenance.FAMILY.shapes if None in named or shape in named]
        members = nodes or [node for node in subject.spec.member_names() if node in subject.served]
        faults += maintenance.periods(shapes, members, limit_ms, draws)
    return faults
