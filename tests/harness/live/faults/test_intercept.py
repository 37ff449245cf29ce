"""The script that runs a program under a seccomp filter, and names its crash points."""

from __future__ import annotations

import signal
import socket
import subprocess
import sys
from pathlib import Path

import pytest

from harness.live.faults import intercept
from harness.live.third_party.points import SCRIPT


def run(folder: Path, *command: str, hold: str = "", calls: str = "-") -> tuple[list[str], int]:
    """Return the points that a program reaches, and its exit status. A thread stays at the point ``hold``."""
    own, other = socket.socketpair()
    (data := folder / "data").mkdir()
    with own, other, (folder / "log").open("wb") as log:
        process = subprocess.Popen(
            [*SCRIPT, str(other.fileno()), data, calls, *command],
            pass_fds=[other.fileno()],
            cwd=data,
            stderr=log,
        )
        other.close()
        reached = []
        for line in own.makefile():
            ident, point = line.rstrip("\n").split(" ", 1)
            reached.append(point)
            if point != hold:
                own.sendall(f"go {ident}\n".encode())
    return reached, process.wait()


def python(folder: Path, code: str, hold: str = "") -> tuple[list[str], int]:
    return run(folder, sys.executable, "-IS", "-c", f"import mmap, os, socket, threading\n{code}", hold=hold)


@pytest.mark.needs("seccomp")
def test_operations_in_the_data_folder_and_log_lines_are_points(tmp_path: Path) -> None:
    code = """
os.mkdir("wal"); wal = os.open("wal", os.O_RDONLY)
fd = os.open("0017.log", os.O_RDWR | os.O_CREAT, dir_fd=wal)
os.writev(fd, [b"a", b"b"]); os.fdatasync(fd); os.ftruncate(fd, 4096); mmap.mmap(fd, 4096).flush()
os.rename("0017.log", "old\\n", src_dir_fd=wal, dst_dir_fd=wal); os.fsync(wal); os.unlink("wal/old\\n")
os.write(os.open("../outside", os.O_WRONLY | os.O_CREAT), b"x"); os.open(".", os.O_RDONLY)
os.writev(2, [b"12:00:01 saved ", b"snapshot 7\\n"])
os.write(os.open("server.log", os.O_WRONLY | os.O_CREAT), b"2026-01-02 03:04:05 ready\\n")
"""
    on_log = [f"{verb} wal/#.log" for verb in ("create", "write", "sync", "truncate", "sync", "rename")]
    rest = ["sync wal", "delete wal/old?", "log saved snapshot", "create server.log", "log ready"]
    assert python(tmp_path, code) == (["create wal", *on_log, "after rename wal/#.log", *rest], 0)


@pytest.mark.needs("seccomp")
@pytest.mark.parametrize(("point", "name"), [("rename old", "old"), ("after rename old", "new")])
def test_a_thread_is_held_before_or_after_its_rename(tmp_path: Path, point: str, name: str) -> None:
    code = """
os.mkdir("old"); held = threading.Thread(target=os.rename, args=["old", "new"]); held.start(); held.join(0.3)
os._exit(held.is_alive())
"""
    assert python(tmp_path, code, hold=point)[1] == 1
    assert [path.name for path in (tmp_path / "data").iterdir()] == [name]


@pytest.mark.needs("seccomp")
def test_a_rename_keeps_its_result_and_its_flags(tmp_path: Path) -> None:
    code = """
import ctypes, errno
libc = ctypes.CDLL(None, use_errno=True); os.mkdir("a"); os.mkdir("b")
assert libc.rename(b"none", b"c") == -1 and ctypes.get_errno() == errno.ENOENT
assert libc.renameat2(-100, b"a", -100, b"b", 1) == -1 and ctypes.get_errno() == errno.EEXIST
os.rename(os.path.abspath("a"), "b/a"); os.rename("b/a", "../outside")
"""
    reached, status = python(tmp_path, code)
    assert status == 0
    assert (reached.count("after rename a"), reached[-1]) == (2, "rename b/a")
    assert (tmp_path / "outside").is_dir()


@pytest.mark.needs("seccomp")
def test_a_send_is_named_by_the_port_of_the_server(tmp_path: Path) -> None:
    code = """
for port in range(20000, 30000):
    try: server = socket.create_server(("127.0.0.1", port)); break
    except OSError: pass
client = socket.create_connection(server.getsockname())
client.send(b"x"); os.write(server.accept()[0].detach(), b"y"); pair = socket.socketpair(); pair[0].send(b"z")
"""
    (request, response), _ = python(tmp_path, code)
    port = request.split()[-1]
    assert (request, response) == (f"send to port {port}", f"send from port {port}")


@pytest.mark.needs("seccomp")
def test_no_point_is_reported_between_rest_and_unmute(tmp_path: Path) -> None:
    own, other = socket.socketpair()
    program = ["sh", "-c", "mkdir first unseen; echo; read line; mkdir last"]
    command = [*SCRIPT, str(other.fileno()), tmp_path, "-", *program]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    with own, other, subprocess.Popen(command, pass_fds=[other.fileno()], cwd=tmp_path, **pipes) as process:
        lines = own.makefile()
        own.sendall(f"rest {lines.readline().split()[0]}\n".encode())
        process.stdout.readline()
        own.sendall(b"unmute\n")
        process.stdin.close()
        ident, point = lines.readline().strip().split(" ", 1)
        own.sendall(f"go {ident}\n".encode())
    assert point == "create last"


@pytest.mark.needs("seccomp")
def test_other_threads_run_on_while_one_is_held(tmp_path: Path) -> None:
    code = """
held = threading.Thread(target=os.mkdir, args=["never"]); held.start(); held.join(0.2)
os.mkdir("meanwhile"); os._exit(7)
"""
    assert python(tmp_path, code, hold="create never")[1] == 7
    assert [path.name for path in (tmp_path / "data").iterdir()] == ["meanwhile"]


@pytest.mark.needs("seccomp")
@pytest.mark.parametrize("number", [signal.SIGTERM, signal.SIGPIPE, signal.SIGKILL])
def test_children_are_intercepted_and_the_fatal_signal_is_passed_on(tmp_path: Path, number: int) -> None:
    assert run(tmp_path, "sh", "-c", f"mkdir child; kill -{int(number)} $$") == (["create child"], -number)


@pytest.mark.needs("seccomp")
def test_a_missing_program_is_one_line_in_the_log(tmp_path: Path) -> None:
    assert run(tmp_path, "no-such-program")[1] == 1
    [line] = (tmp_path / "log").read_text().splitlines()
    assert "no-such-program" in line


@pytest.mark.parametrize(
    "line",
    [
        b'{"level":"info","ts":"2026-01-02T03:04:05Z","caller":"a/b.go:1","msg":"saved snapshot 17","by":"x"}',
        b"2026-01-02 03:04:05 [Peer[id=1](plain)] org.example.db.Store - saved snapshot 0x17",
        b'time=03:04:05 level=info msg="saved snapshot" index=17',
        b"\x1b[32mMon Jan  5 03:04:05 2026\x1b[0m saved snapshot /var/lib/snap 0x1f3a\nsecond line",
    ],
)
def test_a_template_keeps_only_the_constant_words(line: bytes) -> None:
    assert intercept.template(line) == "saved snapshot"


@pytest.mark.parametrize(
    ("machine", "header"),
    [("x86_64", "x86_64-linux-gnu/asm/unistd_64.h"), ("aarch64", "asm-generic/unistd.h")],
)
@pytest.mark.needs("cc")
def test_the_call_numbers_are_those_of_the_kernel(machine: str, header: str) -> None:
    if not (path := Path("/usr/include", header)).exists():
        pytest.skip(f"{path} is missing")
    text = path.read_text().replace("__NR3264_fstatat", "__NR_newfstatat").replace("__NR3264_", "__NR_")
    rows = (line.split() for line in text.splitlines())
    defined = {(row[1], int(row[2])) for row in rows if len(row) == 3 and row[2].isdigit()}
    own = {(f"__NR_{call[0]}", number) for number, call in intercept.calls_of(machine, locks=True).items()}
    own |= {(f"__NR_{name}", number) for number, name in intercept.cache_calls_of(machine).items()}
    own |= {(f"__NR_{call[0]}", number) for number, call in intercept.file_calls_of(machine).items()}
    assert own | {("__NR_seccomp", intercept.MACHINES[machine][2])} <= defined


@pytest.mark.needs("seccomp")
def test_an_inherited_listener_is_named_instead_of_the_kernel(tmp_path: Path) -> None:
    """The check runs under our own listener, as every process does on WSL 2 with mirrored networking."""
    assert run(tmp_path, *SCRIPT)[1] == 1
    said = (tmp_path / "log").read_text()
    assert "networkingMode" in said
    assert "5.19" not in said


@pytest.mark.needs("seccomp")
@pytest.mark.parametrize(
    ("calls", "verbs"), [("-", []), ("locks", ["lock", "unlock", "lock", "unlock", "map", "unmap"])]
)
def test_locking_and_mapping_are_points_only_on_request(tmp_path: Path, calls: str, verbs: list[str]) -> None:
    code = """
import fcntl, mmap, os
fd = os.open("db", os.O_RDWR | os.O_CREAT); os.ftruncate(fd, 4096); fcntl.fcntl(fd, fcntl.F_GETFL)
for lock in (fcntl.flock, fcntl.lockf):
    lock(fd, fcntl.LOCK_EX); lock(fd, fcntl.LOCK_UN)
mmap.mmap(fd, 4096).close(); mmap.mmap(-1, 4096).close()
"""
    expected = [f"{verb} db" for verb in ("create", "truncate", *verbs)]
    assert run(tmp_path, sys.executable, "-IS", "-c", code, calls=calls) == (expected, 0)
