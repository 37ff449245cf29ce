"""The registry of protocols by name, both built-in and from plug-ins.

Other packages register theirs in the entry-point group ``splitbrain.systems``, as objects of type ``System``. Objects
of another type there are adapters of foreign systems, which the harness loads.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from importlib.metadata import entry_points

import msgspec

from nodes import description
from nodes.bft.system import SYSTEM as BFT
from nodes.description import System
from nodes.gossip.system import SYSTEM as GOSSIP
from nodes.raft.bugs import BUGS
from nodes.raft.system import SYSTEM as RAFT
from nodes.raft.system import build_raft

GROUP = "splitbrain.systems"

OWN = (RAFT, GOSSIP, BFT)
"""the protocols of this package, each from its ``nodes/<protocol>/system.py``"""

# Kept for plug-ins: look up a planted Raft bug by name, and the WAL class to use with that bug.
planted = partial(description.planted, BUGS)
log_of = RAFT.log


def completed(system: System, known: Iterable[System] = OWN) -> System:
    """Fill in a plug-in's ``System`` from the known protocol that it is a variant of.

    A variant has the same message and record types as the original. If it names no monitors, it inherits every
    field that it left at the default.
    """
    least = {name: getattr(system, name) for name in ("name", "build", "requests", "sessions")}
    silent = System(messages=system.messages, records=system.records, **least)
    said = {
        name: getattr(system, name)
        for name in System.__struct_fields__
        if getattr(system, name) != getattr(silent, name)
    }
    for kin in known if "monitors" not in said else ():
        if (system.messages, system.records) == (kin.messages, kin.records):
            return msgspec.structs.replace(kin, **least, **said)
    return system


def _installed() -> dict[str, System]:
    systems = {system.name: system for system in OWN}
    for point in sorted(entry_points(group=GROUP), key=lambda p: p.name):
        loaded = point.load()
        if isinstance(loaded, System):
            systems[point.name] = completed(loaded)
    return systems


SYSTEMS: dict[str, System] = _installed()

__all__ = ["RAFT", "SYSTEMS", "System", "build_raft", "completed", "log_of", "planted"]
