"""Whole gates on two Dask workers, each with a cache of its own."""

import os
import signal
import socket
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from threading import Event

import pytest

from harness.campaigns.dask.cluster import DaskCluster
from harness.campaigns.dask.execution import Copy
from harness.campaigns.dask.moved_paths import Moves
from harness.campaigns.dask.project_copies import Copies, CopyPool, Task
from harness.cli.init_templates import PROTOCOL
from harness.executing.jobs import Batch
from harness.planning.spec import RunSpec
from tests.command_line import refused
from tests.harness.gating import projects
from tests.text import mentions

pytestmark = [pytest.mark.nightly, pytest.mark.needs("git")]
project = projects.project
NODE = (Path(__file__).parents[1] / "live/toy/node.py").read_text()
WRONG_AFTER_RESTART = NODE.replace('body.get("echo")', '"wrong" if IS_RESTARTED else body.get("echo")')
RESTART = """
import os, pathlib, sys
print(os.getcwd(), file=sys.stderr)
MARK = pathlib.Path(os.environ["SPLITBRAIN_DATA"], "started")
IS_RESTARTED = MARK.exists()
MARK.touch()
"""
REAL = (
    *("--base=main", f"--bin={sys.executable}", "--arg=protocol.py", "--workload=echo", "--nemesis=kill"),
    *("--nodes=1", "--rate=20", "--time-limit=3", "--recovery-s=1", "--minutes=0.5", "--clusters=6"),
    *("--seed=1", "--tolerance=1000"),
)


@pytest.fixture
def cluster(request, project, tmp_path_factory):
    """With the parameter True, a worker keeps its port when it is restarted."""
    distributed = pytest.importorskip("distributed", reason="the extra dask is not installed")
    del project  # the workers must not inherit its cache
    workers = {
        name: {
            "cls": distributed.Nanny,
            "options": {
                "host": "127.0.0.1",
                "nthreads": 2,
                "worker_port": free_port() if getattr(request, "param", False) else 0,
                "env": {"XDG_CACHE_HOME": str(tmp_path_factory.mktemp("worker"))},
            },
        }
        for name in "ab"
    }
    scheduler = {
        "cls": distributed.Scheduler,
        "options": {"host": "127.0.0.1", "dashboard_address": "127.0.0.1:0"},
    }
    with distributed.SpecCluster(workers, scheduler) as started:
        started.wait_for_workers(2)
        yield started


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as server:
        return server.getsockname()[1]


@contextmanager
def killing_a_busy_worker(cluster):
    """Yield the flag for the cluster. Its nanny replaces the worker by one that knows nothing of the gate."""
    from distributed import Client  # noqa: PLC0415  too slow for every worker that collects this file

    ended = Event()

    def kill():
        with Client(cluster.scheduler_address, set_as_default=False) as client:
            pids = client.run(os.getpid)
            while not ended.wait(0.1):
                if busy := [worker for worker, tasks in client.processing().items() if tasks]:
                    os.kill(pids[busy[0]], signal.SIGKILL)
                    return True
        return False

    with ThreadPoolExecutor(1) as thread:
        killed = thread.submit(kill)
        try:
            yield f"--dask={cluster.scheduler_address}"
        finally:
            ended.set()
        assert killed.result()


def stopping(project):
    return [(one["key"], one["functions"]) for one in project.findings() if one["level"] == "failure"]


@pytest.mark.parametrize(
    ("source", "code"), [(projects.REFACTORED, 0), (PROTOCOL, 1)], ids=["harmless", "harmful"]
)
def test_a_protocol_gets_the_local_verdict(project, cluster, source, code):
    project.edit(source)
    with killing_a_busy_worker(cluster) as flag:
        there = project.gate("--minutes=3", "--jobs=2", flag)
    assert there.code == code, there
    assert "no such runs" not in there.out
    assert code or mentions(project.result("gate.json"), "1 of 1 changed")
    found = stopping(project)
    assert (project.gate("--minutes=2").code, stopping(project)) == (code, found)


@pytest.mark.parametrize(
    ("source", "code"), [(NODE + "# harmless\n", 0), (WRONG_AFTER_RESTART, 1)], ids=["harmless", "harmful"]
)
def test_a_program_gets_the_local_verdict(project, call, cluster, tmp_path_factory, source, code):
    project.commit(RESTART + NODE)
    project.edit(RESTART + source)
    log = tmp_path_factory.mktemp("log") / "builds"
    flags = (*REAL, f"--build=pwd >> {log}")
    with killing_a_busy_worker(cluster) as flag:
        there = call("gate", *flags, flag)
    assert there.code == code, there
    builds = log.read_text().split()
    assert len(set(builds)) == len(builds)
    assert len({Path(build).parent for build in builds}) == 3

    runs = project.root / "store/gate/latest"
    changes = {
        base: base.with_name(base.name.replace("base", "change")) for base in runs.glob("*/runs/*-base*")
    }
    pairs = [(worker_of(base), worker_of(change)) for base, change in changes.items() if change.exists()]
    assert any(of_base for of_base, _ in pairs)
    assert all(of_base == of_change for of_base, of_change in pairs)
    if code:
        replayed = call("replay", next(finding["run"] for finding in project.findings() if finding["run"]))
        assert replayed.code == 1, replayed
    assert call("gate", *flags).code == code


@pytest.mark.parametrize("cluster", [True], indirect=True)
def test_a_worker_that_restarts_at_its_address_gets_a_new_copy(cluster):
    from distributed import Client  # noqa: PLC0415

    job = Batch("directory", os.getcwd, RunSpec())
    with (
        DaskCluster(cluster.scheduler_address) as dask,
        Copies(dask, partial(Copy, Moves({"/project": "/usr"}), Path("/usr")), print) as copies,
        CopyPool(copies) as pool,
        Client(cluster.scheduler_address, set_as_default=False) as client,
    ):
        addresses = copies.workers_for(job.spec)
        client.restart_workers(addresses)
        client.wait_for_workers(2)
        assert sorted(client.nthreads()) == addresses
        deadline = time.monotonic() + 120
        while pool.together([Task(job)], 1) != ["/project"]:
            assert time.monotonic() < deadline
            time.sleep(0.1)


def worker_of(run):
    """Return the cache of the worker that executed a run; nothing if it ran here, or was cut off."""
    logs = (file.read_text() for file in run.glob("nodes/n0/stderr.log"))
    return {part for text in logs for part in text.split("/") if part.startswith("worker")}


def test_what_workers_cannot_build_runs_locally(project, call, cluster, tmp_path_factory):
    project.commit(RESTART + NODE)
    project.edit(RESTART + WRONG_AFTER_RESTART)
    flag = f"--dask={cluster.scheduler_address}"
    refused(call("gate", *REAL, f"--base={tmp_path_factory.mktemp('old')}", flag), "--dask", "commit")
    called = call("gate", *REAL, f'--build=test "$XDG_CACHE_HOME" = {os.environ["XDG_CACHE_HOME"]}', flag)
    assert called.code == 1, called
    assert mentions(called.out, "--dask", "exit status 1")
