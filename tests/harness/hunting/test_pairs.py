"""Pairs of faults, of which the second waits for a moment in the recovery from the first."""

import pytest
from msgspec.structs import replace

from harness.hunting.recipes.real import fault_pairs
from harness.hunting.recipes.recipe import Draft
from harness.hunting.search_space.space import SearchSpace
from harness.planning.plan import make_plan
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from nemeses.fault import DISK_ERROR, RENAME

FAULTS = {
    "partition": ["partition:isolated-node", "partition:isolated-leader"],
    "kill": ["kill:one", "kill:leader", "kill:all"],
    "power-loss": ["power-loss:one", "power-loss:all"],
    "disk": ["disk:full"],
}
RAFT = SearchSpace(RunSpec(env="process", nodes=3, recovery_s=1.0), ["register"], FAULTS)
ETCD = replace(RAFT, base=replace(RAFT.base, system="etcd"))


def drawn(space, seed, unproven=(), earlier=()):
    draft = Draft(space, Streams(seed), None)
    draft.hunt.pairs.update(earlier)
    draft.hunt.unproven = set(unproven)
    return fault_pairs.paired_run(draft, Streams(seed).stream("test"))


def pairs_of(space, **state):
    earlier = []
    for seed in range(40):
        spec = drawn(space, seed, earlier=earlier, **state)
        earlier += fault_pairs.planned_in(space, spec)
        faults = spec.faults
        yield from zip(faults[::2], faults[1::2], strict=True)


def test_each_second_fault_waits_for_a_moment_that_the_first_provokes():
    seen = {(first.family, str(second.trigger.where), second.family) for first, second in pairs_of(ETCD)}
    assert {
        ("partition", str({"role": "leader"}), "power-loss"),
        ("disk", str(DISK_ERROR), "power-loss"),
        ("disk", str(DISK_ERROR), "partition"),
        ("kill", str(RENAME), "power-loss"),
    } <= seen
    for first, second in pairs_of(ETCD):
        assert first.when_ready
        assert first.start_ms <= second.start_ms <= first.stop_ms


def test_a_member_is_replaced_just_after_an_election_and_the_run_has_a_spare_for_it():
    space = replace(RAFT, faults=FAULTS | {"membership": ["membership:replace"]})
    changes = [second for _, second in pairs_of(space) if second.family == "membership"]
    assert {change.trigger.kind for change in changes} == {"role"}
    assert make_plan(replace(space.base, nemesis=[], faults=changes[:1])).spec.spares


def test_a_protocol_gets_only_the_pairs_around_elections():
    assert {second.trigger.kind for _, second in pairs_of(RAFT)} == {"role"}
    assert all(make_plan(drawn(RAFT, seed)) for seed in range(10))


def test_no_pair_has_a_fault_under_which_the_system_may_not_start():
    families = {fault.family for pair in pairs_of(ETCD, unproven=["disk", "power-loss"]) for fault in pair}
    assert families == {"partition", "kill"}


def test_a_single_node_gets_no_fault_that_needs_a_leader():
    alone = replace(ETCD, base=replace(ETCD.base, nodes=1), stated=frozenset({"nodes"}))
    assert {fault.target for pair in pairs_of(alone) for fault in pair} == {"one", "all"}


@pytest.mark.parametrize("fields", [{"nemesis": ["kill"]}, {"faults": {"kill": ["kill:one"]}}])
def test_there_is_no_run_without_a_free_choice_of_both_faults(fields):
    assert drawn(replace(ETCD, **fields), 1) is None
