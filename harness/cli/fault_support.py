"""The manual's table of faults by environment, derived from the interfaces that faults use and environments have."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from harness.live import interfaces as live
from harness.planning.support import Support
from harness.sim.interfaces import SIMULATOR
from nemeses import registry as nemeses
from nemeses.family import Family, Shape
from nemeses.port import Interface

UNSUPPORTED = "no"


class Row(NamedTuple):
    """The variants of a fault type that use the same interfaces."""

    family: Family
    shapes: Sequence[Shape]
    uses: tuple[Interface, ...]

    @property
    def title(self) -> str:
        if self.uses == self.family.uses:
            return f"`{self.family.name}`"
        return ", ".join(f"`{self.family.name}:{shape.name}`" for shape in self.shapes)


class Column(NamedTuple):
    """A kind of system in some environments."""

    system: str
    environments: tuple[str, ...]
    support: Support

    @property
    def title(self) -> str:
        return f"{self.system}: " + ", ".join(f"`{name}`" for name in self.environments)

    def has(self, uses: Sequence[Interface]) -> bool:
        return all(interface in self.support.interfaces for interface in uses)

    def cell(self, row: Row) -> str:
        """Say whether the row's faults work here, or what they need."""
        if not self.has(row.uses):
            return UNSUPPORTED
        conditions = (self.support.interfaces[interface].summary for interface in row.uses)
        needed = ", ".join(filter(None, conditions))
        return f"with {needed}" if needed else "yes"


COLUMNS = (
    Column("Protocol", ("sim",), SIMULATOR),
    Column("Protocol", ("process",), live.PROTOCOL_PROCESSES),
    Column("Protocol", ("docker", "ssh"), live.PROTOCOL_REMOTE),
    Column("Maelstrom node", ("process",), live.MAELSTROM_PROCESSES),
    Column("Client file", ("process",), live.THIRD_PARTY_PROCESSES),
    Column("Client file", ("docker",), live.THIRD_PARTY_CONTAINERS),
    Column("Compose file", ("docker",), live.COMPOSE),
)


def rows() -> list[Row]:
    """Return a row for each built-in fault type, followed by those for its variants that use other interfaces."""
    found = []
    for family in nemeses.BUILT_IN.values():
        groups: dict[tuple[Interface, ...], list[Shape]] = {family.uses: []}
        for shape in family.shapes:
            groups.setdefault(family.interfaces(shape), []).append(shape)
        found += [Row(family, shapes, uses) for uses, shapes in groups.items() if shapes]
    return found


def environments(family: Family, shapes: Sequence[Shape]) -> list[str]:
    """List the environments that can inject one of these variants into some kind of system."""
    able = (column for column in COLUMNS if any(column.has(family.interfaces(shape)) for shape in shapes))
    return list(dict.fromkeys(name for column in able for name in column.environments))
