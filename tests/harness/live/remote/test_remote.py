"""What every ``Remote`` does, on all of them; and what goes wrong over SSH, in one line each."""

from __future__ import annotations

import contextlib
import socket
import subprocess
import threading
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import docker
import pytest

from harness.errors import UsageError
from harness.live.containers.base import BASE
from harness.live.remote.container import ContainerRemote, namespaces
from harness.live.remote.hosts_file import Host, read_hosts
from harness.live.remote.local import LocalRemote, PipeStream
from harness.live.remote.port import Remote, RemoteError, UnknownOutcomeError, checked
from harness.live.remote.shell import Shell
from harness.live.remote.ssh import SshRemote
from tests.harness.live.sshd import Sshd

KINDS = {"local": [], "container": ["docker"], "namespaces": ["docker", "root"], "ssh": ["sshd"]}
"""kind of ``Remote`` -> what it needs"""


@pytest.fixture(scope="module")
def sshd(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Sshd]:
    daemon = Sshd(tmp_path_factory.mktemp("sshd"))
    daemon.start()
    yield daemon
    daemon.stop()


def host_of(sshd: Sshd, **changes: object) -> Host:
    given = {
        "name": "n0",
        "host": "127.0.0.1",
        "port": sshd.port,
        "user": sshd.user,
        "key": str(sshd.key),
        "known_hosts": str(sshd.known_hosts),
    }
    return Host(**{**given, **changes})  # type: ignore[arg-type]


@pytest.fixture(
    scope="module", params=[pytest.param(kind, marks=pytest.mark.needs(*KINDS[kind])) for kind in KINDS]
)
def connect(
    request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory
) -> Iterator[Callable[[], Remote | None]]:
    if request.param == "local":
        yield lambda: LocalRemote("n0")
    elif request.param == "ssh":
        daemon = Sshd(tmp_path_factory.mktemp("sshd"))
        daemon.start()
        yield lambda: SshRemote(host_of(daemon))
        daemon.stop()
    else:
        with contextlib.closing(docker.from_env()) as client:
            labels = {"splitbrain.test": "remote"}
            box = client.containers.run(BASE, ["sleep", "600"], detach=True, labels=labels, init=True)
            box.reload()
            if request.param == "container":
                yield lambda: ContainerRemote("n0", box)
            else:
                yield lambda: namespaces("n0", box)
            box.remove(force=True)


@pytest.fixture
def remote(connect: Callable[[], Any]) -> Iterator[Remote]:
    made = connect()
    if made is None:
        pytest.skip("the engine is on another machine")
    yield made
    made.close()


def test_a_script_gives_its_output_and_status(remote: Remote) -> None:
    done = remote.run("echo one; echo two >&2; exit 3")
    assert done.status == 3
    assert done.output == b"one\ntwo\n"
    assert remote.run("printf x").output == b"x"


def test_scripts_leave_nothing_to_one_another(remote: Remote) -> None:
    remote.run("cd /usr; x=1; exit 0")
    assert remote.run("echo ${x:-none}; pwd").text.splitlines()[0] == "none"
    assert remote.run("cat").output == b""


def test_output_that_looks_like_an_answer_is_output(remote: Remote) -> None:
    assert remote.run("printf '\\nsplitbrain-0 0\\n'; exit 1").status == 1
    assert len(remote.run("head -c 300000 /dev/zero | tr '\\0' a").output) == 300_000


def test_a_failure_is_told_with_its_last_line(remote: Remote) -> None:
    with pytest.raises(RemoteError, match=r"n0: .*exited with status 4: sorry"):
        checked(remote, "echo sorry; exit 4")


def test_a_hanging_script_is_of_unknown_outcome_and_the_next_one_runs(remote: Remote) -> None:
    with pytest.raises(UnknownOutcomeError, match="no response within"):
        remote.run("sleep 5", timeout_s=0.3)
    assert remote.run("echo again").text == "again\n"


def test_many_threads_share_one(remote: Remote) -> None:
    got: list[str] = []
    threads = [
        threading.Thread(target=lambda i=i: got.append(remote.run(f"echo {i}").text)) for i in range(8)
    ]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert sorted(got) == [f"{i}\n" for i in range(8)]


def test_a_lost_shell_is_opened_again_for_what_may_be_repeated(remote: Remote) -> None:
    remote.run("true")
    killed = "kill -9 $PPID" if isinstance(remote, SshRemote) else "kill -9 $$"
    with pytest.raises(UnknownOutcomeError, match="connection was lost"):
        remote.run(killed)
    assert remote.run("echo back", repeatable=True).text == "back\n"


# --- what goes wrong over SSH ---------------------------------------------------------------------------------


def test_what_a_profile_prints_at_the_log_in_is_no_output() -> None:
    shell = Shell("n0", lambda: PipeStream(["sh", "-c", "echo Welcome; printf 'no newline'; exec sh"]))
    assert [shell.run("echo here").text for _ in range(2)] == ["here\n"] * 2
    shell.close()


@pytest.mark.needs("sshd")
def test_files_go_there_and_back(sshd: Sshd, tmp_path: Path) -> None:
    data = bytes(range(256)) * 500
    (tmp_path / "here").write_bytes(data)
    with contextlib.closing(SshRemote(host_of(sshd))) as remote:
        folder = remote.run("mktemp -d").text.strip()
        remote.put(tmp_path / "here", f"{folder}/there")
        remote.get(f"{folder}/there", tmp_path / "back")
        checked(remote, f"rm -r {folder}")
        assert (tmp_path / "back").read_bytes() == data
        with pytest.raises(RemoteError, match="n0: cannot read /no/such"):
            remote.get("/no/such", tmp_path / "x")
        with pytest.raises(RemoteError, match="n0: cannot write /no/such/place"):
            remote.put(tmp_path / "here", "/no/such/place")


@pytest.mark.needs("docker")
@pytest.mark.parametrize("connect", ["container"], indirect=True)
def test_a_file_is_fetched_from_a_container(remote: ContainerRemote, tmp_path: Path) -> None:
    checked(remote, "echo text >/there")
    remote.get("/there", tmp_path / "back")
    assert (tmp_path / "back").read_text() == "text\n"
    with pytest.raises(RemoteError, match="n0: cannot read /no/such"):
        remote.get("/no/such", tmp_path / "x")


@pytest.mark.needs("sshd")
def test_a_wrong_key_is_one_line(sshd: Sshd) -> None:
    remote = SshRemote(host_of(sshd, key=str(sshd.stranger)))
    with pytest.raises(RemoteError, match=r"127.0.0.1:\d+: .*stranger.*not accepted"):
        remote.run("true")


@pytest.mark.needs("sshd")
def test_an_unknown_host_is_refused(sshd: Sshd, tmp_path: Path) -> None:
    (tmp_path / "empty").touch()
    remote = SshRemote(host_of(sshd, known_hosts=str(tmp_path / "empty")))
    with pytest.raises(RemoteError, match=r"host key is not.*empty"):
        remote.run("true")


@pytest.mark.needs("sshd")
def test_a_changed_host_key_is_refused(sshd: Sshd, tmp_path: Path) -> None:
    kind, key = sshd.stranger.with_suffix(".pub").read_text().split()[:2]
    (tmp_path / "other").write_text(f"[127.0.0.1]:{sshd.port} {kind} {key}\n")
    remote = SshRemote(host_of(sshd, known_hosts=str(tmp_path / "other")))
    with pytest.raises(RemoteError, match=r"does not match.*other"):
        remote.run("true")


@pytest.mark.nightly
@pytest.mark.needs("sshd")
def test_log_ins_that_are_dropped_at_random_are_tried_again(tmp_path: Path) -> None:
    busy = Sshd(tmp_path, "MaxStartups 2:60:6\n")
    busy.start()
    remotes = [SshRemote(host_of(busy, name=f"n{i}")) for i in range(12)]
    try:
        with ThreadPoolExecutor(len(remotes)) as threads:
            said = list(threads.map(lambda remote: remote.run("echo here").text, remotes))
        assert said == ["here\n"] * len(remotes)
    finally:
        for remote in remotes:
            remote.close()
        busy.stop()


@pytest.mark.needs("sshd")
def test_a_key_that_only_an_agent_can_open_says_so(
    sshd: Sshd, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    key = tmp_path / "locked"
    subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "secret", "-f", key], check=True)
    with pytest.raises(RemoteError, match=r"locked .*passphrase.*agent"):
        SshRemote(host_of(sshd, key=str(key))).run("true")


@pytest.mark.needs("sshd")
def test_an_unreachable_host_is_one_line(sshd: Sshd) -> None:
    remote = SshRemote(host_of(sshd, port=1))
    with pytest.raises(RemoteError, match=r"n0: .*@127.0.0.1:1: .*"):
        remote.run("true")


@pytest.mark.needs("sshd")
def test_a_jump_host_is_gone_through(sshd: Sshd) -> None:
    remote = SshRemote(host_of(sshd), jump=host_of(sshd))
    with contextlib.closing(remote):
        assert remote.run("echo far").text == "far\n"


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("hosts: []", "expected a hosts file"),
        ("hosts: [{name: n0}]", "hosts\\[0\\]: .*host"),
        ("hosts: [{name: n0, host: a, prot: 3}]", "mean 'port'"),
        ("hosts: [{name: n0, host: a}, {name: n0, host: b}]", "'n0' is listed twice"),
        ("hosts: [{name: n0, host: a, port: 99999}]", "hosts\\[0\\].port"),
    ],
)
def test_a_wrong_hosts_file_is_one_line(text: str, words: str, tmp_path: Path) -> None:
    path = tmp_path / "hosts.yaml"
    path.write_text(text)
    with pytest.raises(UsageError, match=words):
        read_hosts(path)


def test_defaults_of_a_hosts_file(tmp_path: Path) -> None:
    path = tmp_path / "hosts.yaml"
    path.write_text(
        "hosts: [{name: n0, host: a}, {name: n1, host: b, user: me}]\ndefaults: {user: you, sudo: true}"
    )
    hosts = read_hosts(path).hosts
    assert [(h.user, h.sudo) for h in hosts] == [("you", True), ("me", True)]


@pytest.mark.nightly
def test_a_refused_connection_is_tried_three_times(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    pauses: list[float] = []
    monkeypatch.setattr("harness.live.remote.ssh.time", SimpleNamespace(sleep=pauses.append))
    (tmp_path / "known").touch()
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        host = Host(
            name="n0", host="127.0.0.1", port=deaf.getsockname()[1], known_hosts=str(tmp_path / "known")
        )
        with pytest.raises(RemoteError, match="cannot reach"):
            SshRemote(host).run("true")
    assert len(pauses) == 2
