"""Coverage statistics for the randomly generated runs of ``splitbrain hunt``."""

from __future__ import annotations

import msgspec


class Tried(msgspec.Struct, kw_only=True):
    """The coverage that ``splitbrain hunt`` achieved.

    ``workloads`` counts the runs with a verdict, per workload.
    ``shapes`` counts the faults that had an observed effect, per variant of fault, such as ``kill:leader``.
    ``unreached`` describes what was never tested: one line for workloads and one per fault family.
    """

    workloads: dict[str, int]
    shapes: dict[str, int]
    leader_changes: int = 0
    unreached: list[str] = []
