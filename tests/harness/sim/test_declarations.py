"""Each kind of declaration rejects a core that breaks it, and accepts its near neighbour."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from benchmarks.declarations import DECLARATIONS
from harness.errors import UsageError
from harness.hunting.preparing.preparation import prepare
from harness.hunting.simulating.execute_short_runs import batch
from harness.planning.plan import make_plan
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.sim.cluster import SimCluster
from harness.sim.rounds.manual_cluster import FIRST, UNSYNCED
from harness.sim.rounds.search import Search
from nodes.declarations import agreed, bounded, durable, never_decreases
from nodes.description import System, WatchesHosts
from nodes.kernel import Message, Persist, Record, Send, SetTimer, Start, Timer
from splitbrain_loader.names import ROOT
from splitbrain_loader.references import reference_of
from tests.harness.sim.puppet import Stage
from tests.sample_size import sized
from tests.text import mentions

TICK = SetTimer("tick", 20_000_000, 20_000_000)


class Vote(Message, frozen=True, tag="vote"):
    pass


class Hello(Message, frozen=True, tag="hello"):
    pass


class Voted(Record, frozen=True, tag="voted"):
    term: int


class Voter:
    """Enters a new term at each tick."""

    def __init__(self, name, sync=True, waits=True, recovered_extra=0):
        self.id, self.sync, self.waits, self.recovered_extra = name, sync, waits, recovered_extra
        self.term = self.token = 0
        self.terms = []

    def handle(self, event, _now):
        if type(event) is Start:
            self.term = event.recovered[-1].term + self.recovered_extra if event.recovered else 0
            return [TICK]
        if type(event) is not Timer:
            return []
        self.term += 1
        self.token += 1
        self.terms.append(self.term)
        write = Persist(self.token, (Voted(self.term),), sync=self.sync)
        return [TICK, write, Send("n0", Hello()), Send("n0", Vote(), self.token if self.waits else None)]


def system(*invariants, **flaws):
    return System(
        "voter",
        lambda name, *_: Voter(name, **flaws),
        Vote | Hello,
        Voted,
        frozenset({"read", "write", "cas"}),
        invariants=invariants,
    )


class Voters(Stage):
    def __init__(self, described):
        self.seen = []
        self.cluster = SimCluster(RunSpec(nodes=2, seed=1), described, Streams(1), None, [self._observe])
        self.cluster.drive(self._restart_once())

    async def _restart_once(self):
        for node in self.cluster._nodes.values():
            node.start()
        await self.sleep(110)
        self.cluster._nodes["n1"].kill()
        self.cluster._nodes["n1"].start()
        await self.sleep(40)


def violations(described):
    return [data["why"] for *_, data in Voters(described).of("invariant")]


@pytest.mark.parametrize(
    ("declare", "right", "wrong", "words"),
    [
        (
            never_decreases,
            lambda c: c.token,
            lambda c: c.token % 3,
            ["from 2", "0.040000 s", "to 0", "0.060000 s"],
        ),
        (never_decreases, lambda c: set(c.terms), lambda c: set(c.terms[-2:]), ["{1, 2}", "{2, 3}"]),
        (never_decreases, lambda c: {c.term: -c.term}, lambda c: {"k": -c.term}, ["x['k']", "-1"]),
        (agreed, lambda c: {c.term: 1}, lambda c: {c.term: c.id}, ["x[0]", "n0 started", "n1 started"]),
        (agreed, lambda c: [*range(c.term)], lambda c: c.terms, ["x[0] was 1", "but 6"]),
        (agreed, lambda c: {0: c.term > 2 or None}, lambda c: {c.id: c.terms}, ["[]", "[1]"]),
        (agreed, lambda _: None, lambda c: c.term, ["TypeError", "mapping"]),
        (agreed, lambda _: {0: "plain"}, lambda c: {0: c}, ["TypeError", "Voter"]),
        (never_decreases, lambda c: c.term, lambda c: c.epoch, ["AttributeError", "epoch"]),
    ],
)
def test_a_failure_names_the_value_and_its_steps(declare, right, wrong, words):
    assert violations(system(declare("x", right))) == []
    [why] = violations(system(declare("x", wrong)))
    assert mentions(why, *words)


def test_a_table_may_reach_its_bound_but_not_exceed_it():
    assert violations(system(bounded("terms", lambda c: c.terms, lambda c: c.token))) == []
    [why] = violations(system(bounded("terms", lambda c: c.terms, 3)))
    assert mentions(why, "was 4", "0.080000 s", "was 3", "0.060000 s")


@pytest.mark.parametrize(
    ("told_by", "flaws", "words"),
    [
        (Vote, {}, []),
        (Vote, {"recovered_extra": 1}, []),
        (Vote, {"recovered_extra": -1}, ["1 to 0", "was synced"]),
        (Vote, {"waits": False}, ["1 to 0", "sent Vote", "not wait"]),
        (Vote, {"sync": False}, ["1 to 0", "not wait"]),
        (Vote | Hello, {}, ["sent Hello"]),
        ((), {}, ["sent Hello"]),
    ],
)
def test_what_a_node_has_told_must_survive_a_power_loss(told_by, flaws, words):
    found = violations(system(durable("term", lambda c: c.term, told_by=told_by), **flaws))
    assert len(found) == bool(words)
    assert all(mentions(why, *words) for why in found)


def test_trial_restarts_leave_the_run_as_it_is():
    assert Voters(system(durable("term", lambda c: c.term, told_by=Vote))).seen == Voters(system()).seen


def test_a_step_invariant_sees_timers_and_records_and_may_restart_a_copy():
    views = []

    class Looks(WatchesHosts):
        def __call__(self, node, core, event, _effects, _now):
            if (node, core.term, type(event)) == ("n0", 2, Timer):
                host = self.hosts[node]
                views.append(
                    (host.timers, host.durable, host.restarted().term, host.restarted(host.written).term)
                )

    assert violations(replace(system(), step_invariants=(Looks,))) == []
    assert views == [({"tick"}, (Voted(1),), 1, 2)]


@pytest.mark.parametrize(
    ("declare", "word"),
    [
        (lambda: agreed(len, "x"), "name"),
        (lambda: agreed("x", 3), "function"),
        (lambda: bounded("x", len, "3"), "limit"),
        (lambda: durable("x", len, told_by=Voted), "told_by"),
        (lambda: durable("x", len, told_by="Vot"), "unknown message"),
        (lambda: agreed("x", len, of="shard"), "unknown group"),
    ],
)
def test_a_declaration_that_cannot_be_checked_is_rejected(declare, word):
    with pytest.raises((ValueError, UsageError), match=word):
        make_plan(RunSpec(system=reference_of(system(declare()), "voter")))


def short_runs(name, runs, bug=None):
    file = ROOT / "benchmarks/protocols" / f"{name.replace('-', '_')}.py"
    invariants = [reference_of(declaration, declaration.name) for declaration in DECLARATIONS[name]]
    space = prepare(RunSpec(system=str(file), bug=bug, invariants=invariants)).space
    return batch(space, range(runs), first=True).totals


@pytest.mark.parametrize("name", DECLARATIONS)
def test_the_benchmark_protocols_satisfy_their_declarations(name):
    assert short_runs(name, sized(4, 1000)).failures == {}


def test_the_search_injects_faults_at_near_misses(monkeypatch):
    moments = set()
    spring = Search._spring

    def noting(search, trap, moment, nth):
        moments.add(moment[0][0])
        return spring(search, trap, moment, nth)

    monkeypatch.setattr(Search, "_spring", noting)
    short_runs("zab", 25)
    assert {FIRST, UNSYNCED} <= moments
