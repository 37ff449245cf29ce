"""Decides which faults a run can have: those whose interfaces (nemeses/port.py) its environment has."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Sequence

import msgspec

from harness.planning.subject import Subject
from harness.systems.port import Adapter
from nemeses import crash_points
from nemeses import registry as nemeses
from nemeses.family import Family, Shape
from nemeses.port import Interface
from nemeses.types import lose_reply

EXCLUDED_WITH = {
    "kill": (
        *("restart", "recreate", "second-failure", "start-order", "vanish"),
        *(crash_points.CAPABILITY, *crash_points.SWEEPS),
    ),
    "link": (lose_reply.NAME,),
    "power-loss": (f"step:{crash_points.SWEEP_POWER}",),
}
"""a fault type that an adapter leaves out of its ``faults`` -> the others that it thereby excludes"""


class Condition(msgspec.Struct, frozen=True):
    """What a machine or a system must offer, so that an environment has an interface."""

    summary: str = ""
    """a few words for the manual, such as ``root``; empty if there is no condition"""
    obstacle: Callable[[Subject], str] = lambda _: ""
    """returns why a run does not meet the condition, or "" if it does"""
    on_demand: bool = False
    """whether the interface changes how nodes start, so that a cluster has it only if the run's faults use it"""
    remedies: Callable[[Subject], Sequence[str]] = lambda _: ()
    """Returns the steps by which the user can meet the condition, such as ``run as root``.

    There are none if the faults cannot apply to the system, or if this machine can never inject them.
    """


ALWAYS = Condition()
IF_DECLARED = Condition(
    "`membership`",
    lambda subject: "the system declares no `membership` requests" if subject.membership is None else "",
)
IF_UPGRADED = Condition(
    "`--upgrade-from`",
    lambda subject: "`upgrade_from` is not set" if subject.spec.upgrade_from is None else "",
)


class Support(msgspec.Struct, frozen=True):
    """The interfaces that an environment has for one kind of system, each with its condition."""

    interfaces: Mapping[Interface, Condition]
    absent: Mapping[Interface, str] = {}
    """why it lacks an interface, where that helps the user"""

    def missing(self, subject: Subject, used: Iterable[Interface]) -> str:
        """Return why the run lacks one of the ``used`` interfaces, or "" if it has them all."""
        for interface in used:
            if interface not in self.interfaces:
                return self.absent.get(interface) or f"it lacks the interface {interface.__name__}"
            if why := self.interfaces[interface].obstacle(subject):
                return why
        return ""

    def obstacle(self, subject: Subject, family: Family, shape: Shape | None) -> str:
        """Return why the run cannot have a variant, or "" if it can.

        Without a ``shape``, it must support every variant that the fault type's name selects.
        """
        if nemeses.listed_name(family, shape) in _excluded(subject):
            return f"the adapter {subject.sut.name} excludes it"
        selected = [shape] if shape else [one for one in family.shapes if one.weight and not one.by_name]
        used = dict.fromkeys(interface for one in selected for interface in family.interfaces(one))
        return self.missing(subject, used or family.uses)

    def remedies(self, subject: Subject, family: Family, shape: Shape) -> list[str]:
        """Return the steps that would let the run have a variant; none if it can have it already, or never can."""
        used = family.interfaces(shape)
        if nemeses.listed_name(family, shape) in _excluded(subject) or not self.interfaces.keys() >= {*used}:
            return []
        conditions = [self.interfaces[interface] for interface in used]
        steps = [condition.remedies(subject) for condition in conditions if condition.obstacle(subject)]
        return [step for some in steps for step in some] if all(steps) else []

    def faults(self, subject: Subject) -> frozenset[str]:
        """Name the built-in faults that the run could have."""
        return self._usable(subject, self.interfaces)

    def prepared(self, subject: Subject) -> frozenset[str]:
        """Name the built-in faults for which the run's cluster must be prepared."""
        wanted = (
            interface
            for interface, condition in self.interfaces.items()
            if not condition.on_demand or subject.may_use(interface)
        )
        return self._usable(subject, wanted)

    def provides(self, subject: Subject, interface: Interface) -> bool:
        """Return whether the run's faults use an interface, and the run has it."""
        return subject.may_use(interface) and not self.missing(subject, [interface])

    def _usable(self, subject: Subject, interfaces: Iterable[Interface]) -> frozenset[str]:
        present = frozenset(one for one in interfaces if not self.missing(subject, [one]))
        return nemeses.usable(present) - _excluded(subject)


def _excluded(subject: Subject) -> frozenset[str]:
    """Name the faults that a third-party system's adapter rules out."""
    if subject.adapter is None:
        return frozenset()
    omitted = Adapter.faults.difference(subject.adapter.faults)
    return omitted.union(*(EXCLUDED_WITH.get(name, ()) for name in omitted))
