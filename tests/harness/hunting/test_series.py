"""A series of short runs, whose batches share a corpus."""

import pickle

import msgspec
import pytest

from harness.hunting.search_space.space import search_space
from harness.hunting.simulating.execute_short_runs import batch
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording
from nodes.raft.core import Raft

SPACE = msgspec.structs.replace(search_space(RunSpec()), workloads=["register"])


@pytest.mark.nightly
def test_a_series_does_not_depend_on_how_it_is_divided_into_batches():
    whole = batch(SPACE, range(16))
    sent = pickle.loads(pickle.dumps(batch(SPACE, range(7)).corpus))
    assert batch(SPACE, range(7, 16), sent).corpus.rates == whole.corpus.rates != {}


@pytest.mark.nightly
def test_a_series_finds_a_node_without_snapshots_that_withholds_its_log(monkeypatch):
    monkeypatch.setattr(Raft, "_must_share_log", lambda *_: False)
    space = search_space(RunSpec(options={"config": {"log_entries_max": 2}}))
    [(failed, sign)] = batch(space, range(1500), first=True).failed
    assert sign == "invariants:invariant-violated"
    monkeypatch.undo()
    correct = Recording(make_plan(failed.spec), None)
    correct.make(None)
    assert [result for result in correct.results() if result.anomalies] == []
