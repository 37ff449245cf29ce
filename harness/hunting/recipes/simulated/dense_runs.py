"""Generates a dense run from a seed: a short run whose step faults fire again and again, each followed by requests.

A defect seldom harms a client at the step at which it acts. The node must restart while the same round is open, or a
deposed leader must get a read before it learns of its successor. So a dense run repeats each fault dozens of times,
sends requests just after it, and combines a few independent ingredients at random (swarm testing: Groce et al., ISSTA
2012). Every type of message is as likely a target as any other, however rarely it is sent.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

from msgspec.structs import replace

from harness.hunting.recipes.recipe import Draft
from harness.hunting.recipes.simulated.short_runs import (
    DELAY_US_MAX,
    KEY_OPTIONS,
    ShortSchedule,
    cluster_size,
    keeps_sessions,
    short_settings,
    writing_workloads,
)
from harness.hunting.search_space.space import SearchSpace
from harness.hunting.search_space.workload_ranking import sensitivity
from harness.planning.random_streams import Stream, Streams
from harness.planning.spec import RunSpec
from nemeses.draws import weighted
from nemeses.fault import Fault, Target
from nemeses.types import request, step
from workloads import registry as workloads
from workloads.port import Workload

LENGTHS = (3, 4, 6)
"""lengths of the main phase, in recovery times"""
OPERATIONS = (20, 35, 50)
FOLLOW_UPS = 24
"""the most requests that each ``request`` fault sends"""
RESTARTS = (6, 20, 40)
"""about how often a fault restarts nodes in one run"""
OUTAGES = ((step.ISOLATE, 3), (step.PAUSE, 3), (step.CRASH_ON_SEND, 1))
MISDELIVERIES = ((step.DELAY, 3), (step.DUPLICATE, 4), (step.DROP, 2))
ALWAYS = 1_000
DENSE_STREAM = "kind"


def dense_ppm(draft: Draft) -> int:
    """Return the share of dense runs. Invariants report a faulty step before it does harm, so small runs suffice."""
    if not draft.corpus.recoveries or step.FAMILY.name not in draft.space.faults:
        return 0
    system = draft.space.system
    return 100_000 if system.has_custom_invariants else 800_000


def dense_run(space: SearchSpace, seed: int, rates: Mapping[str, float]) -> RunSpec:
    """Generate the dense run of ``seed``. ``rates``: how often each type of message is sent in a recovery time."""
    draws, base = Streams(seed).stream("dense"), space.base
    system = space.system
    spec = replace(
        base, seed=seed, nodes=cluster_size(draws, space), workload=sensitive_workload(draws, space)
    )
    options, recovery_s, answer_s = short_settings(draws, spec, system, retries=draws.below(4) > 0)
    options |= {"burst": draws.choice((1, 2, 2, 3)), **base.options, "config": options["config"]}
    conflicting = conflicting_options(draws, spec.workload, system.requests)
    options["workload"] = conflicting | base.options.get("workload", {})
    recovery_ms, length = max(1, round(recovery_s * 1000)), draws.choice(LENGTHS)
    limit_ms, operations = recovery_ms * length, draws.choice(OPERATIONS)
    trip_ms = max(1, options.get("latency", {}).get("mean_us", 1_000) // 500)
    counts = {tag: rate * length for tag, rate in rates.items()}
    dense = _Ingredients(draws, spec.member_names(), counts, operations, trip_ms, recovery_ms, limit_ms)
    faults: list[Fault] = []
    if not draws.below(3):
        names = spec.member_names()
        usual = ShortSchedule(draws, space, options["config"], names, recovery_ms, limit_ms)
        faults += usual.lasting(draws.between(2, 6))
    faults += dense.drawn(alone=not faults, slow_disks=all(fault.family != "disk" for fault in faults))
    for name in space.faults.get(request.FAMILY.name, ()):
        shape = name.partition(":")[2]
        barred = shape == request.RETRY and not keeps_sessions(system, options["config"])
        if shape != request.HAND_OVER and not barred and draws.below(6):
            faults.append(dense.fault(request.FAMILY.name, shape, "all", times=FOLLOW_UPS))
    return replace(
        spec,
        faults=sorted((f for f in faults if f.family in space.faults), key=lambda fault: fault.start_ms),
        recovery_s=recovery_ms / 1000,
        time_limit=limit_ms / 1000,
        quiet=0.0,
        rate=round(operations * 1000 / limit_ms, 3),
        concurrency=draws.choice(("3n", "4n", "5n")),
        op_timeout=round(max(answer_s, draws.choice((0.5, 1.0, 2.0)) * recovery_s), 3),
        options=options,
    )


def sensitive_workload(draws: Stream, space: SearchSpace) -> str:
    names = writing_workloads(space)
    weights = [max(1, sensitivity(name, "conflicts")) for name in names]
    weights[0] = max(8, weights[0])  # the system's usual workload
    return weighted(draws, list(zip(names, weights, strict=True)))


def conflicting_options(draws: Stream, name: str, requests: frozenset[str]) -> dict[str, Any]:
    """Choose few keys, so that requests conflict, and in half of the runs an unusual mix of these ``requests``."""
    workload = workloads.get(name)
    # Linearizability holds if it holds for each key. Transactions and weaker models can go wrong between keys.
    keys = draws.choice((1, 1, 1, 2) if "linearizability" in workload.checkers else (1, 2, 3, 3))
    chosen = {option.name: keys for option in workload.options if option.name in (*KEY_OPTIONS, "sets")}
    shares = [option for option in workload.options if option.name.endswith("_percent")]
    for option in shares if draws.below(2) else ():
        chosen[option.name] = min(draws.choice((10, 30, 30, 50)), 90 // len(shares), option.high)
    unusable = _unusable_options(workload, requests)
    return {option: value for option, value in chosen.items() if option not in unusable}


def _unusable_options(workload: Workload, requests: frozenset[str]) -> set[str]:
    """Name the options that would make the workload send other requests than these."""
    spare = [options for request, options in workload.spare.items() if request not in requests]
    extra = [options for needed, options in workload.extras.items() if not requests.issuperset(needed)]
    return {name for options in (*spare, *extra) for name in options}


@dataclass
class _Ingredients:
    """Draws a dense run's faults. ``counts`` says how many messages of each type the run is likely to send."""

    draws: Stream
    nodes: tuple[str, ...]
    counts: dict[str, float]
    operations: int
    trip_ms: int
    recovery_ms: int
    limit_ms: int

    def drawn(self, *, alone: bool, slow_disks: bool) -> Iterator[Fault]:
        """Yield the faults. ``alone``: the run has no others."""
        draws = self.draws
        restarts, outages = weighted(draws, (((1, 0), 3), ((0, 1), 3), ((1, 1), 3), ((0, 0), 2 - alone)))
        bridge = None
        if len(self.nodes) > 2 and draws.below(6) < (3 if restarts and not outages else 1):
            bridge, *ends = draws.shuffle(self.nodes)
            yield self._bridged(ends)
        for _ in range(restarts * draws.choice((1, 1, 2))):
            yield self._restarts((bridge,) if bridge and draws.below(4) else self._senders())
        if len(self.nodes) < 2:
            return
        if outages:
            yield self._outages()
        for _ in range(draws.choice((0, 1, 1, 2, 3))):
            yield self._misdeliveries()
        if draws.below(5) < (2 if restarts or outages else 5):
            yield self._unreliable()
        if slow_disks and not draws.below(3):
            some = tuple(sorted(draws.shuffle(self.nodes)[: draws.between(1, len(self.nodes))]))
            delay_us = min(DELAY_US_MAX, self._scaled(self.trip_ms, self.recovery_ms // 6) * 1000)
            yield self.fault("disk", "slow", some, delay_us=delay_us)

    def fault(self, family: str, shape: str, target: Target, start_ms: int = 0, **given: int | str) -> Fault:
        """Return a fault that lasts until the end of the main phase."""
        return Fault(
            start_ms=start_ms,
            stop_ms=self.limit_ms,
            family=family,
            shape=shape,
            target=target,
            parameters=given,
        )

    def _bridged(self, ends: list[str]) -> Fault:
        """Cut the links between two halves, so that their quorums meet only in the one node that belongs to neither.

        Otherwise the other members of both quorums would cover up for what that node forgets.
        """
        half = len(ends) // 2
        target, others = tuple(sorted(ends[:half])), " ".join(sorted(ends[half:]))
        return self.fault("partition", "between", target, others=others, direction="both")

    def _restarts(self, target: Target) -> Fault:
        """Crash nodes right after they send a message, and restart them at once, while the round is still open."""
        draws = self.draws
        times, unsynced = draws.choice(RESTARTS), not draws.below(4)
        tag = self._tag(step.ANY, step.ANY, step.REPLY)
        share = (1 if target == "all" else len(self.nodes)) * (4 if unsynced else 1)
        nth = max(1, round(self._count(tag) / share / times))
        fault = self.fault(
            "step",
            step.CRASH_ON_SEND,
            target,
            self._start(),
            message=tag,
            nth=draws.between((nth + 1) // 2, nth),
            times=2 * times,
            how=step.POWER_LOSS if unsynced or draws.below(3) else step.KILL,
            down_ms=0,
        )
        if unsynced:
            fault.parameters.update(when=step.UNSYNCED, message=draws.choice((tag, step.ANY)))
        return fault

    def _outages(self) -> Fault:
        """Take out a node as it sends a message, and the next one as soon as the others serve without the first."""
        draws, recovery_ms = self.draws, self.recovery_ms
        shape = weighted(draws, OUTAGES)
        tag = self._tag(step.ANY, step.ANY, step.ANY if shape == step.ISOLATE else step.REPLY)
        often = round(self._count(tag) * recovery_ms / self.limit_ms / 2)
        fault = self.fault(
            "step",
            shape,
            "all",
            draws.below(recovery_ms // 2 + 1),
            message=tag,
            nth=self._scaled(2 if often > 3 else 1, max(3, often)),
            times=ALWAYS,
            down_ms=draws.between(recovery_ms // 2, 2 * recovery_ms),
        )
        if shape == step.CRASH_ON_SEND:
            fault.parameters["how"] = draws.choice((step.KILL, step.POWER_LOSS))
        return fault

    def _misdeliveries(self) -> Fault:
        """Drop, delay or duplicate all messages of one type, or a good share of them."""
        draws, recovery_ms = self.draws, self.recovery_ms
        shape, tag, start = weighted(draws, MISDELIVERIES), self._tag(step.ANY), self._start()
        nth = draws.choice((1, 1, 2, 3)) * (3 if tag == step.ANY else 1)
        fault = self.fault("step", shape, self._senders(), start, message=tag, nth=nth, times=ALWAYS)
        if shape != step.DROP:
            fault.parameters["delay_ms"] = self._scaled(
                draws.choice((self.trip_ms, recovery_ms // 4)), recovery_ms
            )
        elif nth == 1:  # nothing may work while it lasts
            return replace(fault, stop_ms=draws.between(start + 1, self.limit_ms))
        return fault

    def _unreliable(self) -> Fault:
        draws = self.draws
        return self.fault(
            "link",
            "mixed",
            "all",
            delay_us=0,
            jitter_us=0,
            loss_ppm=draws.choice((0, 0, 100_000, 300_000)),
            duplicate_ppm=draws.choice((0, 300_000)),
            reorder_ppm=draws.choice((100_000, 300_000, 500_000)),
            reorder_us_max=min(DELAY_US_MAX, self._scaled(self.trip_ms, self.recovery_ms) * 1000),
        )

    def _count(self, tag: str) -> float:
        return {**self.counts, step.ANY: sum(self.counts.values()), step.REPLY: self.operations}[tag]

    def _tag(self, *others: str) -> str:
        return self.draws.choice((*sorted(self.counts), *others))

    def _senders(self) -> Target:
        return "all" if self.draws.below(4) else (self.draws.choice(self.nodes),)

    def _start(self) -> int:
        return self.draws.choice((0, self.draws.below(self.limit_ms // 2 + 1)))

    def _scaled(self, low: int, high: int) -> int:
        """Draw a number up to ``high`` and hardly below ``low``. Each order of magnitude is equally likely."""
        low = max(1, low)
        top = max(low, high) >> self.draws.below((max(low, high) // low).bit_length())
        return self.draws.between((top + 1) // 2, top)
