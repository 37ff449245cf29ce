"""Short runs of Raft with two independent checks: the checkers of the trace, and invariants of the cores' state."""

from __future__ import annotations

from itertools import combinations

import pytest
from msgspec.structs import replace

from harness.hunting.recipes.simulated.short_runs import short_run
from harness.hunting.search_space.space import search_space
from harness.hunting.simulating.execute_short_runs import batch
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording
from nodes.raft.core import LEADER
from nodes.systems import SYSTEMS
from tests.sample_size import seeds, sized

TRACE_CHECKERS = {"raft-invariants", "agreement", "state-divergence"}
SEEDS_MAX = 5000
FIRST = {"vote-not-persisted": 41}


def held(log, last):
    """Return the indexes up to ``last`` whose entries are still in the log."""
    return range(log.start + 1, min(last, log.last_index) + 1)


def logs_match(cores):
    for (a, one), (b, other) in combinations(cores.items(), 2):
        matched = False
        for index in reversed(held(one.log, other.log.last_index)):
            if index > other.log.start:
                matched = matched or one.log.term_at(index) == other.log.term_at(index)
                assert not matched or one.log[index] == other.log[index], f"{a} and {b} differ at {index}"


def followers_hold_what_they_acknowledged(cores):
    for leader in cores.values():
        if leader.role == LEADER:
            for name, follower in leader.followers.items():
                if name in cores and cores[name].term == leader.term:
                    assert cores[name].log.last_index >= follower.match, f"{name} lost entry {follower.match}"


class Past:
    """Invariants that compare the cores with all earlier states of the run, which crashes would erase."""

    def __init__(self):
        self.forget()

    def forget(self):
        self.leaders, self.committed, self.states = {}, {}, {}

    def one_leader_per_term(self, cores):
        for name, core in cores.items():
            if core.role == LEADER:
                assert self.leaders.setdefault(core.term, name) == name, f"two leaders in term {core.term}"

    def committed_prefixes_agree(self, cores):
        for name, core in cores.items():
            assert core.commit <= core.log.last_index, f"{name} lost a committed entry"
            for index in held(core.log, core.commit):
                entry, _ = self.committed.setdefault(index, (core.log[index], core.term))
                assert entry == core.log[index], f"{name} committed another entry at {index}"

    def leaders_are_complete(self, cores):
        for name, core in cores.items():
            if core.role == LEADER:
                for index, (entry, term) in self.committed.items():
                    if term < core.term and index > core.log.start:
                        assert core.log.has(index, entry.term), f"{name} leads without entry {index}"

    def equal_states_at_equal_indexes(self, cores):
        for name, core in cores.items():
            if not core.lacks_state:
                state = core.machine.digest
                assert self.states.setdefault(core.commit, state) == state, f"{name} differs at {core.commit}"


@pytest.fixture
def past(monkeypatch):
    """Register the system ``watched``: Raft with the invariants. Call ``forget`` before each run."""
    past = Past()
    invariants = (
        logs_match,
        followers_hold_what_they_acknowledged,
        past.one_leader_per_term,
        past.committed_prefixes_agree,
        past.leaders_are_complete,
        past.equal_states_at_equal_indexes,
    )
    monkeypatch.setitem(SYSTEMS, "watched", replace(SYSTEMS["raft"], name="watched", invariants=invariants))
    return past


def test_raft_keeps_its_invariants_while_leaders_and_members_change(past):
    space = search_space(RunSpec(system="watched"))
    runs, valid, elections, commits, changes = sized(30, 3000), 0, 0, 0, 0
    for seed in range(runs):
        past.forget()
        made = batch(space, range(seed, seed + 1))
        assert not made.failed
        valid += made.totals.valid
        elections += len(past.leaders)
        commits += len(past.committed)
        changes += any(shape.startswith("membership:") for shape in made.totals.shapes)
    assert valid > runs // 2
    assert elections > runs
    assert commits > 3 * runs
    assert changes


@pytest.mark.parametrize(
    ("bug", "faults"),
    [
        ("vote-not-persisted", {}),
        ("always-truncates", {"step": ["step:duplicate"]}),
        ("acknowledges-before-sync", {"step": ["step:crash-on-send"]}),
    ],
)
def test_the_invariants_and_the_trace_checkers_each_catch_a_removed_guard(past, bug, faults):
    """``faults`` narrows the search where the damage to the cores' state is rare."""
    space = search_space(RunSpec(system="watched", bug=bug))
    space = replace(space, faults=faults or space.faults)
    alarmed = set()
    for seed in seeds(SEEDS_MAX, FIRST.get(bug, 0)):
        past.forget()
        recording = Recording(make_plan(short_run(space, seed)), None)
        recording.make(None)
        alarmed |= {result.checker for result in recording.results() if result.anomalies}
        if "invariants" in alarmed and alarmed & TRACE_CHECKERS:
            return
    pytest.fail(f"only {sorted(alarmed)} caught it")
