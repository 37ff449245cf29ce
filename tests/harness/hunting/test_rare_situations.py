"""Situations that a hunt must generate, and that must then really occur."""

import pytest
from msgspec.structs import replace

from harness.hunting.recipes.simulated.short_runs import short_run
from harness.hunting.search_space.space import search_space, tried
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording
from tests.text import mentions

HYBRID = search_space(RunSpec(system="hybrid"))


def executed(spec):
    """Return the run's trace events as (node, kind, data), after checking that it is not invalid."""
    events, recording = [], Recording(make_plan(spec), None)
    recording.make(None, lambda _index, _time, *event: events.append(event))
    assert [result for result in recording.results() if result.verdict == "invalid"] == []
    return events


def generated(generate, space, wanted):
    return (spec for seed in range(1, 500) if wanted(spec := generate(space, seed)))


@pytest.mark.nightly_except("leave")
@pytest.mark.parametrize("shape", ["leave", "expelled"])
def test_nodes_of_the_hybrid_leave(shape):
    def wanted(spec):
        return {f.shape for f in spec.faults} & {"leave", "expelled"} == {shape}

    assert any(
        kind == "member" and data["state"] == "left"
        for spec in generated(short_run, HYBRID, wanted)
        for _, kind, data in executed(spec)
    )


@pytest.mark.nightly
def test_voters_of_the_hybrid_die_in_turn_and_are_replaced():
    def replaced_for_good(spec):
        events = executed(spec)
        last = {node: kind for node, kind, _ in events if kind in ("started", "killed")}
        return {
            data["voter"]
            for _, kind, data in events
            if kind == "replacing" and last[data["voter"]] == "killed"
        }

    runs = generated(short_run, HYBRID, lambda spec: sum(fault.permanent for fault in spec.faults) > 2)
    assert any(len(replaced_for_good(spec)) >= 2 for spec in runs)


def test_a_system_that_replaces_nobody_loses_no_more_nodes_than_may_fail():
    space = search_space(RunSpec(nodes=3))
    assert not any(
        generated(
            short_run, replace(space, stated={"nodes"}), lambda s: sum(f.permanent for f in s.faults) > 1
        )
    )


def test_a_deposed_leader_installs_a_snapshot_that_is_shorter_than_its_log_and_restarts():
    def occurs(spec):
        last, shortened = {}, set()
        for node, kind, data in executed(spec):
            if kind == "append":
                last[node] = data["index"] + len(data["entries"]) - 1
            elif kind == "snapshot" and data["last_index"] < last.get(node, 0):
                shortened.add(node)
            elif kind == "started" and node in shortened:
                return True
        return False

    runs = generated(
        short_run, search_space(RunSpec()), lambda spec: "cut-off" in {f.shape for f in spec.faults}
    )
    assert any(map(occurs, runs))


def test_the_summary_names_the_faults_that_are_never_generated():
    lines = tried(search_space(RunSpec(system="bft")), []).unreached
    assert any(mentions(line, "kill:leave", "partition:expelled", "tolerate") for line in lines)
    assert any(mentions(line, "membership", "never") for line in lines)
    gossip = tried(search_space(RunSpec(system="gossip")), []).unreached
    assert any(mentions(line, "partition:isolated-leader", "no leader") for line in gossip)
    named = tried(search_space(RunSpec(), nemesis=["clock:far"]), []).unreached
    assert not any(mentions(line, "clock:far", "never") for line in named)
