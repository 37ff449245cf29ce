"""Step invariants know of a write that completed, even if its node crashed before it was told."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from fleet import notes
from fleet.hybrid.system import SYSTEM as HYBRID
from harness.planning.plan import make_plan
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.running.run import Recording
from harness.sim.cluster import SimCluster
from nemeses.port import Damage
from nemeses.types.disk import LOST
from nodes.gossip.invariants import Steps
from nodes.kernel import Persist, Stored
from nodes.raft.invariants import persistence
from nodes.raft.messages import HardState
from nodes.raft.system import SYSTEM as RAFT
from nodes.systems import SYSTEMS
from tests.harness.sim import puppet
from tests.harness.sim.puppet import FAST, Stage

SYNC_MS = 20


class Watched(Stage):
    """A cluster of any system that keeps each node's core, and the records that it has asked to write."""

    def __init__(self, system, nodes):
        self.seen = []
        self.asked = 0
        self.cores = {}
        self.records = {}
        disk = {"min_us": SYNC_MS * 1000, "max_us": SYNC_MS * 1000, "slow_ppm": 0}
        spec = RunSpec(nodes=nodes, seed=1, options={"latency": FAST, "disk": disk})
        self.cluster = SimCluster(spec, system, Streams(1), None, [self._observe], on_step=self._stepped)

    def _stepped(self, _time, node, core, _event, effects, _now):
        self.cores[node] = core
        written = [record for effect in effects if type(effect) is Persist for record in effect.records]
        self.records.setdefault(node, []).extend(written)

    async def until(self, holds):
        for _ in range(10_000):
            if holds():
                return
            await self.sleep(1)
        raise AssertionError("the awaited state never came")

    async def crash_before_stored(self, node):
        """Let the node's next sync release its messages, and end the node before its core handles ``Stored``."""
        kind = type(self.cores[node])
        handle = kind.handle

        def crashing(core, event, now):
            if core is self.cores[node] and type(event) is Stored:
                raise RuntimeError("crashed")
            return handle(core, event, now)

        with pytest.MonkeyPatch.context() as patch:
            patch.setattr(kind, "handle", crashing)
            await self.until(lambda: not self.cluster.up(node))

    def violations(self):
        return [data["why"] for *_, data in self.of("invariant")]


@pytest.mark.parametrize(
    "system", [replace(notes.SYSTEM, step_invariants=(Steps,)), HYBRID], ids=["notes", "hybrid"]
)
def test_a_peer_may_rely_on_the_checksum_of_a_node_that_crashed_while_it_stopped(system):
    stage = Watched(system, nodes=2)

    def replica(node):
        core = stage.cores[node]
        return (core.gossip.core if system is HYBRID else core).replica

    async def scene(cluster):
        await stage.sleep(3000)
        await stage.ask("n1", "put", key="k", value=1)
        await stage.ask("n1", "put", key="other", value=1)
        await stage.sleep(1000)
        await stage.ask("n0", "put", key="k", value=2)
        await stage.until(lambda: replica("n1").note("k").value == 2)
        assert replica("n0").log.is_tombstone((replica("n1").origin, 1))
        cluster.spawn(cluster.stop("n1"))
        await stage.crash_before_stored("n1")
        await stage.sleep(3000)
        assert not replica("n0").log.is_tombstone((replica("n1").origin, 1))

    assert stage.play(scene).violations() == []


@pytest.mark.parametrize("system", [RAFT, HYBRID], ids=["raft", "hybrid"])
def test_the_invariants_of_raft_end_when_a_term_that_was_sent_is_lost_with_its_disk(system, monkeypatch):
    stage = Watched(system, nodes=3)

    def candidates():
        return [
            node
            for node, records in stage.records.items()
            if any(type(record) is HardState and record.vote == node for record in records)
        ]

    def still_checking(*_):
        raise AssertionError("the invariants went on")

    async def scene(cluster):
        await stage.until(candidates)
        candidate = candidates()[0]
        await stage.crash_before_stored(candidate)
        assert cluster._nodes[candidate].damage(Damage(LOST))  # the cluster damages only running nodes
        monkeypatch.setattr(persistence, "written", still_checking)
        await cluster.start(candidate)
        await stage.sleep(1000)

    assert stage.play(scene).violations() == []


@pytest.mark.parametrize(
    ("broken", "key"),
    [
        ("own", "Rules (Rules._check_votes)"),
        ("inline", 'Rules (assert broken != "inline")'),
        ("named", "QuorumKept"),
    ],
)
def test_the_rules_of_one_step_invariant_are_different_failures(monkeypatch, broken, key):
    class Rules:
        def __call__(self, *_):
            assert broken != "inline"
            self._check_votes()

        def _check_votes(self):
            raise AssertionError("QuorumKept: n0 has none" if broken == "named" else "n0 voted twice")

    monkeypatch.setitem(SYSTEMS, "raft", replace(RAFT, step_invariants=(Rules,)))
    recording = Recording(make_plan(RunSpec(nodes=1, time_limit=1, rate=5)), None)
    [failure] = recording.failures(recording.make_and_check(None))
    assert (failure.key, failure.has_ended_rules) == (f"invariant {key}", True)


def test_an_invariant_that_does_not_watch_syncs_sees_only_the_steps_of_the_core():
    calls = []

    class Own:
        def __call__(self, _node, _core, event, _effects, _now):
            calls.append(type(event).__name__)

        def synced(self, *_):
            calls.append("synced")

    stage = Watched(replace(puppet.SYSTEM, step_invariants=(Own,)), nodes=1)

    async def scene(_cluster):
        await stage.ask("n0", "write", text="a", hasty=True)
        await stage.crash_before_stored("n0")

    stage.play(scene)
    assert calls == ["Start", "Request"]
