"""Runs and hunts follow what a user's checker requires and detects."""

import pytest
from msgspec.structs import replace

from harness.errors import UsageError
from harness.hunting.first_runs import isolating, telling
from harness.hunting.generate_dense_run import dense_run
from harness.hunting.space import search_space
from harness.planning.plan import check_spec, make_plan
from harness.planning.spec import RunSpec
from harness.planning.timeouts import agree_s, agreement_waits

WORKLOAD = """from splitbrain.checkers import *
requests, checkers = {"write"}, ["echo"]
def request(number, random): return {"type": "write", "key": 0, "value": number}
def check(operations, **options): ...
"""


@pytest.fixture
def workload(tmp_path):
    def write(declarations, more=""):
        path = tmp_path / "mine.py"
        path.write_text(f"{WORKLOAD}__splitbrain__ = dict({declarations})\n{more}")
        return str(path)

    return write


def plan(name, **promises):
    return make_plan(RunSpec(bin="true", env="process", workload=name, promises=promises))


def test_replicas_get_its_time_to_agree(workload):
    assert agree_s(plan(workload("requires=Requires(agree_s=45)"))) == 45
    assert not agreement_waits(plan("register"))


def test_hunts_prefer_it_for_what_it_detects(workload):
    name = workload("detects=Detects(lost_writes=5, isolation=3, conflicts=10_000)")
    names = ["register", "g-set", "bank", "txn-list-append", name]
    assert telling(names) == [name, "register"]
    assert isolating(names) == ["txn-list-append", name, "bank"]
    space = replace(search_space(RunSpec(system="raft")), workloads=("register", name))
    assert {dense_run(space, seed, {"append": 5.0}).workload for seed in range(5)} == {name}


def test_a_workloads_unknown_checker_is_rejected_before_the_run(workload):
    with pytest.raises(UsageError, match="bank"):
        check_spec(RunSpec(workload=workload("checkers=['bnak']")))
