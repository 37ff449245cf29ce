"""Unusual data, rare requests and bursts."""

import pytest
from msgspec.structs import replace

from checkers.requests import parse
from harness.diagnosis.severity import signatures
from harness.hunting.recipes.recipe import Draft, generate
from harness.hunting.recipes.simulated.recipe_chances import RECIPES
from harness.hunting.recipes.simulated.short_runs import usual_short_run
from harness.hunting.search_space.space import search_space
from harness.planning.plan import make_plan
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec
from harness.planning.unusual_data import READS, unusual_client
from harness.running.run import Recording
from harness.sim.malformed import CLIENT
from nemeses.fault import Fault
from nodes import kernel
from nodes.bft.ledger import Ledger
from nodes.kv import KeyValue
from nodes.raft.system import SYSTEM as RAFT
from nodes.systems import SYSTEMS
from tests.sample_size import sized

BRIEF = RunSpec(nodes=1, seed=1, rate=40, time_limit=1, quiet=0.0, concurrency=2, nemesis=[])
LOADED = [recipe for recipe in RECIPES if recipe.name == "overload"]


def recorded(spec, on_step=None):
    planned = make_plan(spec)
    planned.on_step = on_step
    recording = Recording(planned, None)
    recording.make(None)
    return recording


def failures(spec):
    return " ".join(map(str, signatures(recorded(spec).results())))


@pytest.mark.nightly_except("register", "or-sets")
@pytest.mark.parametrize("workload", READS)
def test_the_history_has_the_workloads_own_data(workload):
    def seen(seed):
        system = "gossip" if workload in ("or-sets", "mv-register") else "raft"
        spec = replace(BRIEF, system=system, workload=workload, options={"unusual_data": seed})
        return repr([(op.type, op.f, op.key, op.value) for op in recorded(spec).history])

    assert len({seen(seed) for seed in range(sized(3, 60))}) == 1


@pytest.mark.nightly_except("register")
@pytest.mark.parametrize("workload", ["register", "g-set", "list-append", "kafka"])
def test_the_history_shows_a_damaged_value(monkeypatch, workload):
    def rounded(data):
        if isinstance(data, dict):
            return {name: rounded(value) for name, value in data.items()}
        if isinstance(data, list):
            return [*map(rounded, data)]
        return int(data) if isinstance(data, float) and data < 1e9 else data

    read = KeyValue.read
    monkeypatch.setattr(KeyValue, "read", lambda self, body: rounded(read(self, body)))
    monkeypatch.setitem(SYSTEMS, "raft", replace(RAFT, step_invariants=()))
    spec = replace(BRIEF, workload=workload, rate=150)
    assert not failures(spec)
    assert failures(replace(spec, options={"unusual_data": 1}))


def test_an_unusual_request_id_leads_to_its_operation():
    for seed in range(50):
        name = unusual_client(seed, 4)
        assert parse(f"{name}:{name.offset + 1}") == (4, 1)


def test_an_invariant_counts_during_malformed_requests(monkeypatch):
    def never_asked(_node, _core, event, *_):
        return getattr(event, "client", "") != CLIENT

    monkeypatch.setitem(SYSTEMS, "raft", replace(RAFT, step_invariants=(lambda: never_asked,)))
    assert not failures(BRIEF)
    assert "invariant-violated" in failures(replace(BRIEF, options={"malformed": 1}))


def test_a_ledger_may_not_invent_an_error(monkeypatch):
    def execute(self, command):
        reply = kernel.error(20, "no") if command.body["type"] == "cas" else self.machine.apply(command.body)
        self.sessions.note(command.client, command.msg_id, reply)
        return reply

    spec = replace(BRIEF, system="bft", options={"workload": {"keys": 1}})
    assert not failures(spec)
    monkeypatch.setattr(Ledger, "_execute", execute)
    assert "invariant-violated" in failures(spec)


def test_a_request_with_a_false_signature_deserves_its_error():
    assert not failures(replace(BRIEF, system="bft", rate=10, options={"malformed": 40}))


def test_a_burst_at_one_node_reaches_the_state_of_all():
    parameters = {"clients": 70, "keys": 70}
    burst = Fault(
        start_ms=0, stop_ms=9, family="request", shape="burst", target=("n0",), parameters=parameters
    )
    members = {}
    spec = replace(BRIEF, system="bft", nodes=4, rate=2, faults=[burst], options={"workload": {"keys": 1}})
    recorded(spec, lambda _, node, member, *__: members.update({node: member}))
    assert members["n3"].core.ledger.machine.read({"type": "read", "key": "burst-69"})["value"] == 69


@pytest.mark.nightly
@pytest.mark.parametrize("system", ["raft", "gossip", "bft"])
@pytest.mark.parametrize("recipe", LOADED, ids=lambda recipe: recipe.name)
def test_the_protocols_serve_under_load(system, recipe):
    space = search_space(RunSpec(system=system))
    for seed in range(sized(1, 40)):
        run = generate([recipe._replace(share_ppm=None)], Draft(space, Streams(seed), usual_short_run))
        assert not failures(run.spec), seed


def test_a_protocol_that_extends_raft_gets_no_input_that_it_has_not_declared():
    space = search_space(RunSpec(system="fleet"))
    drafts = [Draft(space, Streams(seed), usual_short_run) for seed in range(20)]
    assert not any("unusual_data" in draft.usual.options for draft in drafts)
    assert not any(recipe.is_possible(drafts[0]) for recipe in LOADED)
