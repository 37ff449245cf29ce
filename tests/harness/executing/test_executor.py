"""The executor, with real workers for simulated runs, and with threads in place of real clusters."""

import math
import time
from threading import Barrier, Event

import pytest

from harness.executing.executor import ALONE, Executor
from harness.executing.jobs import Batch, standalone_job
from harness.live.errors import StartError
from harness.planning.spec import RunSpec
from tests.harness.campaigns.fakes import install, is_alone, side_by_side

PATIENCE_S = 30
REAL = RunSpec(env="process", nodes=3)


def real_runs(runs):
    return {f"run-{seed}": RunSpec(env="process", nodes=3, seed=seed) for seed in range(runs)}


def test_workers_give_the_same_histories_as_this_process(tmp_path):
    specs = {f"seed-{seed}": RunSpec(seed=seed, time_limit=0.2, quiet=0) for seed in (1, 2)}
    hashes = []
    for jobs in (1, 2):
        with Executor(jobs) as executor:
            entries = executor.run(specs, tmp_path / str(jobs))
        assert [entry.folder for entry in entries.values()] == list(specs)
        hashes.append([entry.history_sha256 for entry in entries.values()])
    assert hashes[0] == hashes[1]
    assert len(set(hashes[0])) == 2
    assert {path.name for path in (tmp_path / "2/seed-1").iterdir()} & {"history.jsonl", "report.html"} == {
        "history.jsonl"
    }


def test_no_run_begins_after_the_deadline(tmp_path, monkeypatch):
    made = install(monkeypatch, lambda _: "valid")
    with Executor(clusters=1) as executor:
        results = executor.run(real_runs(2), tmp_path, until=time.monotonic())
    assert [result.cut_off for result in results.values()] == [True, True]
    assert not made


def test_a_cluster_that_does_not_start_beside_others_is_tried_alone(tmp_path, monkeypatch):
    both = Barrier(2, timeout=PATIENCE_S)

    def judge(spec):
        if not is_alone() and both.wait() >= 0 and spec.seed == 0:
            raise StartError("the port is taken")
        return "valid"

    side_by_side(monkeypatch)
    install(monkeypatch, judge)
    with Executor(clusters=2) as executor:
        entries = executor.run(real_runs(2), tmp_path)
        assert executor.at_once(REAL) == 1
    assert [entry.folder for entry in entries.values()] == [f"run-0{ALONE}", "run-1"]


def test_clusters_that_do_not_start_alone_either_leave_the_limit_as_it_was(tmp_path, monkeypatch):
    def judge(_):
        raise StartError("no such program")

    side_by_side(monkeypatch)
    install(monkeypatch, judge)
    with Executor(clusters=2) as executor:
        assert all(error.at_start for error in executor.run(real_runs(2), tmp_path).values())
        assert executor.at_once(REAL) == 2


def test_a_pair_starts_together_before_a_search_takes_the_room(tmp_path, monkeypatch):
    pair, submitted, order = Barrier(2, timeout=PATIENCE_S), Event(), []

    def judge(spec):
        order.append(spec.seed)
        assert submitted.wait(PATIENCE_S)
        return "valid"

    def meet():
        order.append("pair")
        return pair.wait()

    def jobs():
        for name, spec in real_runs(3).items():
            if spec.seed == 1:
                futures.extend(executor.submit([Batch(name, meet, REAL) for name in ("base", "change")]))
                submitted.set()
            yield standalone_job(spec, tmp_path, name)

    futures = []
    side_by_side(monkeypatch)
    install(monkeypatch, judge)
    with Executor(clusters=2) as executor:
        assert len(list(executor.each(jobs()))) == 3
    assert order[:3] == [0, "pair", "pair"]
    assert sorted(future.result().result for future in futures) == [0, 1]


def test_the_loop_over_results_may_execute_further_runs(tmp_path, monkeypatch):
    side_by_side(monkeypatch)
    install(monkeypatch, lambda _: "valid")
    jobs = [standalone_job(spec, tmp_path, name) for name, spec in real_runs(3).items()]
    with Executor(clusters=2) as executor:
        inner = [executor.run(real_runs(2), tmp_path / "inner") for _ in executor.each(jobs)]
    assert [len(entries) for entries in inner] == [2, 2, 2]


@pytest.mark.parametrize("clusters", [1, 2])
def test_stopping_ends_the_runs_and_the_queue(tmp_path, monkeypatch, clusters):
    def judge(_):
        executor.stop()
        return "valid"

    side_by_side(monkeypatch)
    made = install(monkeypatch, judge)
    with Executor(clusters=clusters) as executor:
        executor.run(real_runs(9), tmp_path, math.inf)
        [late] = executor.submit([standalone_job(REAL, tmp_path, "late")])
        assert late.result(PATIENCE_S).result.cut_off
    assert len(made) <= clusters
