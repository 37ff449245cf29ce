"""Hunts vary every setting of a protocol, and name those that they did not."""

from __future__ import annotations

from collections import Counter
from dataclasses import dataclass, field
from functools import cache

import pytest
from msgspec.structs import replace

from harness.gating.simulated.failures.settings_read_by_change import read_settings
from harness.gating.versions.edits import edits
from harness.hunting.recipes.recipe import Draft, generate
from harness.hunting.recipes.simulated.recipe_chances import RECIPES
from harness.hunting.recipes.simulated.short_runs import short_run, usual_short_run
from harness.hunting.search_space.space import search_space, tried
from harness.hunting.search_space.varied_settings import default_settings, varied_settings
from harness.hunting.simulating.execute_short_runs import batch
from harness.planning.random_streams import Stream, Streams
from harness.planning.spec import RunSpec
from nodes.description import builder
from nodes.gossip.core import Gossip
from nodes.raft.system import SYSTEM as RAFT
from nodes.unusual_settings import unusual


@cache
def space_of(system):
    return search_space(RunSpec(system=system))


@pytest.mark.nightly_except("raft", "bft")
@pytest.mark.parametrize("system", ["raft", "gossip", "bft", "hybrid", "fleet-bft"])
def test_short_runs_vary_every_setting(system):
    space, runs = space_of(system), Counter()
    for seed in range(100):
        spec = short_run(space, seed)
        space.system.as_protocol.check(None, spec.options["config"], spec.member_names())
        runs.update(varied_settings(space, spec))
    assert len(runs) > 10
    assert [name for name in default_settings(space.system.as_protocol) if not runs[name]] == []


def test_some_short_runs_have_two_byzantine_nodes():
    specs = [short_run(space_of("bft"), seed) for seed in range(300)]
    liars = {(spec.nodes, len(f.target)) for spec in specs for f in spec.faults if f.family == "byzantine"}
    assert {(4, 1), (7, 2)} <= liars


def test_a_further_unusual_setting_changes_no_other_choice():
    for seed in range(40):
        draws = Stream(seed)
        assert unusual(draws, b=(1, 2)).items() <= unusual(draws, a=(1, 2), b=(1, 2)).items()
        assert draws.bits() == Stream(seed).bits()


def test_a_hunt_names_the_settings_that_kept_their_defaults():
    space = space_of("gossip")
    space = replace(space, base=replace(space.base, options={"config": {"lifeguard": True}}))
    totals = batch(space, range(1)).totals
    [line] = [line for line in tried(space, [], totals).unreached if line.startswith("settings")]
    assert totals.unvaried
    assert all(name in line for name in totals.unvaried)
    assert not {"lifeguard", "suspicion_mult"} & {*totals.unvaried}


@dataclass
class Config:
    size: int = 1
    names: tuple[str, ...] = field(default_factory=tuple)


@pytest.mark.parametrize(("config", "defaults"), [(Config, {"size": 1, "names": []}), (dict, {})])
def test_the_settings_come_from_the_type_of_the_config(config, defaults):
    assert default_settings(replace(RAFT, build=builder("own", Gossip, config, {}))) == defaults
    assert default_settings(replace(RAFT, build=lambda *_: None)) == {}


def test_a_change_reads_the_settings_in_its_lines_and_in_the_conditions_around_them(tmp_path):
    before = b"def f(self, c):\n  if c.before:\n    g()\n  if c.around:\n    g(c.beside)\n    g(0)\n"
    file = tmp_path / "core.py"
    file.write_bytes(before.replace(b"g(0)", b"g(self._copied, c['key'], 'text')"))
    changed = edits(str(file), before, file.read_bytes())
    settings = ("before", "around", "beside", "copied", "key", "text")
    assert read_settings(changed, settings) == ("around", "copied", "key")


def test_a_setting_that_a_change_reads_is_varied_more_often():
    def runs(space):
        drafts = (Draft(space, Streams(seed), usual_short_run) for seed in range(100))
        return sum(varied_settings(space, generate(RECIPES, draft).spec)["aligned"] for draft in drafts)

    space = space_of("gossip")
    assert runs(replace(space, focused_settings=("aligned",))) > 2 * runs(space)


def test_short_runs_catch_a_restart_that_ignores_new_writer(monkeypatch):
    def old_origin(core, new=Gossip._new_origin):
        return core.replica.origin if core.restarted else new(core)

    space = replace(space_of("gossip"), focused_settings=("new_writer",))
    with monkeypatch.context() as patch:
        patch.setattr(Gossip, "_new_origin", old_origin)
        seed = next(seed for seed in range(100) if batch(space, range(seed, seed + 1)).failed)
    assert not batch(space, range(seed, seed + 1)).failed
