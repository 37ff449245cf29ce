"""Power losses of foreign systems: folders over FUSE, what they lose, and that no mount outlives its harness."""

from __future__ import annotations

import asyncio
import os
import signal
import socket
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import pytest

from harness.cli import main as command_line
from harness.errors import UsageError
from harness.live.errors import StartError
from harness.live.faults import lazyfs
from harness.live.faults.lazyfs import Lossy, mounts, settle, sweep
from harness.live.leftovers import SCRATCH, owner_name, sweep_files
from harness.planning.plan import checked
from harness.planning.spec import RunSpec
from tests.harness.live.third_party.runs import bit, result, run
from tests.text import mentions

DEADLINE_S = 60
EXITED = "0-" + owner_name().partition("-")[2]
"""the name of an owner in this PID namespace that is not running"""


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    made = tmp_path / "n0" / "data"
    made.mkdir(parents=True)
    return made


def until(holds: Any) -> None:
    deadline = time.monotonic() + DEADLINE_S
    while not holds():
        assert time.monotonic() < deadline
        time.sleep(0.05)


def mounted(folder: Path) -> bool:
    return any(at == folder for at, _ in mounts())


WRITER = """
import mmap, os, sys
os.chdir(sys.argv[1])
def make(name, flags=0): return os.open(name, os.O_RDWR | os.O_CREAT | flags)
log, pages, unsynced, direct = make("log"), make("pages"), make("unsynced"), make("direct", os.O_DSYNC)
os.write(log, b"synced;"); os.fsync(log); os.write(log, b"written")
os.ftruncate(pages, 8192)
mapped = mmap.mmap(pages, 8192)
mapped[:6] = b"synced"; mapped.flush(); mapped[4096:4103] = b"written"
os.write(unsynced, b"x" * 100_000)
os.write(direct, b"at once")
os.rename("old", "new"); os.unlink("other")
print("ready", *sorted(os.listdir()), flush=True)
sys.stdin.read()
"""


def write_and_die(folder: Path) -> str:
    command = [sys.executable, "-c", WRITER, str(folder)]
    with subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as writer:
        assert writer.stdout is not None
        said = writer.stdout.readline()
        writer.kill()
    return said


async def lose_while_writing(folder: Path) -> tuple[str, dict[str, int]]:
    disk = Lossy("n0", folder)
    await disk.open()
    try:
        said = await asyncio.to_thread(write_and_die, folder)
        lost = await disk.lose(1)
        assert mounted(folder)
    finally:
        await disk.close()
    return said, lost


@pytest.mark.needs("fuse")
def test_a_killed_process_leaves_what_it_synced_and_no_more(folder: Path) -> None:
    for name in ("old", "other"):
        (folder / name).write_text(name)
    said, lost = asyncio.run(lose_while_writing(folder))
    assert said.split() == ["ready", "direct", "log", "new", "pages", "unsynced"]
    assert not mounted(folder)
    assert not (folder.parent / "limbo").exists()
    assert (folder / "log").read_bytes() in [b"synced;" + b"written"[:n] for n in range(8)]
    assert (folder / "pages").read_bytes()[:6] == b"synced"
    assert (folder / "direct").read_bytes() == b"at once"
    assert lost["lost_bytes"] > 0
    assert sum(file["lost_bytes"] for file in lost["files"]) == lost["lost_bytes"]
    assert lost["syncs"] >= 3
    # the rename and the unlink were in the journal that the O_DSYNC write did not ask for, or just made it
    assert sorted(p.name for p in folder.iterdir() if p.name in ("old", "other", "new")) in [
        ["new"],
        ["old", "other"],
    ]


@pytest.mark.nightly
@pytest.mark.needs("fuse", "namespaces")
def test_a_copy_of_the_mount_in_another_namespace_does_not_block_a_power_loss(folder: Path) -> None:
    async def main() -> dict[str, int]:
        disk = Lossy("n0", folder)
        await disk.open()
        (folder / "unsynced").write_text("data")
        other = await asyncio.create_subprocess_exec(
            "unshare", "--mount", "sh", "-c", "echo; exec sleep 60", stdout=subprocess.PIPE
        )
        try:
            await other.stdout.readline()
            lost = await disk.lose(1)
            assert mounted(folder)
            return lost
        finally:
            other.kill()
            await other.wait()
            await disk.close()

    assert asyncio.run(main())["lost_bytes"] == 4
    assert not mounted(folder)


@pytest.mark.needs("fuse")
def test_what_a_member_is_given_is_durable(folder: Path) -> None:
    async def main() -> dict[str, int]:
        disk = Lossy("n0", folder)
        await disk.open()
        try:
            (folder / "sub").mkdir()
            (folder / "sub" / "server.conf").write_text("port 1")
            settle(folder)
            return await disk.lose(3)
        finally:
            await disk.close()

    assert asyncio.run(main())["lost_bytes"] == 0
    assert (folder / "sub" / "server.conf").read_text() == "port 1"


HARNESS = """
import asyncio, sys
from pathlib import Path
from harness.live.faults.lazyfs import Lossy
async def main():
    disk = Lossy("n0", Path(sys.argv[1]))
    await disk.open()
    print(disk._process.pid, flush=True)
    await asyncio.to_thread(sys.stdin.read)
asyncio.run(main())
"""


def start_harness(folder: Path) -> subprocess.Popen[str]:
    """Start a process that mounts the folder, prints the server's pid, and exits when its input is closed."""
    return subprocess.Popen(
        [sys.executable, "-c", HARNESS, str(folder)],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        text=True,
        start_new_session=True,
    )


@pytest.mark.parametrize("server_too", [False, True])
@pytest.mark.needs("fuse")
def test_no_mount_outlives_a_killed_harness(folder: Path, *, server_too: bool) -> None:
    (folder / "kept").write_text("data")
    with start_harness(folder) as harness:
        assert harness.stdout is not None
        server = int(harness.stdout.readline())
        assert mounted(folder)
        sweep()  # the count depends on what else has run on this machine
        assert mounted(folder)
        if server_too:
            os.kill(server, signal.SIGKILL)
        harness.kill()
    if server_too:
        sweep()
    until(lambda: not mounted(folder))
    assert (folder / "kept").read_text() == "data"
    until(lambda: not (folder.parent / "limbo").exists())


@pytest.mark.nightly_except("None-PATH (Debian: fuse3)")
@pytest.mark.parametrize(
    ("script", "reason"),
    [
        (None, "PATH (Debian: fuse3)"),
        ("#!/bin/sh\necho Operation not permitted >&2; exit 1", "Operation not permitted"),
        ("#!/bin/sh\nexit 3", "fusermount3 exited with code 3"),
        ("not a program", "Exec format error"),
    ],
)
@pytest.mark.needs("fuse")
def test_sweep_reports_a_mount_that_it_cannot_remove(folder, tmp_path, monkeypatch, capsys, script, reason):
    if script:
        (tmp_path / "fusermount3").write_text(script)
        (tmp_path / "fusermount3").chmod(0o755)
    monkeypatch.setattr("harness.live.containers.engine.is_there", lambda: False)
    # The mount looks stale to this process only, so sweeps in parallel tests leave it alone.
    stale = [(folder, f"splitbrain-{EXITED}")]
    monkeypatch.setattr(lazyfs, "mounts", lambda: stale if mounted(folder) else [])
    with start_harness(folder) as harness:
        harness.stdout.readline()
        with monkeypatch.context() as patch:
            patch.setenv("PATH", str(tmp_path))
            assert command_line(["cluster", "sweep"]) == 0
        out, err = capsys.readouterr()
        assert err.count("\n") == 1
        assert mentions(err, "cannot unmount", str(folder), reason)
        assert "mounts" not in out
        assert (folder.parent / "limbo").exists()

        assert command_line(["cluster", "sweep"]) == 0
        out, err = capsys.readouterr()
        assert out.endswith(", 1 mounts\n")
        assert not err
        assert not mounted(folder)


@pytest.mark.needs("fuse")
def test_one_sweep_removes_a_temporary_directory_with_a_stale_mount(tmp_path, monkeypatch, capsys):
    scratch = tmp_path / f"{SCRATCH}{EXITED}-run"
    folder = scratch / "n0" / "data"
    folder.mkdir(parents=True)
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path))
    monkeypatch.setattr("harness.live.containers.engine.is_there", lambda: False)
    with start_harness(folder) as harness:
        os.kill(int(harness.stdout.readline()), signal.SIGKILL)
        assert sweep_files() == 0
    assert command_line(["cluster", "sweep"]) == 0
    assert " 1 temporary directories" in capsys.readouterr().out
    assert not scratch.exists()


@pytest.mark.needs("etcd")
def test_it_is_refused_in_one_line_where_something_is_missing(monkeypatch: pytest.MonkeyPatch) -> None:
    spec = RunSpec(system="etcd", env="process", nemesis=["power-loss"], nodes=3)
    monkeypatch.setattr(lazyfs, "DEVICE", Path("/dev/nothing"))
    with pytest.raises(UsageError, match=r"\(cannot open /dev/nothing\)"):
        checked(spec)


@pytest.mark.needs("fuse")
def test_a_folder_that_cannot_be_mounted_is_said_so(folder: Path) -> None:
    async def main() -> None:
        disk = Lossy("n0", folder.with_name("nothing"))
        try:
            await disk.open()
        finally:
            await disk.close()

    with pytest.raises(StartError, match=r"node n0: cannot mount.*FUSE: "):
        asyncio.run(main())


@pytest.mark.nightly
@pytest.mark.needs("redis", "namespaces", "fuse")
def test_redis_that_does_not_sync_loses_acknowledged_writes(tmp_path: Path) -> None:
    outcome = run(
        tmp_path,
        system="redis",
        workload="g-set",
        nemesis=["power-loss:all"],
        interval=8,
        time_limit=6,
        quiet=10,
        options={"config": {"appendfsync": "no"}},
    )
    assert outcome.verdict == "invalid", outcome.results
    assert bit(outcome) == {"power-loss"}
    assert "lost" in {a.type for a in result(outcome, "set-full").anomalies}
    assert not [at for at, _ in mounts() if at.is_relative_to(tmp_path)]


@pytest.mark.needs("root", "fuse")
def test_another_user_owns_what_it_creates_and_nothing_else(folder: Path) -> None:
    folder.chmod(0o777)
    (folder / "roots").touch(0o600)
    command = ["sh", "-c", "mkdir d && echo a >d/f && ln -s f d/l && ! cat roots"]

    async def main() -> None:
        disk = Lossy("n0", folder)
        await disk.open()
        try:
            await asyncio.to_thread(subprocess.run, command, cwd=folder, user=4242, group=4242, check=True)
        finally:
            await disk.close()

    asyncio.run(main())
    assert {(folder / name).lstat().st_uid for name in ("d", "d/f", "d/l")} == {4242}


@pytest.mark.needs("fuse")
def test_a_mounted_directory_holds_sockets_and_pipes(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def use() -> bytes:
        os.mkfifo("data/pipe")
        with socket.socket(socket.AF_UNIX) as server, socket.socket(socket.AF_UNIX) as client:
            server.bind("data/admin.sock")
            server.listen()
            client.connect("data/admin.sock")
            with server.accept()[0] as accepted:
                client.sendall(b"x")
                received = accepted.recv(1)
        for name in ("pipe", "admin.sock"):
            (folder / name).unlink()
        return received

    async def use_around_power_losses() -> list[bytes]:
        disk, received = Lossy("n0", folder), []
        await disk.open()
        try:
            for seed in range(3):
                received.append(await asyncio.to_thread(use))
                await disk.lose(seed)
        finally:
            await disk.close()
        return received

    monkeypatch.chdir(folder.parent)  # the path of a socket must be short
    assert asyncio.run(use_around_power_losses()) == [b"x"] * 3


@pytest.mark.needs("fuse")
def test_a_directory_that_has_files_can_be_mounted(folder: Path) -> None:
    asyncio.run(mount_with_a_file(folder))


async def mount_with_a_file(folder: Path) -> None:
    (folder / "file").write_text("kept")
    disk = Lossy("n0", folder)
    try:
        await disk.open()
        assert mounted(folder)
    finally:
        await disk.close()
