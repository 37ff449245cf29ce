"""The recipe in which one bare majority hands over to another, with which it shares as few nodes as possible.

A replicated system hides one node's mistake for as long as another node can repair it. Here a minority falls behind,
and returns just as another one is cut off. Only the shared nodes then know what was acknowledged, and they may crash.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import cycle

from msgspec.structs import replace

from harness.hunting.first_pass import CALM_MS, CRASH_MS, RATE, RUN_MS, node_count, paced, recovery_ms
from harness.hunting.first_runs import telling
from harness.hunting.generate_long_run import enqueuing
from harness.hunting.recipe import Draft
from harness.hunting.space import LIVE_NODES, SearchSpace
from harness.planning.plan import make_plan
from harness.planning.random_streams import Stream
from harness.planning.spec import RunSpec
from harness.planning.timeouts import allowance_s
from nemeses.fault import Fault
from nemeses.schedule import outlasting_ms
from nodes.description import minority

RECIPE = "bare-quorums"
SETS = ("time_limit",)
CRASHES = ("kill", "power-loss")
LAG_DIVISORS = (1, 4, 8)
"""A minority misses a whole failover's time or this part of it, so that it needs a snapshot or only the log."""


@dataclass(frozen=True)
class Handover:
    """The first minority of ``nodes`` is cut off for ``lag_ms``, and then the last one for ``trial_ms``."""

    nodes: Sequence[str]
    lag_ms: int
    trial_ms: int
    election_ms: int = 0
    """for how long the shared nodes are cut off too at first, so that the lagging ones miss an election"""
    crash: str = ""
    """the fault type that strikes a shared node at the handover"""

    def faults(self, start_ms: int) -> Iterator[Fault]:
        few = minority(len(self.nodes))
        lagging, shared, leaving = self.nodes[:few], self.nodes[few:-few], self.nodes[-few:]
        switch_ms = start_ms + self.election_ms + self.lag_ms
        # The two partitions overlap, so that the leaving nodes cannot update the lagging ones.
        return_ms = switch_ms + CRASH_MS
        yield replace(_fault("partition", lagging, start_ms, return_ms), when_ready=True)
        if self.election_ms:
            yield _fault("partition", shared, start_ms, start_ms + self.election_ms)
        if self.crash:
            yield _fault(self.crash, shared[:1], switch_ms, return_ms)
        yield _fault("partition", leaving, switch_ms, return_ms + self.trial_ms)


def _fault(family: str, nodes: Sequence[str], start_ms: int, stop_ms: int) -> Fault:
    return Fault(start_ms=start_ms, stop_ms=stop_ms, family=family, shape="explicit", target=tuple(nodes))


def is_possible(space: SearchSpace) -> bool:
    """Return whether the nodes are equal replicas, of which any minority may be cut off."""
    base, system, nodes = space.base, space.system, node_count(space)
    is_free = not (space.nemesis or base.upgrade_from) and space.stated.isdisjoint(SETS)
    has_replicas = min(nodes, base.nodes) >= LIVE_NODES and not (base.groups or system.helpers)
    tolerated = system.may_fail(nodes) if space.may_lose is None else space.may_lose
    cut = "partition:isolated-node" if minority(nodes) == 1 else "partition:majority"
    return is_free and has_replicas and tolerated >= minority(nodes) and space.has(cut)


def with_handovers(spec: RunSpec, handovers: Iterable[Handover]) -> RunSpec:
    """Add handovers after a run's faults: at least one, and then as many as begin within the usual length."""
    faults = list(spec.faults)
    end_ms = max((fault.end_ms for fault in faults), default=0)
    for handover in handovers:
        faults += handover.faults(end_ms + CALM_MS)
        end_ms = faults[-1].end_ms
        if end_ms >= RUN_MS:
            break
    # Nodes that have nothing to say to each other do not notice a partition.
    options = {**spec.options, "checker": {"any_fault": True, **spec.options.get("checker", {})}}
    spec = replace(spec, nemesis=[], faults=faults, time_limit=(end_ms + CALM_MS) / 1000, options=options)
    return enqueuing(spec)


def long_handover(spec: RunSpec, nodes: Sequence[str]) -> Handover:
    """Return a handover whose lagging nodes miss much, and whose second majority has time to prove an outage."""
    failover_ms = outlasting_ms(recovery_ms(spec))
    proof_ms = round(1000 * (allowance_s(make_plan(spec)) + 3 * spec.op_timeout))
    return Handover(nodes, failover_ms, proof_ms, election_ms=recovery_ms(spec))


def handover_run(draft: Draft, draws: Stream) -> RunSpec:
    """Return a run of brief handovers with crashes, or every third time of long ones."""
    space, hunt = draft.space, draft.hunt
    number, workloads = hunt.runs[RECIPE], telling(space.workloads)
    spec = replace(space.base, seed=draft.streams.seed, workload=workloads[number % len(workloads)])
    spec = space.unless_stated(spec, nodes=node_count(space))
    names = list(draws.shuffle(spec.member_names()))
    orders = cycle(names[first:] + names[:first] for first in range(len(names)))
    if (number + 1) % 3 == 0:  # the lagging nodes must miss many writes
        spec = spec if spec.drivers else space.unless_stated(spec, rate=max(RATE, spec.rate))
        return with_handovers(spec, (long_handover(spec, order) for order in orders))
    crashes = [
        name for name in CRASHES if space.has(f"{name}:one") and name not in hunt.barred | hunt.unproven
    ]
    crash = crashes[number % len(crashes)] if crashes else ""
    failover_ms = outlasting_ms(recovery_ms(spec))
    brief = (
        Handover(order, failover_ms // draws.choice(LAG_DIVISORS), failover_ms, crash=crash)
        for order in orders
    )
    return with_handovers(paced(space, spec, draws), brief)
