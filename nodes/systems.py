"""The registry of protocols by name, both built-in and from plug-ins.

Plug-ins register ``System`` objects in the entry-point group ``splitbrain.systems``. That group also holds adapters
for third-party systems, which this module leaves to the harness. A protocol is imported when it is first asked for.
"""

from __future__ import annotations

from collections import ChainMap
from collections.abc import Iterable, Iterator, Mapping
from importlib.metadata import EntryPoint, entry_points

import msgspec

from nodes.description import System

GROUP = "splitbrain.systems"

OWN = {name: EntryPoint(name, f"nodes.{name}.system:SYSTEM", GROUP) for name in ("raft", "gossip", "bft")}
"""the protocols of this package"""
HYBRID = EntryPoint("hybrid", "fleet.hybrid.system:SYSTEM", GROUP)
FLEET_BFT = EntryPoint("fleet-bft", "fleet.bft.system:SYSTEM", GROUP)
"""These are in no package's metadata, so a plug-in of the same name takes precedence, and no checkout reinstalls."""


def completed(system: System, known: Iterable[System] | None = None) -> System:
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
    known = (point.load() for point in OWN.values()) if known is None else known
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


class Installed(Mapping[str, System]):
    """The protocols by name. Asking for one imports no other, except the one that it extends."""

    def __init__(self, points: Iterable[EntryPoint]) -> None:
        self.points = {point.name: point for point in (HYBRID, FLEET_BFT, *points)}
        self._loaded: dict[str, System | None] = {}

    def _load(self, name: str) -> System | None:
        if name in self.points and isinstance(loaded := load_plugin(self.points[name]), System):
            return completed(loaded)
        return OWN[name].load() if name in OWN else None

    def __getitem__(self, name: str) -> System:
        if name not in self._loaded:
            self._loaded.setdefault(name, self._load(name))
        if (system := self._loaded[name]) is None:
            raise KeyError(name)
        return system

    def __iter__(self) -> Iterator[str]:
        return (name for name in dict.fromkeys((*OWN, *sorted(self.points))) if name in self)

    def __len__(self) -> int:
        return sum(1 for _ in self)


SYSTEMS = ChainMap[str, System]({}, Installed(entry_points(group=GROUP)))  # type: ignore[arg-type]
"""A system that is assigned to a name hides the installed one."""
ALIASES = {"fleet.hybrid": HYBRID, "fleet.bft": FLEET_BFT}
"""names for ``python -m nodes`` that no plug-in takes over"""
