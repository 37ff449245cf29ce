"""Named groups of nodes, and faults that are aimed at them."""

import json
from pathlib import Path

import pytest
from msgspec.structs import replace

import splitbrain
from harness.errors import UsageError
from harness.hunting.recipes.long_runs import drawn
from harness.hunting.recipes.simulated.short_runs import short_run
from harness.hunting.search_space.space import search_space
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.storage import run_reader
from nemeses.fault import Fault
from nemeses.targets import LEADERS
from splitbrain import Group
from tests.harness.planning import shards

FILE, SHARDS = shards.__file__, set(shards.SHARDS.nodes)


def faults(*nemesis, system=FILE, seeds=8, **fields):
    specs = (RunSpec(system=system, nemesis=list(nemesis), seed=seed, **fields) for seed in range(seeds))
    return [fault for spec in specs for fault in make_plan(spec).schedule.faults]


def changed(directory, old, new):
    path = directory / "changed.py"
    path.write_text(Path(FILE).read_text().replace(old, new))
    return str(path)


def test_a_run_uses_the_names_and_asks_only_the_groups_that_serve(tmp_path):
    found = splitbrain.run(FILE, nemesis=["kill:shard"], time_limit=2, rate=40, store=tmp_path)
    found.assert_valid()
    run = run_reader.read(found.directory)
    assert run.nodes() == ["coordinator", "shard0", "shard1", "shard2"]
    assert {op.node for op in run.history if op.type == "invoke"} == {"coordinator"}
    assert "shard2" in found.report.read_text()


@pytest.mark.parametrize("family", ["kill", "pause", "power-loss", "partition", "link", "clock", "disk"])
def test_the_seed_varies_the_time_and_the_nodes_within_a_group(family):
    found = faults(f"{family}:shard")
    assert {node for fault in found for node in fault.target} == SHARDS
    assert {len(fault.target) for fault in found} == {1, 3}
    assert len({fault.start_ms for fault in found}) > 8


def test_a_variant_or_a_single_node_can_be_named():
    assert {(f.shape, len(f.target)) for f in faults("kill:all:shard")} == {("all", 3)}
    assert {f.target for f in faults("kill:shard1")} == {("shard1",)}
    assert {f.target for f in faults("kill:n1", system="raft")} == {("n1",)}


@pytest.mark.parametrize("pair", ["shard/coordinator", "shard/shard", "shard/shard0", "shard0/shard"])
def test_a_fault_between_two_names_spares_all_other_links(pair):
    one, other = (make_plan(RunSpec(system=FILE)).places[name] for name in pair.split("/"))
    found = faults(f"partition:{pair}")
    for fault in found:
        others = set(fault.parameters["others"].split())
        assert fault.target
        assert others
        assert set(fault.target) <= set(one) - others
        assert others <= set(other)
    assert {fault.parameters["direction"] for fault in found} == {"both", "in", "out"}


def test_each_named_target_gets_a_fault():
    for seed in range(5):
        planned = make_plan(
            RunSpec(system=FILE, nemesis=["kill:shard0", "kill:coordinator"], seed=seed, time_limit=3)
        )
        assert {fault.target for fault in planned.schedule.faults} == {("shard0",), ("coordinator",)}


def test_a_variant_keeps_its_meaning_beside_a_group_of_its_name(tmp_path):
    path = tmp_path / "named.py"
    path.write_text(
        shards.__loader__.get_source(shards.__name__).replace('Group("coordinator")', 'Group("all")')
    )
    assert {fault.target for fault in faults("kill:all", system=str(path))} == {"all"}
    assert {fault.target for fault in faults("kill:one:all", system=str(path))} == {("all",)}


def test_a_handwritten_fault_may_name_groups():
    between = {"others": "shard", "direction": "both"}
    written = Fault(
        start_ms=1,
        stop_ms=9,
        family="partition",
        shape="between",
        target=("coordinator",),
        parameters=between,
    )
    [fault] = make_plan(RunSpec(system=FILE, faults=[written])).schedule.faults
    assert set(fault.parameters["others"].split()) == SHARDS


@pytest.mark.parametrize("system", [FILE, "gossip"])
def test_no_fault_aims_at_a_leader_that_does_not_exist(system):
    found = faults("kill", "partition", "pause", "link", system=system, workload="register")
    assert not [fault for fault in found if fault.target in LEADERS or "leader" in fault.shape]
    assert any(fault.target == "leader" for fault in faults("kill", system="raft"))


def test_permanent_faults_stay_within_what_each_group_tolerates(tmp_path):
    path = tmp_path / "tolerant.py"
    path.write_text(
        shards.__loader__.get_source(shards.__name__).replace("serves=False", "serves=False, may_fail=1")
    )
    permanent = faults(system=str(path), heal="quorum")
    assert len(permanent) == 8
    assert all(set(fault.target) < SHARDS for fault in permanent)


@pytest.mark.nightly_except("changes0-fields0-shard", "changes7-fields7-may_fail")
@pytest.mark.parametrize(
    ("changes", "fields", "word"),
    [
        ({}, {"nemesis": ["kill:shart"]}, "shard"),
        ({}, {"nemesis": ["kill:minorty"]}, "kill:minority"),
        ({}, {"nemesis": ["kill:shard/coordinator"]}, "partition:A/B"),
        ({}, {"nemesis": ["partition:shard0/shard0"]}, "itself"),
        ({}, {"nemesis": ["kill:random:shard"]}, "aimed"),
        ({}, {"nemesis": ["kill:leader"]}, "leader"),
        ({}, {"nodes": 5}, "3 shard"),
        ({}, {"heal": "quorum"}, "may_fail"),
        ({"groups": ["shard"]}, {}, "splitbrain.Group"),
        ({"groups": [shards.SHARDS]}, {}, "serves"),
        ({"groups": [Group("shard1"), shards.SHARDS]}, {}, "twice"),
        ({"groups": [Group("c", 2)]}, {}, "reserved"),
        ({"groups": [Group("api", ports=[80])]}, {}, "ports"),
        ({"groups": ()}, {}, "needs"),
        ({"may_fail": lambda _n: 1}, {}, "may_fail"),
    ],
)
def test_a_mistake_is_named(tmp_path, changes, fields, word):
    with pytest.raises(UsageError, match=word):
        splitbrain.run(replace(shards.SYSTEM, **changes), store=tmp_path, **fields)


@pytest.mark.parametrize(
    "fields",
    [{"name": "a/b"}, {"size": 0}, {"may_fail": 2}, {"ports": ["80"]}, {"ports": ()}, {"command": "run"}],
)
def test_an_invalid_group_is_rejected(fields):
    with pytest.raises(ValueError, match=next(iter(fields)).rstrip("s")):
        Group(**{"name": "api", **fields})


@pytest.mark.nightly
@pytest.mark.usefixtures("no_first_pass")
def test_a_hunt_of_a_grouped_system_gives_a_verdict(tmp_path):
    found = splitbrain.hunt(
        replace(shards.SYSTEM, tolerates=frozenset()), runs=12, shrink=False, store=tmp_path
    )
    assert found.verdict != "unknown"
    assert all(result.checker == "linearizability" for result in found.results if result.verdict == "invalid")


def test_the_runs_of_a_hunt_keep_the_groups():
    space = search_space(RunSpec(system=FILE))
    for seed in range(20):
        for spec in (drawn(space, seed), short_run(space, seed)):
            planned = make_plan(spec)  # rejects a fault on any other node
            assert planned.spec.node_names() == ("coordinator", *shards.SHARDS.nodes)
            assert planned.served == ("coordinator",)


APPLICATION = """
import socket, sys
from splitbrain import Group

SERVER = "import socket, sys; s = socket.create_server((sys.argv[1], int(sys.argv[2])))"
SERVER += "\\nwhile True: s.accept()[0].close()"

def server(port):
    return lambda place: [sys.executable, "-c", SERVER, place.address, port]

def worker(place):
    (place.folder / "seen").write_text(f"{place.group} {place.groups['db']}")
    return ["sleep", "600"]

__splitbrain__ = {"groups": [
    Group("api", command=server(8000), ports=[8000]),
    Group("worker", 2, serves=False, may_fail=1, command=worker, ports=[]),
    Group("db", serves=False, command=server(5432), ports=[5432], ready=lambda host, port: port == 5432),
]}
requests = {"echo"}

class Client:
    def open(self, host, port):
        assert port == 8000 and sorted(self.members) == ["api", "db"]
    def invoke(self, op):
        with socket.create_connection(self.members["db"], timeout=5) as db:
            db.recv(1)
        return {"echo": op["echo"]}
    def close(self):
        pass
"""


@pytest.mark.nightly
def test_each_group_of_a_client_file_has_its_own_command_and_ports(tmp_path):
    (tmp_path / "app.py").write_text(APPLICATION)
    found = splitbrain.run(
        tmp_path / "app.py",
        workload="echo",
        nemesis=["kill:worker"],
        time_limit=1.5,
        quiet=0.2,
        rate=20,
        store=tmp_path / "store",
    )
    found.assert_valid()
    assert (found.directory / "nodes/worker1/data/seen").read_text() == "worker ['db']"
    events = map(json.loads, (found.directory / "trace.jsonl").read_text().splitlines())
    assert {event["node"] for event in events if event["kind"] == "ready"} == {"db"}


@pytest.mark.nightly
def test_a_pause_of_the_database_takes_effect_through_failed_requests(tmp_path):
    (tmp_path / "app.py").write_text(APPLICATION)
    pause = {"start_ms": 600, "stop_ms": 1500, "family": "pause", "shape": "explicit", "target": ["db"]}
    timing = {"time_limit": 2, "quiet": 0.2, "rate": 20, "op_timeout": 0.3}
    found = splitbrain.run(
        tmp_path / "app.py", workload="echo", faults=[pause], store=tmp_path / "store", **timing
    )
    assert [result.coverage["bit"] for result in found.results if result.checker == "bite"] == [1]
    assert "failed meanwhile" in found.report.read_text()


def test_malformed_requests_spare_the_groups_that_do_not_serve(tmp_path):
    found = splitbrain.run(FILE, time_limit=0.3, rate=20, options={"malformed": 8}, store=tmp_path)
    events = map(json.loads, (found.directory / "trace.jsonl").read_text().splitlines())
    assert not [event for event in events if "AssertionError" in str(event["data"])]


@pytest.mark.parametrize(
    ("needed", "verdict"), [("owner", "valid"), ('lambda _request: "coordinator"', "invalid")]
)
def test_a_default_run_tests_whether_the_healthy_part_keeps_serving(tmp_path, needed, verdict):
    """If requests need only the coordinator, they must be served while a shard is down."""
    system = changed(tmp_path, "needs=owner", f"needs={needed}")
    found = splitbrain.run(system, nemesis=["kill:shard0"], rate=15, store=tmp_path / "store")
    assert [result.verdict for result in found.results if result.checker == "progress"] == [verdict]


def test_a_partition_of_the_only_group_leaves_two_sides(tmp_path):
    system = changed(tmp_path, '(Group("coordinator"), SHARDS)', '(Group("shard", 3),)')
    assert {len(fault.target) for fault in faults("partition:shard", system=system)} == {1}


def test_permanent_faults_prefer_the_named_nodes(tmp_path):
    system = changed(tmp_path, "serves=False", "serves=False, may_fail=1")
    assert {fault.target for fault in faults("kill:shard1", system=system, heal="quorum")} == {("shard1",)}


def test_a_number_stands_for_a_constant_function():
    system = replace(shards.SYSTEM, may_fail=2, recovery_s=0.5)
    assert (system.may_fail(5), system.recovery_s({})) == (2, 0.5)
