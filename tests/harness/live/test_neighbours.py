"""A run removes what dead runs have left, and nothing of a run that lives."""

import asyncio
import os
import subprocess
import sys
from contextlib import contextmanager
from pathlib import Path

import msgspec
import pytest

from harness.errors import UsageError
from harness.live import leftovers
from harness.live.containers import engine
from harness.live.hosts.environment import sweep_hosts
from harness.live.hosts.host import Lease
from harness.live.remote.port import RemoteError
from harness.planning.spec import RunSpec
from tests.harness.live.clusters import run
from tests.harness.live.engines import held_engine
from tests.harness.live.ssh_hosts import Hosts

OWN_IDS = ("unshare", "--pid", "--fork", "--kill-child", "--mount-proc")
JOB = """
import sys
from harness.live import leftovers
directory = leftovers.scratch()
print(directory.name, flush=True)
"""
DOCKER_JOB = """
import sys
from harness.live.containers import engine
client = engine.Engine().client
engine.sweep(client)
print(client.containers.create("splitbrain-base", ["true"], labels=engine.labels()).id, flush=True)
"""
SWEEP = "from harness.live.leftovers import sweep_files; print(sweep_files())"


@contextmanager
def job(program: str):
    """Yield the first line of a program that has its own process ids. Afterwards it ends without cleaning up."""
    command = [*OWN_IDS, sys.executable, "-c", f"{program}\nsys.stdin.read()\nimport os; os._exit(0)"]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        yield process.stdout.readline().strip()


@pytest.mark.needs("namespaces")
def test_temporary_directories_of_other_pid_namespaces_stay_while_their_runs_live(tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    own = tmp_path / f"{leftovers.scratch_prefix()}own"
    own.mkdir()
    with job(JOB) as directory:
        assert subprocess.check_output([*OWN_IDS, sys.executable, "-c", SWEEP]) == b"0\n"
        assert leftovers.sweep_files(tmp_path) == 0
    leftovers.sweep_files(tmp_path)
    assert own.exists()
    assert Path(directory).exists() == bool(leftovers.namespace())


@pytest.mark.needs("namespaces", "docker")
def test_a_job_leaves_the_containers_of_another_job_alone(tmp_path_factory):
    with held_engine(tmp_path_factory) as client:
        with job(DOCKER_JOB) as first, job(DOCKER_JOB) as second:
            engine.sweep(client)
            containers = [client.containers.get(name) for name in (first, second)]
        for container in containers:
            assert engine.is_orphan(container.labels) != bool(leftovers.namespace())
            engine.remove(container.remove)


def test_an_owner_that_cannot_be_seen_counts_as_alive(monkeypatch):
    monkeypatch.setattr(leftovers, "namespace", lambda: "7")
    dead = f"{os.getpid()}-0"
    assert leftovers.is_abandoned(f"{dead}-ns7-abc")
    assert not leftovers.is_abandoned(f"{dead}-ns8-abc")
    assert not leftovers.is_abandoned(f"{dead}-abc")
    lease = msgspec.structs.replace(Lease.own(Path()), start="0", namespace="7")
    assert lease.dead
    assert not msgspec.structs.replace(lease, namespace="8").dead


@pytest.mark.nightly
@pytest.mark.needs("namespaces", "sshd")
def test_a_partition_outlasts_other_runs_on_its_machines(tmp_path):
    hosts = Hosts(tmp_path, 2)
    spec = RunSpec(env="ssh", hosts=str(hosts.file), nodes=2)
    listed = msgspec.yaml.decode(hosts.file.read_bytes())
    for host in listed["hosts"]:
        host |= {"folder": f"{host['folder']}-other", "peer_port": 7199}
    other = tmp_path / "other.yaml"
    other.write_bytes(msgspec.yaml.encode(listed))

    async def partition_and_heal(cluster):
        await cluster.start_all()
        await cluster.release(await cluster.cut([("n1", "n0")]))

    async def main(cluster):
        await cluster.start_all()
        await cluster.cut([("n1", "n0")])
        rules = [line for line in hosts.filters(0).splitlines() if "SPLITBRAIN" in line and "-A" in line]
        assert any("DROP" in rule for rule in rules)
        with pytest.raises((UsageError, RemoteError), match="in use"):
            await asyncio.to_thread(run, partition_and_heal, spec, tmp_path / "refused")
        beside = msgspec.structs.replace(spec, hosts=str(other))
        await asyncio.to_thread(run, partition_and_heal, beside, tmp_path / "beside")
        assert await asyncio.to_thread(sweep_hosts, other, force=True) == (0, [])
        assert set(rules) <= set(hosts.filters(0).splitlines())

    try:
        run(main, spec, tmp_path / "first")
        assert "SPLITBRAIN" not in hosts.filters(0)
    finally:
        hosts.end()
