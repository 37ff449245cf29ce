"""Hosts over SSH: the port of faults, what goes wrong, that nothing stays behind (faults: test_ssh_containers)."""

from __future__ import annotations

import asyncio
import contextlib
import os
import re
import signal
import subprocess
import sys
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest
import yaml

from checkers.faults import faults as recorded_faults
from checkers.history import read
from harness.cli import main as command_line
from harness.diagnosis.run_summary import warned
from harness.errors import UsageError
from harness.live.cluster import LiveCluster
from harness.live.hosts.environment import hosts_of, no_filters, sweep_hosts
from harness.live.hosts.host import Lease
from harness.live.hosts.node import HostRunner
from harness.planning.plan import checked, looked_up
from harness.planning.spec import RunSpec
from harness.running.run import Outcome, execute
from harness.running.verdict.environment_warnings import environment_warnings
from nemeses.fault import Fault
from nemeses.registry import FAMILIES
from nemeses.schedule import Schedule
from tests.harness.live.clusters import Client, run, until
from tests.harness.live.played import bites, fault, has_secret_keys, proved
from tests.harness.live.ssh_hosts import Hosts
from tests.harness.live.sshd import loopback_hosts
from tests.text import mentions


@pytest.fixture(scope="module")
def hosts(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Hosts]:
    made = Hosts(tmp_path_factory.mktemp("hosts"), 5)
    yield made
    made.end()


def spec_on(hosts: Path, **fields: Any) -> RunSpec:
    given = {"nodes": 5, "time_limit": 5, "quiet": 2, "rate": 80, "seed": 11, **fields}
    return RunSpec(env="ssh", hosts=str(hosts), **given)


def played(hosts: Path, folder: Path, faults: Iterable[Fault], **fields: Any) -> Outcome:
    schedule = Schedule(faults=sorted(faults, key=lambda f: f.start_ms))
    spec = spec_on(hosts, **fields)
    return proved(folder, lambda: execute(spec, folder, schedule=schedule, report=False))


def left(hosts: Hosts) -> list[str]:
    """Return what runs left on the hosts: files, processes besides sshd, packet filters."""
    found = [str(path) for i in range(hosts.count) for path in hosts.place(i).glob("run*")]
    for i in range(hosts.count):
        for pid in hosts.processes(i):
            with contextlib.suppress(OSError):
                found.append(Path(f"/proc/{pid}/cmdline").read_text().replace("\0", " "))
        found += [line for line in hosts.filters(i).splitlines() if "SPLITBRAIN" in line]
    return [line for line in found if line and "sshd" not in line]


def nothing_left(hosts: Hosts) -> bool:
    """Wait until nothing is left: a session's shell ends a moment after its connection."""
    for _ in range(800):
        if not left(hosts):
            return True
        time.sleep(0.05)
    raise AssertionError(left(hosts))


def live_on(hosts: Hosts, main: Any, folder: Path, nodes: int = 3) -> LiveCluster:
    async def whole(cluster: LiveCluster) -> None:
        await cluster.start_all()
        await main(cluster)

    return run(whole, spec_on(hosts.file, nodes=nodes), folder)


# --- faults -----------------------------------------------------------------------------------------------------


@pytest.mark.nightly
@pytest.mark.needs("namespaces", "sshd")
def test_a_connection_that_is_lost_is_made_again_and_its_calls_have_no_answer(
    hosts: Hosts, tmp_path: Path
) -> None:
    async def main(cluster: LiveCluster) -> None:
        client = Client(cluster)
        await client.patient("n0", type="write", key=1, value=5)
        member = cluster.member("n0").runner
        assert isinstance(member, HostRunner)
        await cluster.pause("n0")
        waiting = asyncio.ensure_future(client.once("n0", 2, type="read", key=1))
        await asyncio.sleep(0.2)
        for client_of in member.machine.station._clients:
            client_of.close()
        await cluster.resume("n0")
        assert await waiting is None
        assert (await client.patient("n0", type="read", key=1))["value"] == 5
        assert (await cluster.observe())["n0"].incarnation == 1
        await cluster.kill("n0")
        assert (await cluster.observe())["n0"].exit_status == -9

    cluster = live_on(hosts, main, tmp_path / "run", nodes=1)
    assert [e.kind for e in cluster.world if e.node == "n0"][:3] == ["paused", "resumed", "killed"]
    assert nothing_left(hosts)


# --- what goes wrong ----------------------------------------------------------------------------------------------


@pytest.mark.nightly
@pytest.mark.needs("namespaces", "sshd")
def test_a_host_that_dies_counts_as_down_and_the_run_goes_on(
    hosts: Hosts, tmp_path: Path, capfd: pytest.CaptureFixture[str]
) -> None:
    async def main(cluster: LiveCluster) -> None:
        client = Client(cluster)
        await client.patient("n0", type="write", key=1, value=5)
        handle = await cluster.cut([("n0", "n2"), ("n2", "n0")])
        await asyncio.to_thread(hosts.die, 2)
        await client.patient("n0", type="write", key=1, value=6)
        await until(lambda: not cluster.up("n2"))
        assert (await cluster.observe())["n2"].exit_status is None
        await cluster.release(handle)
        await cluster.kill("n2")
        await cluster.start("n2")  # in vain, and said
        assert (await client.patient("n1", type="read", key=1))["value"] == 6
        await asyncio.to_thread(hosts.boot, 2)
        await cluster.start("n2")
        assert (await client.patient("n2", type="read", key=1))["value"] == 6

    try:
        cluster = live_on(hosts, main, tmp_path / "run")
    finally:
        if 2 not in hosts.daemons:
            hosts.boot(2)
    said = [line for line in capfd.readouterr().err.splitlines() if "host2" in line]
    assert len(said) == 2
    assert re.search(r"n2 .*down.*host2: .*Unable to connect", said[0])
    assert said[1].endswith("host2: reachable again")
    notes = [(e.kind, e.data) for e in cluster.world if e.node == "n2"]
    assert notes[0] == ("killed", {"exit_status": None})
    # the start in vain is nothing that the node did
    assert "panic" not in [kind for kind, _ in notes]
    assert nothing_left(hosts)


@pytest.mark.nightly
@pytest.mark.needs("namespaces", "sshd")
def test_a_node_that_was_paused_when_its_host_was_lost_is_restarted(hosts: Hosts, tmp_path: Path) -> None:
    def set_link(state: str) -> None:
        subprocess.run(["ip", "-n", hosts.switch, "link", "set", "v0", state], check=True)

    async def main(cluster: LiveCluster) -> None:
        await Client(cluster).patient("n0", type="write", key=1, value=5)
        await cluster.pause("n0")
        set_link("down")
        try:
            await until(lambda: not cluster.up("n0"))
            await cluster.resume("n0")
        finally:
            set_link("up")
        await until(lambda: cluster.serving("n0"))
        assert (await Client(cluster, "c2").patient("n0", type="read", key=1))["value"] == 5

    cluster = live_on(hosts, main, tmp_path / "run", nodes=1)
    assert "host0" in warned(environment_warnings(cluster.figures()["warnings"]))[0].why
    assert nothing_left(hosts)


@pytest.mark.nightly
@pytest.mark.needs("namespaces", "sshd")
def test_a_partition_stops_a_host_that_connects_from_another_address(hosts: Hosts, tmp_path: Path) -> None:
    second = f"{hosts.prefix}.200"
    subprocess.run(["ip", "-n", hosts.space(0), "address", "add", f"{second}/24", "dev", "eth0"], check=True)
    listed = yaml.safe_load(hosts.file.read_text())
    listed["hosts"][0]["address"] = second
    (path := tmp_path / "hosts.yaml").write_text(yaml.safe_dump(listed))
    assert not no_filters(hosts_of(spec_on(hosts.file, nodes=3)))
    assert mentions(no_filters(hosts_of(spec_on(path, nodes=3))), "host0", hosts.address(0), second)
    cut = [fault(500, 2500, "partition:explicit", ("n0",))]
    played(path, tmp_path / "run", cut, nodes=3, time_limit=3, system="gossip", workload="g-set")
    (partition,) = recorded_faults(read(tmp_path / "run" / "history.jsonl"))
    assert partition.took_effect
    assert partition.evidence["refused"]["n0>n1"] + partition.evidence["refused"]["n0>n2"] > 0


@pytest.mark.needs("namespaces", "sshd")
def test_a_noexec_directory_is_one_line(hosts: Hosts, tmp_path: Path) -> None:
    inside = ["nsenter", "-t", str(hosts.daemons[0].pid), "-m"]
    (mounted := tmp_path / "mounted").mkdir()
    listed = yaml.safe_load(hosts.file.read_text())
    listed["hosts"][0]["folder"] = str(mounted)
    (path := tmp_path / "hosts.yaml").write_text(yaml.safe_dump(listed))
    subprocess.run([*inside, "mount", "-t", "tmpfs", "-o", "noexec,size=100m", "tmpfs", mounted], check=True)
    try:
        with pytest.raises(UsageError, match=r"^host0: .*noexec.*`folder`"):
            checked(spec_on(path, nodes=1))
    finally:
        subprocess.run([*inside, "umount", mounted], check=True)


@pytest.mark.parametrize(
    ("change", "line"),
    [
        ({"key": "stranger"}, r"host0: .*root@100\.\S+:22: .*stranger.*not accepted"),
        ({"known_hosts": "config0"}, "host0: .*host key.*config0"),
        ({"known_hosts": "authorized_keys"}, "host0: .*host key.*authorized_keys"),
        ({"port": 1}, r"host0: .*root@100\.\S+:1: .*"),
    ],
)
@pytest.mark.needs("namespaces", "sshd")
def test_a_host_that_cannot_be_used_is_one_line(
    hosts: Hosts, tmp_path: Path, change: dict[str, Any], line: str, capsys: pytest.CaptureFixture[str]
) -> None:
    given = {k: str(hosts.folder / v) if isinstance(v, str) else v for k, v in change.items()}
    path = hosts.write(range(3), tmp_path / "hosts.yaml", **given)
    code = command_line(
        ["test", "--env", "ssh", "--hosts", str(path), "--nodes", "3", "--store", str(tmp_path / "store")]
    )
    assert code == 254
    said = capsys.readouterr().err.strip().splitlines()
    assert len(said) == 1
    assert re.search(line, said[0]), said


@pytest.mark.needs("namespaces", "sshd")
def test_a_full_disk_is_one_line(hosts: Hosts, tmp_path: Path) -> None:
    small = tmp_path / "small"
    small.mkdir()
    inside = ["nsenter", "-t", str(hosts.daemons[0].pid), "-m"]  # sshd's mounts are its own
    subprocess.run([*inside, "mount", "-t", "tmpfs", "-o", "size=1m", "tmpfs", small], check=True)
    try:
        path = hosts.write(range(1), tmp_path / "hosts.yaml")
        given = yaml.safe_load(path.read_text())
        given["hosts"][0]["folder"] = str(small / "splitbrain")
        path.write_text(yaml.safe_dump(given))
        with pytest.raises(UsageError, match=r"^host0: \S+splitbrain .*1 MB free.*50 MB"):
            checked(spec_on(path, nodes=1))
    finally:
        subprocess.run([*inside, "umount", small], check=True)


@pytest.mark.parametrize(
    ("fields", "line"),
    [
        ({"nodes": 6}, "6 nodes .*only 5"),
        ({"bin": "/bin/cat"}, "--bin .*SSH"),
    ],
)
@pytest.mark.needs("namespaces", "sshd")
def test_what_hosts_cannot_do_is_refused_before_the_run(
    hosts: Hosts, fields: dict[str, Any], line: str
) -> None:
    with pytest.raises(UsageError, match=line):
        checked(spec_on(hosts.file, **fields))


def test_without_a_hosts_file_there_is_no_run() -> None:
    with pytest.raises(UsageError, match="pass --hosts FILE"):
        checked(RunSpec(env="ssh"))


# --- nothing left behind --------------------------------------------------------------------------------------------


@pytest.mark.needs("namespaces", "sshd")
def test_what_a_killed_harness_left_is_swept_and_a_living_one_is_left_alone(
    hosts: Hosts, tmp_path: Path
) -> None:
    sweep_hosts(hosts.file)  # of runs that were refused, what they had begun elsewhere
    command = [sys.executable, "-m", "harness.cli", "test", "--env", "ssh", "--hosts", str(hosts.file)]
    more = [
        "--nodes",
        "2",
        "--nemesis",
        "partition",
        "--time-limit",
        "60",
        "--store",
        str(tmp_path / "store"),
    ]
    harness = subprocess.Popen([*command, *more], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        deadline = time.monotonic() + 60
        while "-j DROP" not in "".join(hosts.filters(i) for i in range(2)):
            assert harness.poll() is None
            assert time.monotonic() < deadline
            time.sleep(0.05)
        assert sweep_hosts(hosts.file) == (0, [])
        with pytest.raises(UsageError, match=rf"host0 is in use.*process {harness.pid} "):
            execute(spec_on(hosts.file, nodes=2), tmp_path / "second", report=False)
        assert any("-m nodes" in line for line in left(hosts))
    finally:
        os.kill(harness.pid, signal.SIGKILL)
        harness.wait()
    assert any("-m nodes" in line for line in left(hosts))
    assert command_line(["cluster", "sweep", "--hosts", str(hosts.file)]) == 0
    assert nothing_left(hosts)
    assert sweep_hosts(hosts.file) == (0, [])


@pytest.mark.nightly
@pytest.mark.needs("namespaces", "sshd")
def test_what_is_left_of_another_machine_s_harness_is_removed_when_asked(hosts: Hosts) -> None:
    hosts.place(0).mkdir(exist_ok=True)
    (hosts.place(0) / "run").mkdir()
    lease = Lease("another", 1, "1", "/somewhere")
    (hosts.place(0) / "run" / "lease").write_bytes(msgspec.json.encode(lease))
    assert sweep_hosts(hosts.file) == (0, [])
    assert command_line(["cluster", "sweep", "--hosts", str(hosts.file), "--force"]) == 0
    assert nothing_left(hosts)


# --- one machine, no root -------------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def loopback(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """Write a hosts file with three "hosts" that are this machine."""
    with loopback_hosts(tmp_path_factory.mktemp("loopback"), 3) as path:
        yield path


@pytest.mark.nightly
@pytest.mark.needs("sshd")
def test_hosts_that_are_one_machine_can_do_everything_without_root(loopback: Path, tmp_path: Path) -> None:
    """Relays cut the links, as packets do not show who sent them."""
    spec = spec_on(loopback, nodes=3)
    assert mentions(no_filters(hosts_of(spec)), "me0", "127.0.0.1", "loopback")
    assert looked_up(spec).environment.faults(looked_up(spec)) >= FAMILIES.keys()
    faults = [
        fault(400, 1000, "kill:one", ("n0",)),
        fault(2200, 2900, "pause:one", ("n1",)),
        fault(3200, 4000, "partition:isolated-leader", "leader"),
        fault(4300, 5000, "link:loss", "all", loss_ppm=300_000),
        fault(5300, 6000, "power-loss:one", ("n2",)),
    ]
    outcome = played(loopback, tmp_path / "run", faults, nodes=3, time_limit=7.5)
    assert bites(outcome) == dict.fromkeys(("kill", "pause", "partition", "link", "power-loss"), (1, 1))
    assert not list(loopback.parent.glob("host*/run*"))


@pytest.mark.nightly
@pytest.mark.needs("sshd")
def test_hosts_may_speak_ipv6_with_one_another(loopback: Path, tmp_path: Path) -> None:
    listed = yaml.safe_load(loopback.read_text())
    for host in listed["hosts"]:
        host["address"] = "::1"
    path = tmp_path / "hosts.yaml"
    path.write_text(yaml.safe_dump(listed))
    assert "IPv6" in no_filters(hosts_of(spec_on(path, nodes=3)))
    faults = [fault(800, 1600, "partition:isolated-leader", "leader")]
    outcome = played(path, tmp_path / "run", faults, nodes=3, time_limit=3)
    assert outcome.verdict == "valid"
    assert bites(outcome) == {"partition": (1, 1)}


@pytest.mark.nightly
@pytest.mark.needs("namespaces", "sshd")
def test_spares_on_hosts_take_the_place_of_members(hosts: Hosts, tmp_path: Path) -> None:
    turnover = Fault(start_ms=1500, stop_ms=8000, family="membership", shape="turnover", target="all")
    outcome = played(hosts.file, tmp_path, [turnover], nodes=3, spares=2, time_limit=10, rate=20)
    assert outcome.verdict == "valid", [r.why for r in outcome.results if r.why]
    assert outcome.summary["bite"]["membership"]["bit"] == 1


@pytest.mark.nightly
@pytest.mark.needs("namespaces", "sshd")
def test_validators_on_hosts_sign_with_keys_of_their_own(hosts: Hosts, tmp_path: Path) -> None:
    played(hosts.file, tmp_path / "run", [], system="bft", nodes=4, time_limit=2, rate=20)
    assert has_secret_keys(tmp_path / "run")
    assert nothing_left(hosts)
