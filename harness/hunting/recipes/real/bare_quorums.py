"""The recipe in which one bare majority hands over to another, with which it shares as few nodes as possible.

A replicated system hides one node's mistake for as long as another node can repair it. Here a minority falls behind,
and returns just as another one is cut off. Only the shared nodes then know what was acknowledged, and they may crash.
Most runs are a *relay* of such handovers, in which the cluster is never whole.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from itertools import count, cycle

from msgspec.structs import replace

from harness.hunting.recipes.long_runs import enqueuing
from harness.hunting.recipes.real.first_pass import CALM_MS, CRASH_MS, RATE, RUN_MS, recovery_ms
from harness.hunting.recipes.recipe import Draft
from harness.hunting.search_space.roles import node_count
from harness.hunting.search_space.space import LIVE_NODES, SearchSpace
from harness.hunting.search_space.workload_ranking import favored
from harness.planning.plan import make_plan
from harness.planning.random_streams import Stream
from harness.planning.spec import RunSpec
from harness.planning.timeouts import allowance_s
from nemeses.fault import Fault
from nemeses.schedule import outlasting_ms
from nemeses.types.disk import DELAY_US_MAX
from nodes.description import minority

RECIPE = "bare-quorums"
SETS = ("time_limit",)
CRASHES = ("kill", "power-loss", "restart")
LONG_ONE_IN = 6
"""One run in this many has long handovers, which can prove that a single node does not serve."""
TURN_DIVISORS = (1, 2, 4, 100, 100)
"""A majority lasts at least this part of a failover's time, so that the others need a snapshot or only the log."""
RELAY_MS = 12_000
"""the planned length of a relay, to which its waits for writes add"""
LATENCY_DIVISOR = 50
"""On a slow network, a message takes this part of the recovery time, so that faults land within a node's catch-up."""
SYNC_DIVISORS = (3, 10, 30)
"""On a slow disk, a sync takes one of these parts of the recovery time, so that elections land within a write."""
CROWD = "10n"
"""Each client leaves one request with a leader that is cut off. A crowd leaves more than the next leader gets."""


@dataclass(frozen=True)
class Handover:
    """The first minority of ``nodes`` is cut off for ``lag_ms``, and then the last one for ``trial_ms``."""

    nodes: Sequence[str]
    lag_ms: int
    trial_ms: int
    election_ms: int = 0
    """for how long the shared nodes are cut off too at first, so that the lagging ones miss an election"""

    def faults(self, start_ms: int) -> Iterator[Fault]:
        few = minority(len(self.nodes))
        lagging, shared, leaving = self.nodes[:few], self.nodes[few:-few], self.nodes[-few:]
        switch_ms = start_ms + self.election_ms + self.lag_ms
        # The two partitions overlap, so that the leaving nodes cannot update the lagging ones.
        return_ms = switch_ms + CRASH_MS
        yield replace(_fault("partition", lagging, start_ms, return_ms), when_ready=True)
        if self.election_ms:
            yield _fault("partition", shared, start_ms, start_ms + self.election_ms)
        yield _fault("partition", leaving, switch_ms, return_ms + self.trial_ms)


def _fault(family: str, nodes: Sequence[str], start_ms: int, stop_ms: int) -> Fault:
    return Fault(start_ms=start_ms, stop_ms=stop_ms, family=family, shape="explicit", target=tuple(nodes))


def is_possible(space: SearchSpace) -> bool:
    """Return whether the nodes are equal replicas, of which any minority may be cut off."""
    base, system, nodes = space.base, space.system, node_count(space)
    is_free = not (space.nemesis or base.upgrade_from) and space.stated.isdisjoint(SETS)
    has_replicas = min(nodes, base.nodes) >= LIVE_NODES and not (base.groups or system.helpers)
    cut = "partition:isolated-node" if minority(nodes) == 1 else "partition:majority"
    return is_free and has_replicas and space.may_fail(nodes) >= minority(nodes) and space.has(cut)


def with_handovers(spec: RunSpec, handovers: Iterable[Handover]) -> RunSpec:
    """Add handovers after a run's faults: at least one, and then as many as begin within the usual length."""
    faults = list(spec.faults)
    end_ms = max((fault.end_ms for fault in faults), default=0)
    for handover in handovers:
        faults += handover.faults(end_ms + CALM_MS)
        end_ms = faults[-1].end_ms
        if end_ms >= RUN_MS:
            break
    return _with_faults(spec, faults)


def _with_faults(spec: RunSpec, faults: list[Fault]) -> RunSpec:
    end_ms = max(fault.end_ms for fault in faults)
    # Nodes that have nothing to say to each other do not notice a partition.
    options = {**spec.options, "checker": {"any_fault": True, **spec.options.get("checker", {})}}
    spec = replace(spec, nemesis=[], faults=faults, time_limit=(end_ms + CALM_MS) / 1000, options=options)
    return enqueuing(spec)


def long_handover(spec: RunSpec, nodes: Sequence[str]) -> Handover:
    """Return a handover whose lagging nodes miss much, and whose second majority has time to prove an outage."""
    failover_ms = outlasting_ms(recovery_ms(spec))
    proof_ms = round(1000 * (allowance_s(make_plan(spec)) + 3 * spec.op_timeout))
    return Handover(nodes, failover_ms, proof_ms, election_ms=recovery_ms(spec))


def relay(nodes: Sequence[str], failover_ms: int, crashes: Sequence[str], draws: Stream) -> Iterator[Fault]:
    """Yield the faults that pass a cluster from one bare majority to the next.

    Most majorities last until they have acknowledged a write, so one that cannot serve is found. The others may end
    in the middle of an election. The nodes that leave are mostly those that have stayed longest, and so lead.
    """
    few = minority(len(nodes))
    away, present = nodes[:few], nodes[few:]
    start_ms = 2 * CALM_MS
    after_write, newest_leave = True, False
    for turn in count(1):
        switch_ms = start_ms + CRASH_MS + failover_ms // draws.choice(TURN_DIVISORS)
        yield replace(_fault("partition", away, start_ms, switch_ms + CRASH_MS), after_write=after_write)
        if crashes and after_write and draws.below(2) == 0:
            yield _fault(draws.choice(crashes), [draws.choice(nodes)], start_ms, start_ms + CRASH_MS)
        if switch_ms >= RELAY_MS and turn >= len(nodes):
            return
        # Never twice in a row: a link would stay cut for so long that TCP hardly retries it any more.
        newest_leave = not newest_leave and draws.below(2) == 0
        order = present[::-1] if newest_leave else present
        away, present = order[:few], [*order[few:], *away]
        start_ms, after_write = switch_ms, draws.below(4) > 0


def handover_run(draft: Draft, draws: Stream) -> RunSpec:
    """Return a relay, or now and then a run of long handovers."""
    space, hunt = draft.space, draft.hunt
    number, workloads = hunt.turn(RECIPE), favored(space)
    spec = replace(space.base, seed=draft.streams.seed, workload=workloads[number % len(workloads)])
    spec = space.unless_stated(spec, nodes=node_count(space))
    names = list(draws.shuffle(spec.member_names()))
    orders = cycle(names[first:] + names[:first] for first in range(len(names)))
    if not spec.drivers:  # the lagging nodes must miss many writes
        spec = space.unless_stated(spec, rate=max(RATE, spec.rate))
    if (number + 1) % LONG_ONE_IN == 0:
        return with_handovers(spec, (long_handover(spec, order) for order in orders))
    unavailable = hunt.barred | hunt.unproven
    crashes = [name for name in CRASHES if space.has(f"{name}:one") and name not in unavailable]
    has_latency = space.has("link:delay") and spec.options.get("link_faults") != "netem"
    if has_latency and draws.below(2):
        latency = {"mean_us": 1000 * recovery_ms(spec) // LATENCY_DIVISOR}
        spec = replace(spec, options={"latency": latency, **spec.options})
    if not spec.drivers and draws.below(2):
        spec = space.unless_stated(spec, concurrency=CROWD)
    faults = list(relay(names, outlasting_ms(recovery_ms(spec)), crashes if number % 2 == 0 else (), draws))
    if space.has("disk:slow") and "disk" not in unavailable and draws.below(2):
        faults.insert(0, _slow_disk(spec, faults, draws))
    # The cluster is in an election for most of the time. Its waits for writes show that it serves.
    checker = {"min_ok_fraction": 0, **spec.options.get("checker", {})}
    return _with_faults(replace(spec, options={**spec.options, "checker": checker}), faults)


def _slow_disk(spec: RunSpec, faults: Sequence[Fault], draws: Stream) -> Fault:
    """Return a fault that slows the disk of one node for the first half of a relay.

    A slow disk excuses an outage, so the majorities of the second half have to serve without one.
    """
    cuts = [fault for fault in faults if fault.family == "partition"]
    delay_us = min(DELAY_US_MAX, 1000 * recovery_ms(spec) // draws.choice(SYNC_DIVISORS))
    slow = _fault("disk", [draws.choice(spec.member_names())], CALM_MS, cuts[len(cuts) // 2].start_ms)
    return replace(slow, shape="slow", parameters={"delay_us": delay_us})
