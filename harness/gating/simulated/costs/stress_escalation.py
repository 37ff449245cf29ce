"""Runs both versions under a fault: first briefly, and at a larger size only while the change looks worse."""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable
from contextlib import AsyncExitStack
from functools import partial

from msgspec.structs import replace

from harness.comparing.metrics import TOLERANCE
from harness.gating.simulated.class_source_lookup import has_limit
from harness.gating.simulated.costs.leaks import Sizes, gaining
from harness.gating.simulated.costs.long_scenarios import LongRun, Pair, Usage
from harness.gating.simulated.costs.resource_metrics import backlog_growth, leak
from harness.gating.simulated.measuring.memory import OBJECT_BYTES, Holder
from harness.gating.simulated.measuring.stress_faults import (
    BACKLOGS,
    MANY_MEMBERS,
    NEW_MEMBERS,
    STRESS_FAULTS,
)
from harness.gating.simulated.measuring.work_counter import WorkCounter
from harness.planning.other_version import in_version
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.sim import probes

REQUESTS, MEMBERS, ROUNDS = (20, 120, 1200), (6, 16, 64), (4, 16, 96)
"""the sizes of a backlog, of a large cluster, and of a run in which a fault is repeated"""
ROUND_REQUESTS = 6
"""few, so that a leak for each fault is above the floor"""
BEYOND_CHANCE = 4
"""If the versions' steps differ, an attribute of the base counts once it is this many times as large."""
TIMERS, FILES = Holder("node", "timers"), Holder("node", "files")


class _StressRun(LongRun):
    def __init__(self, spec: RunSpec, scenario: str) -> None:
        super().__init__(spec, None)
        self._scenario, self._fault = scenario, STRESS_FAULTS[scenario]

    async def backlog(self, requests: int, *, is_counted: bool) -> None:
        """Let requests pile up, and then expire or drain. In the end a node recovers them from its log."""
        await self.pause(0.5)
        node, before = self._victim(), self.cluster.costs()
        with (self._counter() if is_counted else WorkCounter(())).counting() as work:
            async with self._fault.applied(self, node):
                await self._send(requests, node)
            await self.sleep(self.recovery_ns)
            await self.cluster.kill(node := self.leader())
            await self._restart(node)
        self.usage.large[self._scenario] = {line: units / requests for line, units in work.items()}
        self.usage.sent_bytes = self.cluster.costs().since(before).bytes / requests

    async def repeated(self, rounds: int) -> None:
        fault, node = self._fault, self._victim()
        async with AsyncExitStack() as faults:
            for done in range(rounds):
                if not (done and fault.is_lasting):
                    node = self._victim()
                    await faults.enter_async_context(fault.applied(self, node))
                await self._send(ROUND_REQUESTS, node)
                if not fault.is_lasting:
                    await faults.aclose()
                    await self.sleep(self.recovery_ns)
                self.usage.sizes.append(self._all_sizes())

    def _victim(self) -> str:
        return self.leader() if self._fault.needs == "leader" else self.follower()

    async def _send(self, requests: int, victim: str) -> None:
        """Send half of the requests to the victim if it is up, and wait until the fault is to end."""
        nodes = [node for node in self.serving() if self.cluster.up(node)] or self.serving()
        if victim in nodes and nodes[1:]:
            nodes = [one for node in nodes if node != victim for one in (victim, node)]
        end = self.cluster.now() + int(self._fault.recoveries * self.recovery_ns)
        await self.flood(requests, nodes, self.recovery_ns // 8, end)
        await self.cluster.sleep_until(end)
        self._operations += requests

    def _all_sizes(self) -> Sizes:
        """Count timers and files as attributes, because they can leak in the same ways."""
        sizes, timers = self._sizes(), sum(len(node.timers.pending()) for node in self._nodes)
        return sizes._replace(
            memory=sizes.memory + Counter({TIMERS: OBJECT_BYTES * timers, FILES: sizes.disk})
        )


def measure_stress(spec: RunSpec, scenario: str, base: str, ignored: set[int] | None = None) -> Pair:
    """Compare the versions, unless the new one executes no changed statement but the ``ignored`` ones.

    With None they are compared in any case. Raises UsageError if one cannot be loaded.
    """
    old, new = (partial(_measure, one, scenario) for one in (in_version(spec, base), spec))
    sizes = MEMBERS if scenario == MANY_MEMBERS else REQUESTS
    probes.recent.clear()
    first = new(sizes[1], is_counted=False) if scenario in BACKLOGS else new(ROUNDS[0])
    executed = set(probes.recent)
    if ignored is not None and executed <= ignored:
        pair = Usage(), Usage()
    elif scenario in BACKLOGS:
        pair = _follow_backlog(scenario, sizes, lambda size: (old(size), new(size)))
    else:
        pair = _follow_leaks(spec, scenario, (old(ROUNDS[0]), first), lambda size: (old(size), new(size)))
    pair[1].executed = executed
    return pair


def _follow_backlog(scenario: str, sizes: tuple[int, int, int], measure: Callable[[int], Pair]) -> Pair:
    small, medium, large = sizes

    def may_be_worse(pair: Pair) -> bool:
        """Return whether the added work would matter at the large size, if it is quadratic."""
        if _has_stalled(pair):
            return False
        found, scale = backlog_growth(*pair, scenario), large / medium
        return (
            found.new > found.old
            and found._replace(old=scale * found.old, new=scale * found.new).change > TOLERANCE
        )

    pair = measure(medium)
    if may_be_worse(pair):
        pair = _joined(measure(small), pair)
    return _joined(pair, measure(large)) if may_be_worse(pair) else pair


def _joined(smaller: Pair, larger: Pair) -> Pair:
    for small, large in zip(smaller, larger, strict=True):
        large.small, large.stall = small.large, large.stall or small.stall
        large.digests += small.digests
    return larger


def _follow_leaks(spec: RunSpec, scenario: str, brief: Pair, measure: Callable[[int], Pair]) -> Pair:
    old, new = brief
    if _has_stalled(brief):
        return brief
    if not gaining(old.sizes, new.sizes, is_exact=old.has_same_steps(new)):
        return Usage(digests=old.digests), Usage(digests=new.digests)
    for rounds in ROUNDS[1 : 2 if scenario == NEW_MEMBERS else None]:  # each of its rounds needs a spare
        old, new = measure(rounds)
        if _has_stalled((old, new)):
            break
        new.limited |= _excused(spec, scenario, old, new)
        if leak(old, new, scenario).change <= TOLERANCE:
            break
    return old, new


def _excused(spec: RunSpec, scenario: str, old: Usage, new: Usage) -> set[Holder]:
    """Return the attributes whose growth in this run is no evidence of a leak."""
    before, after, system = old.sizes[-1].memory, new.sizes[-1].memory, under_test(spec).as_protocol
    # Faults are too rare to fill a cache.
    excused = {one for one in gaining(old.sizes, new.sizes, is_exact=True) if has_limit(system, *one)}
    if scenario == NEW_MEMBERS:  # a protocol may remember each former member
        excused |= after.keys() - before.keys()
    if not old.has_same_steps(new):  # chance decides which node lags, and so what grows
        excused |= {
            one for one in before if after[one] < BEYOND_CHANCE * max(s.memory[one] for s in old.sizes)
        }
    return excused


def _has_stalled(pair: Pair) -> bool:
    return any(usage.stall for usage in pair)


def _measure(spec: RunSpec, scenario: str, size: int, *, is_counted: bool = True) -> Usage:
    sized = {MANY_MEMBERS: {"nodes": size}, NEW_MEMBERS: {"spares": size}}
    run = _StressRun(replace(spec, **sized.get(scenario, {})), scenario)
    run.usage.stall = run.perform(
        lambda: run.backlog(size, is_counted=is_counted) if scenario in BACKLOGS else run.repeated(size)
    )
    run.usage.digests.append(run.cluster.world.hash)
    return run.usage
