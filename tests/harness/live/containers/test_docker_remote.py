"""Engines on another machine, through ssh:// and tcp://: runs as on one of this machine, and what may go wrong."""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import socket
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Any

import pytest

from harness.cli import main as command_line
from harness.live.cluster import LiveCluster
from harness.live.containers.base import BASE
from harness.live.containers.engine import LABEL
from harness.planning.spec import RunSpec
from tests.harness.live.clusters import Client, run
from tests.harness.live.containers.leftovers import HARNESS, ROOT, TRAP, left, things
from tests.harness.live.engines import held_engine
from tests.harness.live.played import bites, fault, played, valid
from tests.harness.live.remote_engine import Elsewhere

pytestmark = [pytest.mark.nightly, pytest.mark.needs("dockerd", "sshd", "openssl")]

FILTERS = "splitbrain-test-iptables"
CHUNK = 1 << 16


@pytest.fixture(scope="module")
def machine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Elsewhere]:
    made = Elsewhere(tmp_path_factory.mktemp("elsewhere"))
    try:
        with held_engine(tmp_path_factory) as client:
            made.load(client)
        yield made
    finally:
        made.end()


@pytest.fixture
def there(machine: Elsewhere) -> Iterator[Any]:
    """Yield a client of the other machine's engine, on which a test must leave nothing."""
    client = machine.client()
    yield client
    assert not client.containers.list(all=True)
    assert {network.name for network in client.networks.list()} == {"bridge", "host", "none"}
    client.close()


@pytest.fixture
def by_ssh(machine: Elsewhere, monkeypatch: pytest.MonkeyPatch) -> str:
    """Use the other machine's engine through ssh, and return its address."""
    monkeypatch.setenv("PATH", f"{machine.folder / 'bin'}:{os.environ['PATH']}")
    monkeypatch.setenv("DOCKER_HOST", machine.ssh_url)
    return machine.ssh_url


@pytest.fixture
def by_tls(machine: Elsewhere, monkeypatch: pytest.MonkeyPatch) -> str:
    monkeypatch.setenv("DOCKER_HOST", machine.tls_url)
    monkeypatch.setenv("DOCKER_TLS_VERIFY", "1")
    monkeypatch.setenv("DOCKER_CERT_PATH", str(machine.folder / "certificates"))
    return machine.tls_url


# --- every fault ----------------------------------------------------------------------------------------


@pytest.mark.parametrize(("way", "partitions"), [("by_ssh", "relays"), ("by_tls", "packet filter")])
def test_faults_of_every_family_are_valid_and_bite(
    there: Any, tmp_path: Path, request: pytest.FixtureRequest, way: str, partitions: str
) -> None:
    """The nodes' image has all the programs that this needs, and no port has to be open."""
    request.getfixturevalue(way)
    (tmp_path / "image").mkdir()
    base = with_iptables(there, tmp_path / "image") if partitions == "packet filter" else BASE
    faults = [
        fault(500, 1400, "partition:isolated-leader", "leader"),
        fault(2300, 3200, "kill:leader", "leader"),
        fault(4500, 5200, "pause:one", ("n1",)),
        fault(5500, 6200, "link:loss", "all", loss_ppm=300_000),
        fault(6500, 7300, "clock:jump", ("n2", "n3"), offset_ms=60_000),
        fault(7600, 8800, "disk:slow", ("n0", "n1"), delay_us=50_000),
        fault(9100, 10_000, "power-loss:one", ("n4",)),
        fault(11_500, 12_500, "resource:slow-cpu", "all", percent=20),
        fault(13_000, 13_900, "disk:bit-flip", ("n3",), position_ppm=400_000),
    ]
    outcome = valid("docker", tmp_path / "run", faults, time_limit=15.5, options={"base_image": base})
    once = dict.fromkeys(("partition", "kill", "pause", "link", "clock", "power-loss", "resource"), (1, 1))
    assert bites(outcome) == {**once, "disk": (2, 2)}
    assert outcome.summary["world"]["means"] == {"partition": partitions, "link": "relays"}
    for name in ("n0", "n1", "n2", "n3", "n4"):
        folder = tmp_path / "run" / "nodes" / name
        assert (folder / "data" / "wal").exists()
        assert '"event":"listening"' in (folder / "stderr.log").read_text()


def test_its_clock_is_turned_into_ours(there: Any, by_tls: str, tmp_path: Path) -> None:
    """The other machine's monotonic clock differs by more than a day."""
    del there, by_tls
    faults = [fault(800, 1600, "kill:leader", "leader")]
    outcome = valid("docker", tmp_path / "run", faults, nodes=3, time_limit=3)
    judged = {result.checker: result for result in outcome.results}
    assert "not_judged" not in judged["raft-invariants"].coverage
    times = [json.loads(line)["time"] for line in (tmp_path / "run" / "trace.jsonl").open()]
    assert max(abs(time) for time in times) < 600 * 10**9


def test_a_planted_bug_is_caught(there: Any, by_ssh: str, tmp_path: Path) -> None:
    """The bug loses writes that were acknowledged before a sync. Most power losses hit some."""
    del there, by_ssh
    faults = [
        fault(1500, 5600, "disk:slow", "all", delay_us=100_000),
        fault(2500, 2900, "power-loss:all", "all"),
        fault(5000, 5400, "power-loss:all", "all"),
    ]
    bug = {"bug": "acknowledges-before-sync", "stop_on_violation": True}
    seen: set[str] = set()
    for seed in range(8):
        if "CommittedIsDurable" not in seen:
            outcome = played("docker", tmp_path / str(seed), faults, nodes=3, time_limit=7, seed=seed, **bug)
            seen = {a.type for result in outcome.results for a in result.anomalies}
    assert "CommittedIsDurable" in seen


# --- what goes wrong in a run ---------------------------------------------------------------------------


def test_a_connection_that_is_lost_is_made_again_and_its_calls_have_no_answer(
    there: Any, by_ssh: str, tmp_path: Path
) -> None:
    del there, by_ssh

    async def main(cluster: LiveCluster) -> None:
        await cluster.start_all()
        client = Client(cluster)
        await client.patient("n0", type="write", key=1, value=5)
        for pid in ssh_of(os.getpid()):
            os.kill(pid, signal.SIGKILL)
        assert (await client.patient("n0", type="read", key=1))["value"] == 5
        assert (await cluster.observe())["n0"].incarnation == 1
        await cluster.kill("n0")
        assert (await cluster.observe())["n0"].exit_status == -9

    run(main, RunSpec(env="docker", nodes=3), tmp_path)


def ssh_of(harness: int) -> list[int]:
    """Return the ssh processes through which a harness reaches its engines' sockets."""
    found = subprocess.run(
        ["pgrep", "-P", str(harness), "-f", "StreamLocal"], capture_output=True, text=True, check=False
    )
    return [int(pid) for pid in found.stdout.split()]


@pytest.mark.parametrize("way", ["by_ssh", "by_tls"])
def test_an_engine_that_goes_away_ends_the_run_in_one_line(
    machine: Elsewhere, tmp_path: Path, request: pytest.FixtureRequest, way: str
) -> None:
    """The record is kept, and leftovers are removed when the engine is back."""
    url = request.getfixturevalue(way)
    flags = [
        "--nodes",
        "3",
        "--time-limit",
        "600",
        "--nemesis",
        "partition,kill",
        "--store",
        str(tmp_path / "store"),
    ]
    harness = subprocess.Popen(
        [sys.executable, "-m", "harness.cli", "test", "--env", "docker", *flags],
        cwd=ROOT,
        stdout=subprocess.PIPE,
        stderr=subprocess.PIPE,
        text=True,
    )

    def recorded() -> list[dict[str, Any]]:
        lines = [line for path in tmp_path.glob("store/*/*/history.jsonl") for line in path.open()]
        return [json.loads(line) for line in lines if line.endswith("\n")]

    try:
        until(lambda: sum(op["type"] == "ok" for op in recorded()) > 50)
    finally:
        machine.die()
    try:
        _, said = harness.communicate()
        assert harness.returncode == 254, said
        assert re.fullmatch(
            f"splitbrain: docker: .*{url} .*stopped responding.*splitbrain cluster sweep\n", said
        ), said
        assert any(op["type"] == "info" for op in recorded())
    finally:
        machine.boot()
    client = machine.client()
    assert len(client.containers.list(all=True)) == 3
    assert command_line(["cluster", "sweep"]) == 0
    assert not client.containers.list(all=True)
    client.close()


@pytest.mark.parametrize(
    ("point", "count"),
    [
        ("harness.live.containers.network:RunNetwork.create", 2),
        ("harness.live.hosts.relays:Relay.set_faults", 3),
        ("harness.live.hosts.host:Machine.collect", 2),
    ],
)
def test_a_killed_harness_leaves_nothing_once_swept(
    there: Any, by_ssh: str, tmp_path: Path, point: str, count: int, capsys: pytest.CaptureFixture[str]
) -> None:
    del by_ssh
    harness = subprocess.Popen(
        [sys.executable, "-c", TRAP + HARNESS, str(tmp_path / "run"), BASE, point, str(count)],
        cwd=ROOT,
        stderr=subprocess.PIPE,
        start_new_session=True,
    )
    _, said = harness.communicate(timeout=240)
    assert harness.returncode == -signal.SIGKILL, said.decode()[-1000:]
    assert {thing.split()[0] for thing in things(there, harness.pid)} >= {"Network"}
    assert command_line(["cluster", "sweep"]) == 0
    assert capsys.readouterr().out.startswith("removed: ")
    assert left(there, harness.pid) == set()


def until(done: Callable[[], bool]) -> None:
    for _ in range(2400):
        if done():
            return
        time.sleep(0.05)
    raise AssertionError("it never came")


# --- what else there is to do with it -------------------------------------------------------------------


def test_a_cluster_to_play_with(
    there: Any,
    by_ssh: str,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
) -> None:
    del by_ssh
    monkeypatch.chdir(tmp_path)
    assert command_line(["cluster", "up", "--nodes", "3"]) == 0
    try:
        rows = [line.split() for line in capsys.readouterr().out.splitlines()[1:4]]
        assert [row[2] for row in rows].count("leader") == 1
        assert all(row[-2].startswith("127.0.0.1:") for row in rows)
        assert command_line(["cluster", "inject", "kill:n0"]) == 0
        assert capsys.readouterr().out.count("running") == 2
        assert command_line(["cluster", "heal"]) == 0
        capsys.readouterr()
        assert command_line(["cluster", "replace", "n1"]) == 0
        assert capsys.readouterr().out.count("running") == 3
    finally:
        assert command_line(["cluster", "down"]) == 0
    assert not there.containers.list(all=True, filters={"label": LABEL})


def test_contexts_are_found_as_the_docker_command_finds_them(
    machine: Elsewhere, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """One user has no config.json yet, another one has."""
    monkeypatch.delenv("DOCKER_HOST", raising=False)
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    monkeypatch.setenv("PATH", f"{machine.folder / 'bin'}:{os.environ['PATH']}")
    held = machine.folder / "certificates"
    files = ",".join(f"{name}={held / name}.pem" for name in ("ca", "cert", "key"))
    ways = {"tls": f"host={machine.tls_url},{files}", "ssh": f"host={machine.ssh_url}"}
    for name, way in ways.items():
        subprocess.run(
            ["docker", "context", "create", name, "--docker", way], check=True, capture_output=True
        )
        monkeypatch.setenv("DOCKER_CONTEXT", name)
        assert command_line(["cluster", "image"]) == 0
        assert capsys.readouterr().out.startswith("splitbrain-node:")
    monkeypatch.delenv("DOCKER_CONTEXT")
    subprocess.run(["docker", "context", "use", "ssh"], check=True, capture_output=True)
    monkeypatch.setenv("PATH", "/nowhere")
    assert command_line(["cluster", "image"]) == 254
    assert re.fullmatch(r"splitbrain: docker: .*run ssh.*\n", capsys.readouterr().err)


# --- what is refused, in one line -----------------------------------------------------------------------


@pytest.mark.parametrize(
    ("more", "line"),
    [
        (["--option", "links=gateway"], "options.links: `gateway` .*local Docker engine"),
        (["--option", "link_faults=netem"], "options.link_faults: `netem` .*local Docker engine"),
        (
            ["--system", "redis"],
            r"docker: redis .*local.*ssh://\S+",
        ),
    ],
)
def test_what_it_cannot_do_is_refused_before_the_run(
    by_ssh: str, tmp_path: Path, more: list[str], line: str, capsys: pytest.CaptureFixture[str]
) -> None:
    del by_ssh
    assert refused(["test", "--env", "docker", "--store", str(tmp_path / "store"), *more], line, capsys)
    assert not (tmp_path / "store").exists()


def refused(arguments: list[str], line: str, capsys: pytest.CaptureFixture[str]) -> bool:
    assert command_line(arguments) == 254
    said = capsys.readouterr().err
    assert re.fullmatch(f"splitbrain: {line}\n", said), said
    return True


def test_a_host_whose_key_is_not_known_is_refused(
    machine: Elsewhere, by_ssh: str, capsys: pytest.CaptureFixture[str]
) -> None:
    """The user's own ssh settings do not change that."""
    known = machine.folder / "known_hosts"
    settings = machine.folder / "ssh_config"
    before, kept = known.read_text(), settings.read_text()
    other = (machine.folder / "key.pub").read_text().split()[1]
    try:
        settings.write_text(kept + "StrictHostKeyChecking no\n")
        for text in ("", f"{machine.address} ssh-ed25519 {other}\n"):
            known.write_text(text)
            line = rf"docker: cannot reach the engine at {by_ssh}: Host key verification failed\."
            assert refused(["cluster", "sweep"], line, capsys)
    finally:
        known.write_text(before)
        settings.write_text(kept)


def test_an_engine_that_is_not_where_it_should_be_is_one_line(
    by_ssh: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setenv("DOCKER_HOST", f"{by_ssh}/run/none.sock")
    line = rf"docker: cannot reach the engine at {by_ssh}/run/none.sock: "
    line += r"cannot open /run/none.sock on the remote host: .*"
    assert refused(["cluster", "sweep"], line, capsys)


# --- an engine without TLS, which is this machine's -----------------------------------------------------


class Forwarder:
    """A port on the loopback that forwards to the engine's socket."""

    def __init__(self, path: str) -> None:
        self._path = path
        self._server = socket.create_server(("127.0.0.1", 0))
        self.address = f"tcp://127.0.0.1:{self._server.getsockname()[1]}"
        self.connections = 0
        threading.Thread(target=self._accept, daemon=True).start()

    def close(self) -> None:
        self._server.close()

    def _accept(self) -> None:
        with suppress(OSError):
            while True:
                near, _ = self._server.accept()
                self.connections += 1
                threading.Thread(target=self._serve, args=(near,), daemon=True).start()

    def _serve(self, near: socket.socket) -> None:
        with near, socket.socket(socket.AF_UNIX) as engine:
            engine.connect(self._path)
            back = threading.Thread(target=self._pass_on, args=(engine, near), daemon=True)
            back.start()
            self._pass_on(near, engine)
            back.join()

    @staticmethod
    def _pass_on(source: socket.socket, target: socket.socket) -> None:
        with suppress(OSError):
            while data := source.recv(CHUNK):
                target.sendall(data)
        with suppress(OSError):
            target.shutdown(socket.SHUT_WR)


def test_without_tls(
    tmp_path_factory: pytest.TempPathFactory, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """An engine over TCP counts as one on another machine, wherever it is."""
    with held_engine(tmp_path_factory) as local:
        url = local.api.base_url
        path = "/var/run/docker.sock" if "localhost" in url else url.removeprefix("http+unix:/")
        forwarder = Forwarder(path)
        monkeypatch.setenv("DOCKER_HOST", forwarder.address)
        faults = [
            fault(500, 1500, "partition:isolated-leader", "leader"),
            fault(2500, 3500, "kill:leader", "leader"),
        ]
        try:
            outcome = valid("docker", tmp_path / "run", faults, nodes=3, time_limit=5)
        finally:
            forwarder.close()
    assert bites(outcome) == {"partition": (1, 1), "kill": (1, 1)}
    assert forwarder.connections > 0


def with_iptables(client: Any, folder: Path) -> str:
    """Build the base image with this machine's iptables, as both are of one release. Returns its name."""
    program = Path(str(shutil.which("iptables-restore"))).resolve()
    needed = subprocess.run(["ldd", program], capture_output=True, text=True, check=True).stdout
    files = {program} | {Path(word) for word in needed.split() if word.startswith("/lib")}
    extensions = next(Path("/usr/lib").glob("*/xtables"))
    root = folder / "root"
    for file in files:
        target = root / str(file.resolve() if file == program else file).lstrip("/")
        target.parent.mkdir(parents=True, exist_ok=True)
        shutil.copyfile(file, target)
        target.chmod(0o755)
    shutil.copytree(extensions, root / str(extensions).lstrip("/"))
    names = ("iptables", "iptables-save", "iptables-restore")
    links = " && ".join(f"ln -sf {program} /usr/sbin/{name}" for name in names)
    # /lib is a link in the image, which a folder must not replace
    (folder / "Dockerfile").write_text(
        f"FROM {BASE}\nCOPY root /opt/iptables\nRUN cp -r /opt/iptables/lib*/. /lib/ 2>/dev/null; "
        f"cp -r /opt/iptables/usr/. /usr/ && {links}\n"
    )
    client.images.build(path=str(folder), tag=FILTERS, rm=True, forcerm=True)
    return FILTERS
