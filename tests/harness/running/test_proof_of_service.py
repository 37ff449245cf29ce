"""Every run ends with a probe, in which one client alone reads and writes through every node."""

import pytest
from msgspec import Struct

import splitbrain
from checkers.history import read
from splitbrain import Message, Record, Reply, Request, Roles, Start, System, Trace, builder, error
from tests.text import mentions
from workloads import list_append, registry

SECOND = 10**9
LISTS = {}
"""The nodes share their data, so that they need no replication."""


class Config(Struct):
    defect: str = ""
    has_roles: bool = False


class Unused(Message, frozen=True, tag="unused"):
    pass


class Unwritten(Record, frozen=True, tag="unwritten"):
    pass


class Lists:
    """A store of lists, whose defect begins at 1.5 s."""

    def __init__(self, node, _nodes, config):
        self.node, self.config = node, config
        self.began_ns = self.election_ns = None

    def handle(self, event, now):
        if isinstance(event, Start):
            self.began_ns = now.monotonic_ns
            role = Trace("role", {"role": "leader" if self.node in ("n0", "db") else "follower", "term": 1})
            return [Trace("started", {}), *[role] * self.config.has_roles]
        if not isinstance(event, Request):
            return []
        txn = event.body["txn"]
        rejection = self.rejection(txn, now.monotonic_ns - self.began_ns)
        return [Reply(event.client, event.msg_id, rejection or self.serve(txn))]

    def rejection(self, txn, age_ns):
        written = [key for f, key, _ in txn if f == "append"]
        match self.config.defect if age_ns > 1.5 * SECOND else "":
            case "conflicts" if written:
                return error(30, "locked by a dead transaction")
            case "key" if 3 in written:
                return error(30, "locked by a dead transaction")
            case "n0" | "n2" | "api1" if self.config.defect == self.node:
                return error(11, "storage is closed")
            case "election" if age_ns > 2.5 * SECOND:  # It begins with the final reads.
                self.election_ns = self.election_ns or age_ns
                return error(11, "no leader") if age_ns < self.election_ns + SECOND // 2 else None
        return None

    def serve(self, txn):
        done = []
        for f, key, value in txn:
            if f == "append":
                LISTS.setdefault(key, []).append(value)
            done.append([f, key, value if f == "append" else list(LISTS.get(key, ()))])
        return {"type": "txn_ok", "txn": done}


@pytest.fixture
def run(tmp_path):
    def with_defect(defect, *, roles=Roles(), has_roles=False, groups=(), **fields):  # noqa: B008
        LISTS.clear()
        system = System(
            name="lists",
            build=builder("lists", Lists, Config, {}),
            messages=Unused,
            records=Unwritten,
            requests=frozenset({"txn"}),
            roles=roles,
            groups=groups,
        )
        options = {"config": {"defect": defect, "has_roles": has_roles}}
        fields = {"nodes": 3, "time_limit": 2, "rate": 60, "seed": 1, "nemesis": [], **fields}
        return splitbrain.run(system, workload="txn-list-append", options=options, store=tmp_path, **fields)

    return with_defect


def progress(outcome):
    return next(result for result in outcome.results if result.checker == "progress")


def history(outcome):
    return list(read(outcome.directory / "history.jsonl"))


def test_the_probe_follows_the_final_reads_and_uses_every_node_and_a_key_of_the_run(run):
    outcome = run("")
    ops = history(outcome)
    probes = [op for op in ops if op.f == "probe"]
    assert outcome.verdict == "valid"
    assert probes == ops[-6:]
    assert {(op.node, op.value["kind"]) for op in probes} == {
        (node, kind) for node in ("n0", "n1", "n2") for kind in ("reads", "writes")
    }
    (key,) = {op.value["value"][0][1] for op in probes}
    assert len(LISTS[key]) > 3


@pytest.mark.parametrize(("defect", "found"), [("conflicts", "quorum-unavailable"), ("key", "dead-key")])
def test_conflicts_that_never_end_fail_the_run(run, defect, found):
    outcome = run(defect)
    assert [anomaly.type for anomaly in progress(outcome).anomalies] == [found]
    assert mentions(outcome.report.read_text(), "dead transaction")


@pytest.mark.parametrize(
    ("rejecting", "declared", "verdict"),
    [
        ("n2", {}, "unknown"),
        ("n2", {"has_roles": True}, "valid"),
        ("n0", {"has_roles": True}, "invalid"),
        ("n2", {"promises": {"followers_reject": True}}, "valid"),
        ("n2", {"promises": {"followers_reject": False}, "has_roles": True}, "invalid"),
        ("n2", {"roles": Roles(leader=None)}, "invalid"),
    ],
)
def test_only_a_backup_may_reject(run, rejecting, declared, verdict):
    assert run(rejecting, **declared).verdict == verdict


def test_final_reads_that_meet_an_election_are_repeated(run):
    outcome = run("election")
    ops = history(outcome)
    final = ops[next(op.index for op in ops if op.value == {"name": "final"}) :]
    assert outcome.verdict == "valid"
    assert next(op.type for op in final if op.type in ("ok", "fail", "info") and op.f == "txn") != "ok"
    assert {key for op in final if op.type == "ok" for _, key, _ in op.value} >= LISTS.keys()


def test_listed_operations_are_followed_by_the_probe_too(run):
    append = {"at_us": 0, "client": 0, "f": "txn", "value": [["append", 0, 1]]}
    assert progress(run("conflicts", operations=[append])).verdict == "invalid"


@pytest.mark.parametrize(("defect", "verdict"), [("", "valid"), ("conflicts", "invalid"), ("key", "invalid")])
def test_a_workload_object_without_a_probe_repeats_its_requests(run, monkeypatch, defect, verdict):
    monkeypatch.setattr(list_append.WORKLOAD, "probe", None)
    outcome = run(defect)
    assert progress(outcome).verdict == verdict
    assert any(op.f == "probe" for op in history(outcome))


def test_every_workload_has_a_probe():
    assert [name for name, workload in registry.WORKLOADS.items() if workload.probe is None] == []


def test_the_probe_of_a_lock_leaves_the_run_s_keys_alone(tmp_path):
    outcome = splitbrain.run("fleet", workload="lock", nodes=3, time_limit=1, rate=30, seed=1, store=tmp_path)
    ops = history(outcome)
    probed = {op.key for op in ops if op.f == "probe"}
    assert outcome.verdict == "valid"
    assert len(probed) == 3
    assert probed.isdisjoint(op.key for op in ops if op.f != "probe")


class Registers:
    """One node, on which the requests that ``defect`` names as ``TYPE KEY`` conflict from 0.5 s on."""

    def __init__(self, _node, _nodes, config):
        self.defect, self.data, self.began_ns = config.defect, {}, None

    def handle(self, event, now):
        if isinstance(event, Start):
            self.began_ns = now.monotonic_ns
            return [Trace("started", {})]
        if not isinstance(event, Request):
            return []
        is_late = now.monotonic_ns > self.began_ns + SECOND // 2
        return [Reply(event.client, event.msg_id, self.respond(event.body, is_late))]

    def respond(self, body, is_late):
        f, key = body["type"], body["key"]
        if is_late and self.defect == f"{f} {key}":
            return error(30, "locked")
        if key > 1000 or self.defect == f"no {f}":
            return error(10, "not supported")
        if f == "cas" and self.data.get(key) != body["from"]:
            return error(22, "differs")
        if f != "read":
            self.data[key] = body.get("to", body.get("value"))
        return {"type": f"{f}_ok", "value": self.data.get(key)}


REGISTERS = System(
    name="registers",
    build=builder("registers", Registers, Config, {}),
    messages=Unused,
    records=Unwritten,
    requests=frozenset({"read", "write", "cas"}),
)
WORKLOAD_FILE = """
requests, reads = {"read", "write"}, {"read"}
final = [{"type": "read", "key": 0}]

def request(number, random):
    key = random.below(3) if number % 2 else 3 + number // 10
    return {"type": "write", "key": key, "value": number} if random.below(2) else {"type": "read", "key": key}
"""


@pytest.mark.parametrize(
    ("workload", "defect", "verdict"),
    [
        ("register", "", "valid"),
        ("register", "cas 1", "invalid"),
        ("own.py", "", "valid"),
        ("own.py", "write 1", "invalid"),
    ],
)
def test_the_probe_repeats_an_operation_on_the_key_where_it_was_failing(tmp_path, workload, defect, verdict):
    if workload.endswith(".py"):
        (tmp_path / workload).write_text(WORKLOAD_FILE)
        workload = str(tmp_path / workload)
    fields = {"nodes": 1, "time_limit": 4, "rate": 100, "seed": 1, "nemesis": [], "store": tmp_path / "store"}
    outcome = splitbrain.run(REGISTERS, workload=workload, options={"config": {"defect": defect}}, **fields)
    assert progress(outcome).verdict == verdict


def test_a_step_that_needs_an_unsupported_operation_is_left_out(tmp_path):
    cas = {"at_us": 0, "client": 0, "f": "cas", "key": 0, "value": [None, 1]}
    options = {"config": {"defect": "no write"}}
    outcome = splitbrain.run(REGISTERS, nodes=1, operations=[cas], options=options, store=tmp_path)
    assert progress(outcome).verdict == "valid"


@pytest.mark.parametrize(
    ("system", "workload", "f", "value"),
    [
        ("raft", "bank", "transfer", {"from": 0, "to": 9, "amount": 1}),
        ("fleet", "tasks", "claim", {"holder": "w", "lease_ms": 1}),
    ],
)
def test_the_probe_does_not_imitate_an_odd_request(tmp_path, system, workload, f, value):
    odd = {"at_us": 10**6, "client": 0, "f": f, "value": value}
    add = [{"at_us": 0, "client": 0, "f": "add", "key": "t", "value": {"after": []}}] * (workload == "tasks")
    outcome = splitbrain.run(system, workload=workload, nodes=3, operations=[*add, odd], store=tmp_path)
    assert progress(outcome).verdict == "valid"


def test_a_node_is_no_backup_of_a_leader_that_serves_no_clients(run):
    groups = [splitbrain.Group("db", serves=False), splitbrain.Group("api", 2)]
    assert run("api1", has_roles=True, groups=groups).verdict == "unknown"
