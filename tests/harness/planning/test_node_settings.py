"""Settings that differ between nodes."""

from __future__ import annotations

import pytest

from harness.errors import UsageError
from harness.hunting.recipes.simulated.short_runs import short_run
from harness.hunting.search_space.space import search_space
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording
from harness.shrinking.delta_debugging import _without_nodes
from harness.sim.shadow import Shadow
from nodes.raft.system import SYSTEM as RAFT

OPTIONS = {"config": {"append_entries_max": 5}, "node_config": {"n1": {"append_entries_max": 1}}}


def test_a_node_and_its_shadow_run_with_its_own_settings():
    plan = make_plan(RunSpec(system="raft", nodes=3, seed=1, time_limit=1, quiet=0, options=OPTIONS))
    shadow, seen = Shadow(plan.spec, RAFT), set()

    def step(time, node, core, *rest):
        shadow.step(time, node, core, *rest)
        seen.update((node, one.config.append_entries_max) for one in (core, shadow._cores[node]))

    plan.on_step = step
    Recording(plan, None).make(None)
    assert seen == {("n0", 5), ("n1", 1), ("n2", 5)}


@pytest.mark.parametrize(
    ("given", "word"), [({"n9": {}}, "n9"), ({"n0": {"typo": 1}}, "typo"), ({"n0": 1}, "mapping")]
)
def test_wrong_settings_are_rejected(given, word):
    with pytest.raises(UsageError, match=word):
        make_plan(RunSpec(system="raft", nodes=3, options={"node_config": given}))


def test_hunts_let_only_declared_settings_differ_unless_the_user_has_fixed_them():
    space = search_space(RunSpec(system="raft", options={"config": {"append_entries_max": 5}}))
    chosen = [short_run(space, seed).options.get("node_config", {}) for seed in range(100)]
    names = {name for nodes in chosen for own in nodes.values() for name in own}
    assert names == RAFT.per_node - {"append_entries_max"}


def test_a_node_keeps_its_settings_when_shrinking_renumbers_it():
    smaller = _without_nodes(RunSpec(system="raft", nodes=3, options=OPTIONS), ["n0"])
    assert smaller.options["node_config"] == {"n0": {"append_entries_max": 1}}
