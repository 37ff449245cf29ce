"""A run that is cut off fails if its history so far shows harm, and otherwise has no verdict."""

from __future__ import annotations

import itertools

import pytest

from harness.executing.jobs import attempt, standalone_job
from harness.executing.time_and_memory_limits import SpentError
from harness.live.cut_off import CutOffError
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording, execute
from harness.sim.cluster import SimCluster

SPEC = RunSpec(nodes=3, time_limit=5, rate=100, nemesis=[])


def cut_off(monkeypatch, error, *, invents=False):
    """End runs at their 100th reply. With ``invents``, reads until then return a value that nobody wrote."""
    reply, replies = SimCluster._reply, itertools.count()

    def cutting(cluster, node, client, msg_id, body):
        if next(replies) == 100:
            raise error
        is_wrong = invents and body["type"] == "read_ok"
        reply(cluster, node, client, msg_id, {**body, "value": 77777} if is_wrong else body)

    monkeypatch.setattr(SimCluster, "_reply", cutting)


@pytest.mark.parametrize("error", [SpentError("out of time"), CutOffError("out of time")])
def test_harm_before_the_cut_fails(monkeypatch, tmp_path, error):
    cut_off(monkeypatch, error, invents=True)
    entry = attempt(standalone_job(SPEC, tmp_path, "run"))
    assert (entry.verdict, entry.sign) == ("invalid", "linearizability:nonlinearizable")


def test_a_harmless_history_does_not_pass(monkeypatch, tmp_path):
    cut_off(monkeypatch, SpentError("out of time"))
    entry = attempt(standalone_job(SPEC, tmp_path, "run"))
    assert (entry.verdict, entry.why) == ("unknown", "out of time")


def test_reads_that_were_not_final_may_be_stale(monkeypatch, tmp_path):
    spec = RunSpec(system="gossip", workload="g-set", nodes=3, time_limit=5, rate=500, nemesis=[])
    cut_off(monkeypatch, CutOffError("out of time"))
    with pytest.raises(CutOffError):
        execute(spec, tmp_path, report=False)


def test_a_run_without_files_is_checked_too(monkeypatch):
    cut_off(monkeypatch, SpentError("out of time"), invents=True)
    results = Recording(make_plan(SPEC), None).make_and_check(None)
    assert [result.checker for result in results if result.verdict == "invalid"] == ["linearizability"]
