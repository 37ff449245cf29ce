"""What the guest's host side does without a kernel: its build, its records and its refusals."""

from __future__ import annotations

import hashlib
import platform
import re
import sys
from pathlib import Path
from types import ModuleType

import pytest
import yaml
from msgspec.structs import replace

from harness.errors import UsageError
from harness.planning.guest import natively, with_timing
from harness.planning.spec import RunSpec
from harness.storage import guest_file
from harness.storage.guest_file import Branching, GuestRecord
from harness.vm import build, files, inputs, machine, source
from nemeses.schedule import Schedule
from tests.command_line import Call, refused
from tests.text import mentions

NODE = str(Path(__file__).with_name("node.py"))
RECORD = GuestRecord(
    seed=1,
    kernel="k1",
    cpu="c1",
    schedule=Schedule(),
    variables={"PATH": "a"},
    files={"/project/server": "a", "/project/": "a", "/old": "a"},
)


@pytest.fixture(autouse=True)
def _empty_cache(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    monkeypatch.setattr(platform, "machine", lambda: "x86_64")


def test_a_run_without_the_kernel_names_the_command_that_builds_it(call: Call) -> None:
    refused(call("test", "--bin", NODE, "--env", "vm"), "splitbrain vm build")


def test_another_processor_is_refused(call: Call, monkeypatch) -> None:
    monkeypatch.setattr(platform, "machine", lambda: "aarch64")
    refused(call("test", "--bin", NODE, "--env", "vm"), "x86-64", "aarch64")
    refused(call("vm", "build", "--download"), "x86-64", "aarch64")


def test_a_protocol_is_sent_to_the_simulator(call: Call) -> None:
    refused(call("test", "--system", "raft", "--env", "vm"), "`sim`")


def test_the_build_names_missing_tools_and_needs_a_source(call: Call) -> None:
    refused(call("vm", "build"), "--download", "--source")
    refused(call("vm", "build", "--download"), "flex", "bison", "xz-utils")


def test_a_cached_kernel_is_not_built_again(call: Call) -> None:
    build.kernel_path().parent.mkdir(parents=True)
    build.kernel_path().touch()
    assert call("vm", "build", "--download").out.split() == ["kernel:", str(build.kernel_path())]
    assert call("vm", "name").out.strip() == build.kernel_path().name


def test_a_broken_kernel_gives_one_line(call: Call) -> None:
    build.kernel_path().parent.mkdir(parents=True)
    build.kernel_path().touch()
    called = call("test", "--bin", NODE, "--env", "vm")
    assert (called.code, called.err.count("\n")) == (254, 1)
    assert str(build.kernel_path()) in called.err


@pytest.mark.parametrize(
    ("makefile", "words"),
    [("VERSION = 6\nPATCHLEVEL = 1\nSUBLEVEL = 3\n", "Linux 6.1.3"), ("all:\n", "not the source")],
)
def test_another_source_is_rejected(makefile: str, words: str, tmp_path: Path) -> None:
    (tmp_path / "given").mkdir()
    (tmp_path / "given/Makefile").write_text(makefile)
    with pytest.raises(UsageError, match=f"{words}.*{source.VERSION}"):
        source.prepare(tmp_path / "given", tmp_path / "tree")


def test_a_damaged_archive_is_rejected(tmp_path: Path) -> None:
    (tmp_path / "linux.tar").write_bytes(b"no archive" * 100)
    with pytest.raises(UsageError, match="cannot unpack"):
        source.prepare(tmp_path / "linux.tar", tmp_path / "tree")


def test_a_download_falls_back_from_a_wrong_archive(tmp_path: Path, monkeypatch) -> None:
    (mirrored := tmp_path / "mirror" / source.DEBIAN_PATH).parent.mkdir(parents=True)
    mirrored.write_text("changed")
    (tmp_path / "upstream").write_text("linux")
    monkeypatch.setattr(source, "_debian_mirrors", lambda: [f"{(tmp_path / 'mirror').as_uri()}/"])
    monkeypatch.setattr(source, "UPSTREAM", (tmp_path / "upstream").as_uri())
    assert source.download(tmp_path).read_text() == "linux"
    (tmp_path / "upstream").unlink()
    with pytest.raises(UsageError, match="--source"):
        source.download(tmp_path)


def test_lines_are_inserted_only_into_the_pinned_file(tmp_path: Path) -> None:
    original = b"one\ntwo\nthree\n"
    (tmp_path / "a.c").write_bytes(original)
    text = (
        f"# comment\n\nfile a.c {hashlib.sha256(original).hexdigest()[:16]}\nafter 1\n+\tx\n+y\nafter 3\n+z\n"
    )
    [target] = source.targets(text)
    source.insert(target, tmp_path, tmp_path)
    assert (tmp_path / "a.c").read_text().split("\n") == ["one", "\tx", "y", "two", "three", "z", ""]
    with pytest.raises(UsageError, match=r"a\.c was changed"):
        source.insert(target, tmp_path, tmp_path)


def test_our_part_of_the_kernel_only_adds_lines_under_its_own_licence() -> None:
    lines = (source.OURS / "insertions").read_text().splitlines()
    assert [line for line in lines if not re.fullmatch(r"|#.*|file \S+ \w{16}|after \d+|\+.*", line)] == []
    for path in (*source.OURS.glob("*.[ch]"), source.OURS / "insertions", source.OURS / "Kbuild"):
        assert "GPL-2.0" in path.read_text().partition("\n")[0]


def test_files_are_moved_with_their_holes_and_without_links(tmp_path: Path) -> None:
    (tmp_path / "guest/empty").mkdir(parents=True)
    (tmp_path / "host").mkdir()
    with (tmp_path / "guest/log").open("wb") as log:
        log.write(b"start")
        log.seek(1 << 24)
        log.write(b"end")
        log.truncate(1 << 25)
    (tmp_path / "guest/link").symlink_to("log")
    (tmp_path / "host/log").write_bytes(b"older" * 10_000)
    for piece in files.pieces(tmp_path / "guest"):
        files.store(piece, tmp_path / "host")
    assert sorted(path.name for path in (tmp_path / "host").iterdir()) == ["empty", "log"]
    assert (tmp_path / "host/log").read_bytes() == (tmp_path / "guest/log").read_bytes()


def test_only_declared_variables_reach_the_guest(monkeypatch) -> None:
    monkeypatch.setenv("WANTED", "1")
    monkeypatch.setenv("OTHER", "2")
    found = inputs.variables(RunSpec(env="vm", options={"guest_variables": ["WANTED", "UNSET"]}))
    assert found["WANTED"] == "1"
    assert found.keys().isdisjoint({"OTHER", "UNSET"})
    assert "/usr/sbin" in found["PATH"].split(":")


def test_changed_inputs_are_named_before_other_differences() -> None:
    files_now = {"/project/server": "b", "/project/": "b", "/new": "a"}
    now = replace(RECORD, cpu="c2", variables={"PATH": "a", "NEW": "a"}, files=files_now)
    assert guest_file.changed_inputs(RECORD, RECORD) == guest_file.other_differences(RECORD, RECORD) == []
    cpu, *others = guest_file.changed_inputs(RECORD, now)
    assert mentions(cpu, "CPU", "c1", "c2")
    assert others == ["$NEW", "/project/server"]
    assert [text.split()[0] for text in guest_file.other_differences(RECORD, now)] == [
        "/new",
        "/old",
        "/project/",
    ]


def test_a_record_is_read_back_and_a_damaged_one_is_rejected(tmp_path: Path) -> None:
    assert guest_file.read(tmp_path) is None
    guest_file.write(tmp_path, RECORD)
    assert guest_file.read(tmp_path) == RECORD
    (tmp_path / guest_file.GUEST_FILE).write_text('{"format": 2}')
    with pytest.raises(UsageError, match="format 1"):
        guest_file.read(tmp_path)


@pytest.mark.parametrize(
    ("branchings", "words"),
    [
        ([(0, 4, 4)], ["no rare timing", "4"]),
        ([(0, 2, 0), (3.5, 2, 1), (4.25, 4, 4), (7, 4, 4)], ["inevitable", "3.5 s", "4.25 s", "1 of 2"]),
        ([(0, 2, 0), (6, 2, 0)], ["avoidable", "6 s", "2 of 2"]),
        ([], ["No other timing"]),
    ],
)
def test_the_turning_point_says_what_the_branches_showed(branchings: list[tuple], words: list[str]) -> None:
    assert mentions(guest_file.turning_point([Branching(*one) for one in branchings]), *words)


@pytest.mark.parametrize(
    ("console", "words"),
    [
        ("Kernel panic - not syncing: Out of memory: panic_on_oom\n", ["512 MB", "guest_memory_mb"]),  # data
        ("Kernel panic - not syncing: Segfault with no mm\nCPU: 0\n", ["panicked", "Segfault"]),  # data
        (
            "OSError: cannot mount\nKernel panic - not syncing: Attempted to kill init!\n",  # data
            ["cannot mount"],
        ),  # data
        ("", ["killed"]),
    ],
)
def test_a_dead_guest_is_explained_in_one_line(console: str, words: list[str]) -> None:
    cause = machine.cause_of_death(console, 512)
    assert mentions(cause, *words)
    assert "\n" not in cause


def test_other_timings_and_native_runs_concern_only_the_guest() -> None:
    guest, native = (RunSpec(env=env, options={"retries": False}) for env in ("vm", "process"))
    assert with_timing(guest, 5).options == {"retries": False, "guest_seed": 5}
    assert natively(with_timing(guest, 5)) == with_timing(native, 5) == native


def test_only_a_run_of_the_guest_is_rewound_or_branched(call: Call) -> None:
    assert call("test", "--time-limit", "1").code == 0
    refused(call("replay", "latest", "--until", "1"), "--env vm")
    refused(call("replay", "latest", "--branch"), "--env vm")
    refused(call("replay", "latest", "--run", "ls"), "--until")
    refused(call("replay", "latest", "--until", "1", "--times", "2"), "combined")


def test_the_generated_workflow_caches_the_kernel(call: Call) -> None:
    assert call("init", "--bin", NODE, "--env", "vm").code == 0
    steps = yaml.safe_load(Path(".github/workflows/splitbrain-gate.yaml").read_text())["jobs"]["gate"][
        "steps"
    ]
    said = [step.get("run") or step["uses"] for step in steps]
    wanted = ("vm name", "cache/restore", "vm build", "cache/save", "splitbrain gate")
    assert [word for text in said for word in wanted if word in text] == list(wanted)
    assert 'env = "vm"' in Path("splitbrain.toml").read_text()
    refused(call("init", "--system", "raft", "--env", "vm"), "--env")


def test_a_boot_writes_no_bytecode_beside_the_users_modules(call: Call, monkeypatch) -> None:
    Path("own_module.py").touch()
    module = ModuleType("own_module")
    module.__file__ = str(Path("own_module.py").absolute())
    monkeypatch.setitem(sys.modules, module.__name__, module)
    build.kernel_path().parent.mkdir(parents=True)
    build.kernel_path().touch()
    assert "cannot start" in call("test", "--bin", NODE, "--env", "vm").err
    assert not Path("__pycache__").exists()
