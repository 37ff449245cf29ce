"""``pause:stutter``: a series of pauses of one node."""

from nemeses.family import Shape, Slot, Variant
from nemeses.fault import Fault

BETWEEN_MS = (1, 2, 5, 20)
"""how long a node that stutters runs between two pauses"""


def _stutter(family: str, shape: Shape, slot: Slot) -> list[Fault]:
    """Plan four doubling pauses, so that one just exceeds a timeout, with gaps too short for most round trips."""
    target = (slot.stream.choice(slot.nodes),)
    between_ms = slot.stream.choice(BETWEEN_MS)
    start, pauses = slot.start_ms, []
    for part in (8, 4, 2, 1):
        stop = start + max(1, slot.length_ms // part)
        pauses.append(Fault(start_ms=start, stop_ms=stop, family=family, shape=shape.name, target=target))
        start = stop + between_ms
    return pauses


_DOC = "one node is paused four times, and barely runs between pauses"
VARIANT = Variant(Shape("stutter", _DOC, 4, percent=(60, 120), series=_stutter))
