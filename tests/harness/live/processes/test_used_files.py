"""What the nodes of a run ran, as ``used.json`` records it."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from hashlib import sha256
from pathlib import Path

import pytest

from harness.live.faults import intercept
from harness.live.members.footprint import ROOT, VIRTUAL, Footprint
from harness.storage.used_files import Used, read_images, read_used
from tests.command_line import Call

TOY = Path(__file__).parents[1] / "toy"
BRIEF = ("--nodes", "1", "--workload", "echo", "--time-limit", "0.3", "--option", "agree_s=0")
TRACED = ("--option", "trace_files=true")
PYTHON = os.path.realpath(sys.executable)
SERVE = f"exec {sys.executable} -S node.py"
STATIC = """
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/openat2.h>
#include <sys/syscall.h>
#include <unistd.h>
int main(void) {
    int directory = open("etc", O_RDONLY | O_DIRECTORY);
    struct open_how how = {.flags = O_RDONLY};
    openat(directory, "by-descriptor", O_RDONLY);
    syscall(SYS_openat2, directory, "by-openat2", &how, sizeof how);
    open("etc/written", O_WRONLY);
    open((char *)1, O_RDONLY);
    return chdir("etc") || open("by-chdir", O_RDONLY) < 0;
}
"""


def script(name: str, text: str) -> None:
    Path(name).parent.mkdir(exist_ok=True)
    Path(name).write_text(f"#!/bin/sh\n{text}\n")
    Path(name).chmod(0o755)


def recorded() -> list[Used]:
    [run] = {path.parents[2] for path in Path("store").glob("*/2*/nodes/*/used.json")}
    return next(iter(read_used(run).values()))


def run_wrapper(call: Call, text: str, *flags: str, code: int = 0) -> Used:
    shutil.copy(TOY / "node.py", ".")
    script("start.sh", text)
    called = call("test", "--bin", "./start.sh", *BRIEF, *flags)
    assert called.code == code, called
    [used] = recorded()
    return used


def local(used: Used) -> set[str]:
    """Return the recorded files in the working directory."""
    return {os.path.relpath(path) for path in used.files if Path(path).is_relative_to(Path.cwd())}


def test_a_wrapper_its_script_and_the_interpreter_are_recorded(call: Call) -> None:
    Path("real.conf").write_text("a")
    Path("link.conf").symlink_to("real.conf")
    used = run_wrapper(call, f'{SERVE} --config=link.conf /dev/null "$SPLITBRAIN_DATA/journal"')
    assert local(used) == {"start.sh", "node.py", "real.conf"}
    assert used.files[str(Path("real.conf").absolute())] == sha256(b"a").hexdigest()
    assert PYTHON in used.files
    assert any("libc" in Path(path).name for path in used.files)
    assert (used.version, used.image, used.is_traced) == ("", "", False)


def test_children_and_daemons_are_recorded_with_their_own_directories(call: Call) -> None:
    script("jobs/child.sh", "sleep 60")
    script("jobs/daemon.sh", "sleep 60")
    used = run_wrapper(call, f"(cd jobs; env -i /bin/sh child.sh & setsid sh daemon.sh &) >&2\n{SERVE}")
    assert {"jobs/child.sh", "jobs/daemon.sh"} <= local(used)


def test_a_node_that_exits_at_once_has_a_record(call: Call) -> None:
    assert local(run_wrapper(call, "exit 1", code=254)) == {"start.sh"}


def test_the_starts_of_one_version_share_an_entry(tmp_path: Path) -> None:
    folder = tmp_path / "nodes/n0"
    folder.mkdir(parents=True)
    footprint = Footprint(folder)
    for version, is_traced in (("old", False), ("new", True), ("old", True)):
        footprint.add_process(version).is_traced = is_traced
    footprint.write()
    assert read_used(tmp_path) == {"n0": [Used("old"), Used("new", is_traced=True)]}


@pytest.mark.nightly
def test_each_version_has_its_own_entry(call: Call) -> None:
    shutil.copy(TOY / "node.py", ".")
    script("start.sh", SERVE)
    script("old/start.sh", SERVE)
    call(
        "test",
        "--bin",
        "./start.sh",
        *BRIEF,
        "--upgrade-from",
        "old",
        "--nemesis",
        "upgrade",
        "--interval",
        "0.1",
    )
    assert {used.version: local(used) - {"node.py"} for used in recorded()} == {
        "old": {"old/start.sh"},
        "new": {"start.sh"},
    }


@pytest.mark.parametrize(
    ("path", "is_left_out"),
    [("/dev/shm/project/server.py", False), ("/dev/shm/segment", True), ("/dev/fd/3", True)],
)
def test_a_project_in_shared_memory_is_no_device(path: str, is_left_out: bool) -> None:
    assert bool(VIRTUAL.match(path)) == is_left_out


def test_odd_paths_do_not_raise(tmp_path: Path) -> None:
    folder = tmp_path / "run/nodes/n0"
    folder.mkdir(parents=True)
    odd = tmp_path / os.fsdecode(b"caf\xe9")
    odd.touch()
    os.mkfifo(tmp_path / "pipe")
    (tmp_path / "loop").symlink_to("loop")
    footprint = Footprint(folder)
    names = (odd, "pipe", "loop", "gone", "a\0b", "x" * 5000, ".", "/proc/self/exe", intercept.__file__)
    footprint.add_process("").paths.update(str(tmp_path / name) for name in names)
    footprint.write()
    [used] = read_used(tmp_path / "run")["n0"]
    assert (used.files, used.directories) == ({str(odd): sha256().hexdigest()}, [str(tmp_path)])
    assert str(tmp_path / "gone") in used.missing


def test_runs_without_a_readable_record_have_none(tmp_path: Path) -> None:
    assert read_used(tmp_path) == {}
    (tmp_path / "nodes/n0").mkdir(parents=True)
    for text in ("{", '{"format": 2, "used": []}'):
        (tmp_path / "nodes/n0/used.json").write_text(text)
        assert read_used(tmp_path) == {}


@pytest.mark.needs("seccomp")
def test_a_trace_has_modules_sourced_scripts_and_short_lived_children(call: Call) -> None:
    script("brief.sh", "true")
    script("sourced.sh", "true")
    Path("module.py").touch()
    subprocess.run([sys.executable, "-m", "py_compile", "module.py"], check=True)
    text = f". ./sourced.sh; ./brief.sh; echo >written; {sys.executable} -S -c 'import module'; {SERVE}"
    used = run_wrapper(call, text, *TRACED)
    assert used.is_traced
    assert local(used) == {"start.sh", "node.py", "sourced.sh", "brief.sh", "module.py"}


@pytest.mark.needs("seccomp", "cc")
def test_a_static_program_is_traced(call: Call) -> None:
    subprocess.run(["cc", "-static", "-o", "static", "-x", "c", "-"], input=STATIC, text=True, check=True)
    read = {"etc/by-descriptor", "etc/by-openat2", "etc/by-chdir"}
    for name in (*read, "etc/written"):
        script(name, "")
    assert local(run_wrapper(call, f"./static && {SERVE}", *TRACED)) == {
        "start.sh",
        "node.py",
        "static",
        *read,
    }


@pytest.mark.needs("seccomp", "fuse")
def test_a_trace_shares_its_listener_with_disk_faults(call: Call) -> None:
    script("sourced.sh", 'sync -f "$SPLITBRAIN_DATA"')
    used = run_wrapper(call, f". ./sourced.sh; {SERVE}", *TRACED, "--option", "count_syncs=true")
    assert used.is_traced
    assert "sourced.sh" in local(used)


def test_without_seccomp_the_record_is_not_traced(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(intercept, "SET_MODE_FILTER", 99)
    monkeypatch.setattr("harness.live.faults.cache_calls._warn", pytest.fail)
    used = run_wrapper(call, SERVE, *TRACED)
    assert (used.is_traced, local(used)) == (False, {"start.sh", "node.py"})


@pytest.mark.nightly
@pytest.mark.needs("seccomp")
def test_with_crash_points_the_record_is_not_traced(call: Call) -> None:
    shutil.copy(TOY / "node.py", ".")
    script("start.sh", SERVE)
    call("test", "--bin", "./start.sh", *BRIEF, *TRACED, "--nemesis", "step:sweep", "--interval", "0.1")
    [used] = recorded()
    assert (used.is_traced, local(used)) == (False, {"start.sh", "node.py"})
    assert not any(path.startswith(f"{ROOT}/harness/") for path in used.files)


@pytest.mark.needs("seccomp", "namespaces")
def test_a_client_file_has_its_server_but_not_nsenter(call: Call) -> None:
    called = call("test", "--env", "process", "--system", str(TOY / "client.py"), *BRIEF, *TRACED)
    assert called.code == 0, called
    [used] = recorded()
    assert used.is_traced
    assert {PYTHON, str((TOY / "server.py").resolve())} <= used.files.keys()
    assert not any("nsenter" in path for path in used.files)


@pytest.mark.needs("compose")
def test_a_stack_that_fails_to_start_has_the_images_of_its_services(call: Call) -> None:
    Path("compose.yaml").write_text(
        "services:\n  app: {image: splitbrain-base, command: [sh, -c, exit 3], expose: [9000]}\n"
    )
    client = f"compose={{client: {TOY / 'client.py'}}}"
    assert call("test", "--system", "compose.yaml", "--option", client, "--workload", "echo").code == 254
    [used] = recorded()
    assert used.image.startswith("sha256:")
    assert read_images(Path("store/latest")) == {"splitbrain-base": used.image}
