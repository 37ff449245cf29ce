"""What ``doctor`` advises when a workload fails without faults."""

from unittest.mock import Mock

from harness.doctor import checkup
from harness.hunting.preparing.preparation import Prepared
from harness.hunting.preparing.workload_trials import Trials
from harness.hunting.search_space.space import SearchSpace
from harness.planning.spec import RunSpec
from tests.text import mentions


def test_the_suggested_workloads_include_those_that_had_no_trial(tmp_path, monkeypatch):
    space = SearchSpace(RunSpec(env="process"), ["register", "g-counter", "queue"], {})
    doctor = checkup.Checkup(Mock(choices=Mock(workloads=[])), Mock(), tmp_path, Mock(), Mock())
    monkeypatch.setattr(checkup, "_against_workload", lambda result: result)
    monkeypatch.setattr(doctor, "_trial", Mock())
    monkeypatch.setattr(doctor, "_execute", lambda _: [("register", ""), ("g-counter", "no reads")])
    monkeypatch.setattr(doctor, "_client_mistakes", lambda *_: {})
    doctor._try_workloads(Prepared(space, trials=Trials(pending=["bank"])))
    [problem] = [row for row in doctor.rows if row.status is checkup.Status.PROBLEM]
    assert mentions(problem.text, "register", "queue", "bank")
