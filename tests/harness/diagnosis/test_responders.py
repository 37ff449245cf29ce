"""A response belongs to the nodes that sent it."""

from __future__ import annotations

import shutil

import pytest
from msgspec.structs import replace

from checkers import history
from checkers.columns import FAIL
from checkers.result import Anomaly
from harness.diagnosis.case import of_run
from harness.diagnosis.events import operation_words
from harness.diagnosis.findings import findings
from harness.diagnosis.operations import responding_nodes
from harness.planning.spec import RunSpec
from harness.running.run import execute
from harness.storage import run_reader
from nemeses.fault import Fault
from tests.harness.diagnosis import runs


def operations(directory):
    found = of_run(run_reader.read(directory)).operations
    return [one for one in found.at(found.history.index >= 0) if one.complete and one.complete.type == "ok"]


def without_responders(directory, copy):
    """Copy a run as an earlier release would have stored it."""
    path = shutil.copytree(directory, copy) / "history.jsonl"
    history.write(path, [replace(op, responders=None) for op in list(history.read(path))])
    return copy


def test_a_quorums_response_belongs_to_its_nodes_and_to_nobody_in_an_earlier_history(tmp_path):
    down = Fault(start_ms=0, stop_ms=400, family="kill", shape="one", target=["n2"])
    spec = RunSpec(system="bft", nodes=4, seed=1, time_limit=0.4, rate=40, quiet=0, faults=[down])
    execute(spec, tmp_path / "new", report=False)
    to_dead_node = [o for o in operations(tmp_path / "new") if o.invoke.node == "n2" and o.stop < 4e8]
    assert to_dead_node
    for operation in to_dead_node:
        first, second = responding_nodes(operation)
        assert "n2" not in (first, second)
        assert f"{first} and {second}" in operation_words(operation)
    earlier = operations(without_responders(tmp_path / "new", tmp_path / "old"))
    assert {tuple(responding_nodes(one)) for one in earlier} == {()}
    assert not any(f"n{number}" in operation_words(one) for one in earlier for number in range(4))


def test_an_error_from_a_retry_belongs_to_the_node_that_sent_it(tmp_path):
    execute(
        RunSpec(nodes=3, seed=1, nemesis=["partition"], time_limit=3, rate=60, quiet=0),
        tmp_path,
        report=False,
    )
    found = of_run(run_reader.read(tmp_path)).operations
    retried = [one for one in found.at(found.history.type == FAIL) if one.complete.responders]
    assert retried
    for operation in retried:
        (node,) = responding_nodes(operation)
        assert node != operation.invoke.node
        assert f"failed on {node}" in operation_words(operation)


@pytest.mark.parametrize(("system", "is_named"), [("raft", True), ("redis", False)])
def test_a_checkers_text_keeps_the_node_that_was_asked_only_if_that_responded(tmp_path, system, is_named):
    run = runs.Run()
    cited = run.does(10**9, 2 * 10**9, "n1", "read", None, 1)
    run.write(tmp_path, runs.invalid("mine", Anomaly("odd", cited, explanation="the read on n1 is odd")))
    (tmp_path / "run.yaml").write_text(f"{{system: {system}, nodes: 3}}")
    (incident,) = findings(of_run(run_reader.read(tmp_path)), []).incidents
    assert ("n1" in incident.quote, "odd" in incident.quote) == (is_named, True)


@pytest.mark.nightly
@pytest.mark.needs("redis", "namespaces")
def test_every_response_of_redis_comes_from_its_master(tmp_path):
    spec = RunSpec(system="redis", env="process", nodes=3, time_limit=1.0, rate=40, quiet=0)
    execute(spec, tmp_path / "new", report=False)
    served = operations(tmp_path / "new")
    assert {one.invoke.node for one in served} == {"n0", "n1", "n2"}
    assert {tuple(responding_nodes(one)) for one in served} == {("n0",)}
    earlier = operations(without_responders(tmp_path / "new", tmp_path / "old"))
    assert {tuple(responding_nodes(one)) for one in earlier} == {()}
