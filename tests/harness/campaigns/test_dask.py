"""Campaigns on a Dask cluster of this machine: no run is lost or counted twice, whatever dies."""

from __future__ import annotations

import os
import signal
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from threading import Thread
from typing import Any

import pytest

from harness.campaigns.dask import cluster as dask_cluster
from harness.campaigns.dask import variables
from harness.campaigns.output.campaign_json import State
from harness.campaigns.results.journal import read_journal
from harness.campaigns.runner import read_state
from harness.errors import UsageError
from harness.executing.executor import Executor
from harness.executing.jobs import Batch
from harness.planning.spec import RunSpec
from harness.storage.run_ids import run_id
from tests.command_line import Call, refused
from tests.harness.live.clusters import ECHO, script
from tests.sample_size import sized
from tests.text import mentions

CAMPAIGN = """
name: c
baseline: false
defaults: {time_limit: 1, nodes: 3, bug: acknowledges-before-sync, nemesis: [power-loss]}
gate: {invalid: 100, unknown: 100}
"""


@pytest.fixture(scope="module")
def cluster() -> Iterator[Any]:
    """Yield a cluster. It is small, because each campaign starts a process on each worker."""
    distributed = pytest.importorskip("distributed", reason="the extra dask is not installed")
    with distributed.LocalCluster(
        n_workers=sized(1, 2),
        threads_per_worker=1,
        dashboard_address="127.0.0.1:0",
        worker_dashboard_address="127.0.0.1:0",
        host="127.0.0.1",
    ) as started:
        yield started


def newest() -> State:
    state = read_state((Path("store") / "c" / "latest").resolve())
    assert state is not None
    return state


@pytest.mark.nightly
def test_runs_come_back_as_local_ones_do(call: Call, cluster: Any) -> None:
    Path("c.yaml").write_text(CAMPAIGN + "seeds: {start: 1, count: 4}\n")
    there = call("run", "c.yaml", "--no-shrink", "--dask", cluster.scheduler_address)
    assert there.code == 0, there.out + there.err
    away = newest()
    failed = next(entry for entry in away.runs if entry.verdict == "invalid")
    folder = (Path("store") / "c" / "latest").resolve() / failed.folder
    assert f"splitbrain replay {run_id(folder)}" in (folder / "report.html").read_text()
    assert (
        call("replay", str(folder)).out.count("\nidentical: schedule.yaml, history.jsonl, trace.jsonl\n") == 1
    )
    assert call("run", "c.yaml", "--no-shrink", "--jobs", "1").code == 0
    sums = [
        [(e.number, e.verdict, e.history_sha256, e.trace_sha256) for e in s.runs] for s in (away, newest())
    ]
    assert sums[0] == sums[1]


@pytest.mark.nightly
def test_short_runs_of_a_hunt_go_to_workers_in_batches(call: Call, cluster: Any) -> None:
    flags = (
        "--runs",
        sized("0", "1"),
        "--short-runs",
        "6",
        "--seed",
        "1",
        "--dask",
        cluster.scheduler_address,
    )
    hunted = call("hunt", "--nodes", "3", "-v", *flags)
    assert (hunted.code, mentions(hunted.out, "first pass", "--short-runs")) == (2, True), hunted
    assert "6 short runs: " in hunted.out
    assert "of the protocol's" in hunted.out


@pytest.mark.nightly
def test_limits_hold_on_workers(call: Call, cluster: Any) -> None:
    correct = CAMPAIGN.replace(
        "bug: acknowledges-before-sync, ", ""
    )  # A failure would stand despite the limit.
    Path("c.yaml").write_text(correct.replace("time_limit: 1", "time_limit: 3000") + "limits: {real_s: 1}\n")
    called = call("run", "c.yaml", "--no-shrink", "--dask", cluster.scheduler_address)
    assert called.code == 0, called.out + called.err
    assert mentions(newest().runs[0].why, "time limit", "1 s")


OWN = """
from checkers.result import Result

class Pleased:
    name = "pleased"

    def check(self, record):
        return Result("valid", self.name, why="from a file")

CHECKER = Pleased
"""


@pytest.mark.nightly
def test_files_of_the_user_go_with_the_runs(call: Call, cluster: Any) -> None:
    Path("judges").mkdir()
    Path("judges/pleased.py").write_text(OWN)
    Path("c.yaml").write_text(
        CAMPAIGN.replace("nemesis", "checkers: [judges/pleased.py], nemesis") + "keep: all\n"
    )
    called = call("run", "c.yaml", "--no-shrink", "--dask", cluster.scheduler_address)
    assert called.code == 0, called.out + called.err
    folder = (Path("store") / "c" / "latest").resolve() / newest().runs[0].folder
    assert "from a file" in (folder / "results.json").read_text()
    assert f"folder: {Path.cwd()}" in (folder / "run.yaml").read_text()


@pytest.mark.nightly
def test_what_cannot_be_used_is_refused_before_anything_runs(
    call: Call, cluster: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    Path("c.yaml").write_text(CAMPAIGN)
    address = cluster.scheduler_address
    with monkeypatch.context() as patched:
        patched.setattr(dask_cluster, "build", lambda: "splitbrain 9 with sources 77")
        refused(
            call("run", "c.yaml", "--dask", address),
            "splitbrain 9",
            "sources 77",
            "has splitbrain 0",
        )
    monkeypatch.setattr(dask_cluster, "CONNECT_S", 1)
    refused(
        call("run", "c.yaml", "--dask", "tcp://127.0.0.1:9"),
        "Dask scheduler",
        "tcp://127.0.0.1:9",
    )
    refused(call("run", "c.yaml", "--dask", "tls://127.0.0.1:9"), "cannot connect to tls://", "certificates")
    assert not Path("store").exists()


@pytest.mark.parametrize(
    "address", ["tcp://192.0.2.1:1", "192.0.2.1:1", "ws://a.invalid:1", "tcp://[::1", ":1"]
)
def test_a_scheduler_on_the_network_needs_tls(address: str) -> None:
    with pytest.raises(UsageError, match="tls://"):
        dask_cluster._check_protected(address)


@pytest.mark.parametrize(
    "address", ["tls://192.0.2.1:1", "127.0.0.1:1", "tcp://localhost:1", "tcp://[::1]:1"]
)
def test_a_scheduler_with_tls_or_on_loopback_is_accepted(address: str) -> None:
    assert dask_cluster._check_protected(address) is None


@pytest.mark.nightly
def test_real_clusters_go_to_workers_that_have_what_they_need(
    call: Call, cluster: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    call("init")
    client = Path("splitbrain/client.py")
    ask = dask_cluster.DaskCluster(cluster.scheduler_address)
    with ask:
        Path("needy.py").write_text(client.read_text() + "programs = ['no-such-database']\n")
        machines = [
            ask.machines_for(RunSpec(system=str(file), env="process")) for file in (client, "needy.py")
        ]
    assert machines == [1, 0]
    monkeypatch.setattr("harness.executing.executor.attempt", None)  # nothing may run here
    Path("c.yaml").write_text(
        "name: c\nbaseline: false\ngate: {unknown: 1}\n"
        f"defaults: {{system: {client}, env: process, nodes: 1, time_limit: 0.3, quiet: 0, rate: 50}}\n"
    )
    called = call("run", "c.yaml", "--dask", cluster.scheduler_address)
    assert called.code == 0, called
    [entry] = newest().runs
    assert entry.ok
    assert Path("store/c/latest", entry.folder, "nodes/n0/stderr.log").is_file()


@pytest.mark.nightly
def test_a_run_whose_workers_have_all_left_executes_locally(
    cluster: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    jobs = [Batch("", partial(str, "done"), RunSpec(env="process"))]
    remote = dask_cluster.DaskCluster(cluster.scheduler_address)
    with Executor(remote=remote) as executor:
        answers = iter([{"tcp://127.0.0.2:1": True}] * 2)
        monkeypatch.setattr(remote, "_abilities", lambda _: next(answers, {}))
        monkeypatch.setattr("harness.executing.executor.PATIENCE_S", 0.05)
        outcomes = executor.results(lambda: jobs.pop() if jobs else None)
        assert [ended.result for ended in outcomes] == ["done"]


@pytest.mark.nightly
def test_a_worker_that_dies_costs_no_run(call: Call, cluster: Any) -> None:
    from distributed import Client  # noqa: PLC0415  too slow for every worker that collects this file

    Path("c.yaml").write_text(CAMPAIGN + "seeds: {start: 1, count: 6}\n")
    cluster.scale(2)
    cluster.wait_for_workers(2)
    killed: list[int] = []

    def kill() -> None:
        with Client(cluster.scheduler_address, set_as_default=False) as client:
            while not any(client.processing().values()):
                time.sleep(0.01)
            killed.append(next(iter(client.run(os.getpid).values())))
            os.kill(killed[0], signal.SIGKILL)

    killer = Thread(target=kill)
    killer.start()
    called = call("run", "c.yaml", "--no-shrink", "--dask", cluster.scheduler_address)
    killer.join()
    assert called.code == 0, called.out + called.err
    assert killed
    _, entries = read_journal((Path("store") / "c" / "latest").resolve())
    assert sorted(entry.number for entry in entries) == list(range(6))
    assert not any(entry.failed for entry in entries)


@pytest.mark.nightly
def test_a_node_does_not_get_the_variables_of_its_worker(call: Call, cluster: Any) -> None:
    report = "import os, sys\nprint(*os.environ, file=sys.stderr)\n"
    script(Path.cwd(), report + ECHO)
    Path("c.yaml").write_text(
        "name: c\nbaseline: false\ndefaults: {bin: ./node.py, env: process, workload: echo, time_limit: 1}\n"
    )
    there = call("run", "c.yaml", "--dask", cluster.scheduler_address)
    assert there.code == 0, there.out + there.err
    logs = (Path("store") / "c" / "latest").resolve().rglob("stderr.log")
    names = {name for log in logs for name in log.read_text().split()}
    assert "SPLITBRAIN_DATA" in names
    assert names.isdisjoint(variables.NANNY_DEFAULTS.keys() - os.environ.keys() | {"PYTHONHASHSEED"})
