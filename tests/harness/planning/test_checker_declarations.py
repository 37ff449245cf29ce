"""Runs and hunts follow what a user's checker requires and detects."""

import pytest
from msgspec.structs import replace

from checkers.result import Result
from harness.checking.verdicts import result_lines
from harness.diagnosis.console import run_headline
from harness.errors import UsageError
from harness.hunting.recipes.simulated.dense_runs import dense_run
from harness.hunting.search_space.space import search_space
from harness.hunting.search_space.workload_ranking import isolating, telling
from harness.planning.checker_options import options_of
from harness.planning.plan import checked, make_plan
from harness.planning.promises import with_assumptions, with_fresh_reads
from harness.planning.spec import RunSpec
from harness.planning.timeouts import agree_s, agreement_waits
from harness.running.run import execute
from harness.storage import run_reader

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


@pytest.mark.parametrize("transactional", [True, False])
def test_it_applies_only_under_its_promise(workload, transactional):
    name = workload(f"requires=Requires('serializable', transactional={transactional})")
    assert name in plan(name).checkers
    assert name in plan(name, consistency="linearizable").checkers
    assert name not in plan(name, consistency="eventual").checkers
    assert (name not in plan(name, isolation="read-committed").checkers) is transactional
    [result] = with_assumptions([Result("invalid", "mine")], ["consistency"], [name])
    assert "--promise" in result.why


def test_a_subclass_of_a_built_in_checker_still_applies_under_any_promise(workload):
    name = workload("", "from checkers.consistency.bank import Bank\nclass CHECKER(Bank): name = 'mine'")
    assert name in plan(name, consistency="eventual").checkers


def test_it_can_be_skipped_by_any_path_of_its_file(workload, tmp_path):
    name = workload("")
    assert name not in plan(name, skip=[f"{tmp_path}/./mine.py"]).checkers
    assert "linearizability" in plan("register", skip=[name]).checkers
    with pytest.raises(UsageError, match="other"):
        plan(name, skip=[f"{tmp_path}/other.py"])


def test_its_topic_says_whether_it_suffices_for_a_workload(workload):
    with pytest.raises(UsageError, match="checks only echo"):
        plan(workload("topic=Topic.SERVICE"), skip=["echo"])


def test_it_is_given_the_promised_level(workload):
    name = workload("requires=Requires(transactional=True), accepts=[Option('model', TEXT, '')]")
    assert options_of(plan(name, isolation="read-committed"))["model"] == "read-committed"


def test_a_hunt_demands_fresh_reads_of_it(workload):
    name = workload("accepts=[Option('linearizable', BOOLEAN, '')]")
    planned = plan(name)
    assert with_fresh_reads(planned.spec, planned.sut, ["register", name]).promises == {"fresh_reads": True}
    assert not with_fresh_reads(planned.spec, planned.sut, ["register"]).promises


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


@pytest.mark.parametrize(
    ("declaration", "named"),
    [
        ("requires=Requires('serialisable')", "serializable"),
        ("requires=Requires(3)", "level"),
        ("requires=Requires(agree_s=float('inf'))", "agree_s"),
        ("detects=Detects(conflicts=0.5)", "conflicts"),
        ("checkers=['bnak']", "bank"),
    ],
)
def test_a_mistake_is_named(workload, declaration, named):
    with pytest.raises(UsageError, match=named):
        plan(workload(declaration), consistency="sequential")


def test_a_workloads_unknown_checker_is_rejected_before_the_run(workload):
    with pytest.raises(UsageError, match="bank"):
        checked(RunSpec(workload=workload("checkers=['bnak']")))


REMARKING = """from splitbrain.checkers import *
class CHECKER:
    name, guarantee, topic = "mine", "All is well.", Topic.{}
    def check(self, record): return Result("valid", "mine", why="few keys")
"""


@pytest.mark.parametrize(
    ("topic", "label"), [("CORRECTNESS", "note"), ("SERVICE", "note"), ("RUN", "warning")]
)
def test_the_summary_of_a_stored_run_follows_its_topic(tmp_path, topic, label):
    file, run = tmp_path / "mine.py", tmp_path / "run"
    file.write_text(REMARKING.format(topic))
    execute(RunSpec(nodes=3, time_limit=0.5, quiet=0.3, rate=50, checkers=[str(file)]), run, report=False)
    file.unlink()
    lines = [line for line, _ in result_lines("valid", run_reader.read(run).results, run_headline(run))]
    [checkers] = [line for line in lines if "checked by" in line]
    assert ("mine" in checkers) == ("Guarantee: All is well." in lines) == (topic == "CORRECTNESS")
    assert [line.partition(":")[0] for line in lines if "few keys" in line] == [label]
