"""Keeps faults away from stand-ins, and from the nodes that the promise ``skip_faults`` names.

It takes two steps. Planning takes such nodes out of the faults that list them. During the run, each fault acts
through a port on which they do not exist, so that it cannot choose them or touch their links.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Sequence
from typing import Any

import msgspec
from msgspec.structs import replace

from nemeses.aiming import Aim
from nemeses.crash_points import Answer, Arrival
from nemeses.fault import Fault
from nemeses.links import OTHERS
from nemeses.port import Link, LinkRule
from nemeses.steps import ROUNDS
from nemeses.types.lose_reply import ReplyLoss

STAND_IN = "{} is a stand-in, which gets no faults"
SKIPPED = "the promise `skip_faults` leaves this fault out; lift that with --promise 'skip_faults=[]'"


class Exemptions(msgspec.Struct, frozen=True):
    """The ``stand_ins``, which get no faults at all, and the faults that are ``skipped`` on some nodes or links.

    A skipped fault with a duration stands for those that last at least as long.
    """

    stand_ins: frozenset[str] = frozenset()
    skipped: tuple[Aim, ...] = ()

    def __bool__(self) -> bool:
        return bool(self.stand_ins or self.skipped)

    def targets(self, nodes: Iterable[str], *families: str) -> tuple[str, ...]:
        """Return those of ``nodes`` that are no stand-ins, and that may get any brief fault of these types."""
        rules = (rule for rule in self.skipped if rule.family.name in families and not rule.length_ms)
        spared = self.stand_ins.union(*(rule.nodes for rule in rules if not rule.others))
        return tuple(node for node in nodes if node not in spared)

    def why_not_named(self, named: Aim) -> str:
        """Say why a run cannot have the fault of a name, such as ``kill:bank``; "" if it can."""
        for node in self.stand_ins.intersection((*named.nodes, *named.others)):
            return STAND_IN.format(node)
        rules = self._rules(named.family.name, named.shape.name if named.shape else "", named.length_ms)
        spared, links = self._spared(rules, named.nodes)
        pairs = {(node, other) for node in named.nodes for other in named.others if node != other}
        ends = (end for end in (named.nodes, named.others) if end)
        is_everywhere = any(not rule.nodes for rule in rules)
        return SKIPPED if is_everywhere or any(map(spared.issuperset, ends)) or pairs & links else ""

    def why_not_listed(self, fault: Fault, nodes: Sequence[str]) -> str:
        """Say why a run cannot have a fault as it is written; "" if it can."""
        if self.fitted([fault], nodes) == [fault]:
            return ""
        if fault.shape == ROUNDS:
            return f"step:{ROUNDS} acts on every node, but some are exempt from faults"
        stand_ins = self.stand_ins.intersection(_listed(fault))
        return STAND_IN.format(min(stand_ins)) if stand_ins else SKIPPED

    def fitted(self, faults: Iterable[Fault], nodes: Sequence[str]) -> list[Fault]:
        """Return the faults without exempt nodes. One that has no node left to act on is left out."""
        if not self:
            return list(faults)
        return [fitting for fault in faults if (fitting := self._fitted(fault, nodes))]

    def _fitted(self, fault: Fault, nodes: Sequence[str]) -> Fault | None:
        spared, links = self._spared(self._rules_of(fault), nodes)
        if fault.shape == ROUNDS or spared.issuperset(nodes):
            return None
        if not isinstance(fault.target, str):
            fault = replace(fault, target=tuple(node for node in fault.target if node not in spared))
        if OTHERS in fault.parameters:
            others = [
                other
                for other in str(fault.parameters[OTHERS]).split()
                if other not in spared and links.isdisjoint((node, other) for node in fault.target)
            ]
            if not others:
                return None
            fault = replace(fault, parameters={**fault.parameters, OTHERS: " ".join(others)})
        return fault if fault.target else None

    def port_of(self, fault: Fault, port: Any) -> Any:
        """Return the cluster ``port`` as this fault may see it."""
        spared, links = self._spared(self._rules_of(fault), port.nodes) if self else ((), ())
        return _SparingPort(port, frozenset(spared), frozenset(links)) if spared or links else port

    def _rules_of(self, fault: Fault) -> list[Aim]:
        return self._rules(fault.family, fault.shape, fault.stop_ms - fault.start_ms)

    def _rules(self, family: str, variant: str, length_ms: int) -> list[Aim]:
        return [
            rule
            for rule in self.skipped
            if rule.family.name == family and rule.length_ms <= length_ms
            if rule.shape is None or rule.shape.name == variant
        ]

    def _spared(self, rules: Sequence[Aim], nodes: Sequence[str]) -> tuple[frozenset[str], set[Link]]:
        """Return the nodes that a fault under these rules must spare, and the links between further ones."""
        spared = self.stand_ins.union(*(rule.nodes or nodes for rule in rules if not rule.others))
        pairs = {(node, other) for rule in rules for node in rule.nodes for other in rule.others}
        return spared, pairs | {(other, node) for node, other in pairs}


def _listed(fault: Fault) -> list[str]:
    targets = () if isinstance(fault.target, str) else fault.target
    return [*targets, *str(fault.parameters.get(OTHERS, "")).split()]


class _SparingPort:
    """A cluster that seems to lack the ``spared`` nodes, and that leaves their links and these ``links`` alone."""

    def __init__(self, port: Any, spared: frozenset[str], links: frozenset[Link]) -> None:
        self._port = port
        self._spared = spared
        self._links = links
        self.nodes = self._visible(port.nodes)
        self.size = len(self._visible(port.nodes[: port.size]))

    def __getattr__(self, name: str) -> Any:
        return getattr(self._port, name)

    @property
    def members(self) -> tuple[str, ...]:
        return self._visible(self._port.members) or self.nodes

    def leader(self) -> str | None:
        leader: str | None = self._port.leader()
        return None if leader in self._spared else leader

    async def cut(self, links: Iterable[Link]) -> Any:
        return await self._port.cut(self._allowed(links))

    async def shape(self, links: Iterable[Link], rule: LinkRule) -> Any:
        return await self._port.shape(self._allowed(links), rule)

    async def lose_replies(self, loss: ReplyLoss) -> None:
        loss.links = frozenset(self._allowed(loss.links))
        await self._port.lose_replies(loss)

    async def regroup(self, members: Sequence[str], deadline_ns: int) -> Any:
        staying = [node for node in self._port.members if node in self._spared]
        return await self._port.regroup([*members, *staying], deadline_ns)

    async def hold(self, decide: Callable[[Arrival], Answer], is_over: Callable[[], bool]) -> Any:
        def decide_unless_spared(arrival: Arrival) -> Answer:
            return "ignore" if arrival.node in self._spared else decide(arrival)

        return await self._port.hold(decide_unless_spared, is_over)

    def _visible(self, nodes: Iterable[str]) -> tuple[str, ...]:
        return tuple(node for node in nodes if node not in self._spared)

    def _allowed(self, links: Iterable[Link]) -> list[Link]:
        return [link for link in links if self._spared.isdisjoint(link) and link not in self._links]
