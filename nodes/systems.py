"""The registry of protocols by name, both built-in and from plug-ins.

Plug-ins register ``System`` objects in the entry-point group ``splitbrain.systems``. That group also holds adapters
for third-party systems, which this module leaves to the harness.
"""

from __future__ import annotations

from collections.abc import Iterable
from importlib.metadata import EntryPoint, entry_points

import msgspec

from nodes.bft.system import SYSTEM as BFT
from nodes.description import System
from nodes.gossip.system import SYSTEM as GOSSIP
from nodes.raft.system import SYSTEM as RAFT

GROUP = "splitbrain.systems"

OWN = (RAFT, GOSSIP, BFT)
"""the protocols of this package, each from its ``nodes/<protocol>/system.py``"""
HYBRID = EntryPoint("hybrid", "fleet.hybrid.system:SYSTEM", GROUP)
FLEET_BFT = EntryPoint("fleet-bft", "fleet.bft.system:SYSTEM", GROUP)
"""These are in no package's metadata, so a plug-in of the same name takes precedence, and no checkout reinstalls."""


def completed(system: System, known: Iterable[System] = OWN) -> System:
    """Fill in the unset fields of a plug-in's ``System`` from the ``known`` protocol that it extends.

    The base protocol is the one with the same message and record types. If there is none, or if ``system`` sets its
    own ``monitors``, ``system`` is returned unchanged.
    """
    least = {name: getattr(system, name) for name in ("name", "build", "requests", "sessions")}
    silent = System(messages=system.messages, records=system.records, **least)
    said = {
        name: getattr(system, name)
        for name in System.__struct_fields__
        if getattr(system, name) != getattr(silent, name)
    }
    said |= {"any_data": system.any_data, "overload": system.overload}  # it may have a store of its own
    if "tuned" in said:  # its settings may be of another type
        said = {"small": system.small, "drift_ppm": system.drift_ppm, "per_node": system.per_node, **said}
    for kin in known if "monitors" not in said else ():
        if (system.messages, system.records) == (kin.messages, kin.records):
            return msgspec.structs.replace(kin, **least, **said)
    return system


BROKEN: dict[str, str] = {}
"""the name of each plug-in that cannot be loaded -> why. Only a run of that system must fail."""


def load_plugin(point: EntryPoint) -> object:
    """Return what a plug-in registers. If that fails, record why in ``BROKEN`` and return None."""
    try:
        return point.load()
    except (Exception, SystemExit) as e:  # noqa: BLE001  an import can raise anything
        BROKEN[point.name] = f"{point.value} cannot be loaded: {type(e).__name__}: {e}"
        return None


def _installed() -> dict[str, System]:
    systems = {system.name: system for system in OWN}
    points = [*entry_points(group=GROUP)]
    points += [own for own in (HYBRID, FLEET_BFT) if all(point.name != own.name for point in points)]
    for point in sorted(points, key=lambda p: p.name):
        loaded = load_plugin(point)
        if isinstance(loaded, System):
            systems[point.name] = completed(loaded)
    return systems


SYSTEMS: dict[str, System] = _installed()
ALIASES: dict[str, System] = {"fleet.hybrid": HYBRID.load(), "fleet.bft": FLEET_BFT.load()}
"""names for ``python -m nodes`` that no plug-in takes over"""

__all__ = ["ALIASES", "RAFT", "SYSTEMS", "System", "completed"]
