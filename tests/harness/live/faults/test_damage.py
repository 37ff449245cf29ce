"""Damage goes to bytes that a node has written and reads again, and counts only if the node reads the file."""

from __future__ import annotations

import asyncio
import mmap
import os
import signal
import sys
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest

from checkers import read_history
from checkers.faults import Fault as Recorded
from checkers.faults import faults
from harness.hunting.recipes.real import first_pass
from harness.hunting.search_space.space import search_space
from harness.live.faults import disk, file_reads
from harness.live.faults.damager import Damager
from harness.live.faults.file_reads import ReadWatch
from harness.live.faults.lazyfs import Lossy
from harness.live.remote.local import LocalRemote
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import execute
from nemeses.fault import Fault
from nemeses.port import Damage
from nemeses.schedule import MalformedScheduleError, Schedule, check_faults
from nemeses.types.disk import FAMILY
from tests.harness.live.clusters import Client, live, script, until
from tests.text import mentions

NODE = """
import json, os, sys

os.chdir(os.environ["SPLITBRAIN_DATA"])
log, state = open("a log", "a"), open("state", "a+")
state.seek(0)
state.read()
for line in sys.stdin:
    message = json.loads(line)
    request = message["body"]
    print(line * 10, file=log, flush=True)
    print(line, file=state, flush=True)
    body = {"type": request["type"] + "_ok", "in_reply_to": request["msg_id"], "echo": request.get("echo")}
    print(json.dumps({"src": message["dest"], "dest": message["src"], "body": body}), flush=True)
"""


@pytest.fixture
def shell() -> Iterator[LocalRemote]:
    with closing(LocalRemote("here")) as remote:
        yield remote


@pytest.fixture
def data(tmp_path: Path) -> Path:
    (tmp_path / "the data").mkdir()
    return tmp_path / "the data"


# --- the place ----------------------------------------------------------------------------------------------


@pytest.mark.parametrize(("position_ppm", "offset"), [(0, 70_000), (499_999, 70_099), (500_000, 900_000)])
def test_damage_passes_over_holes_and_zeros(shell, data, position_ppm, offset):
    with (data / "wal").open("wb") as file:
        file.write(bytes(70_000) + b"a" * 100)
        file.seek(900_000)
        file.write(b"b" * 100)
        file.truncate(1 << 21)
    before = (data / "wal").read_bytes()
    assert disk.corrupt(shell, str(data), Damage("bit-flip", position_ppm, file="wal"), "wal") == (offset, 1)
    assert (data / "wal").read_bytes()[offset] != before[offset]


@pytest.mark.parametrize(("position_ppm", "offset"), [(0, 100_000), (499_999, 100_009), (999_999, 200_009)])
def test_damage_goes_to_bytes_that_were_written_after_the_start(shell, data, position_ppm, offset):
    (data / "wal").write_bytes(b"s" * 200_000)
    (data / "catalog").write_bytes(b"\0s")
    disk.copy_at_start(shell, str(data))
    with (data / "wal").open("r+b") as file:
        for place in (100_000, 200_000):
            file.seek(place)
            file.write(b"w" * 10)
    damage = Damage("bit-flip", position_ppm, file="*")
    assert disk.corrupt(shell, str(data), damage, "wal") == (offset, 1)
    assert disk.corrupt(shell, str(data), damage, "catalog") == (1, 1)
    disk.delete_copy_at_start(shell, str(data))
    disk.forget(shell, str(data))
    assert list(data.parent.iterdir()) == [data]


@pytest.mark.parametrize(
    ("choice", "path"),
    [
        ({}, "spare"),
        ({"file": "wal/1 [a]"}, "wal/1 [a]"),
        ({"file": "wal/*"}, "wal/2"),
        ({"file": "gone"}, None),
        ({"file": "gone", "file_ppm": 999_999}, "wal/2"),
        ({"file_ppm": 0}, "wal/1 [a]"),
    ],
)
def test_the_parameters_choose_the_file(shell, data, choice, path):
    (data / "wal").mkdir()
    for name, content in {"spare": bytes(900), "wal/1 [a]": b"a" * 10, "wal/2": b"b" * 20}.items():
        (data / name).write_bytes(content)
    with closing(Damager(is_local=True)) as damager:
        assert damager.damage(shell, str(data), Damage("bit-flip", **choice)) == (path is not None)
        assert (damager.damaged and damager.damaged.path) == path


def test_a_read_only_file_is_damaged_and_restored_with_its_mode(shell, data):
    (data / "wal").write_text("written")
    (data / "wal").chmod(0o400)
    assert disk.corrupt(shell, str(data), Damage("truncated"), "wal") == (0, len("written"))
    assert (data / "wal").stat().st_mode & 0o777 == 0o400
    disk.mend(shell, str(data))
    assert (data / "wal").read_text() == "written"
    assert (data / "wal").stat().st_mode & 0o777 == 0o400


@pytest.mark.parametrize(
    ("has_refused", "repairs", "expected"),
    [
        (True, True, {"wal": "written", "db": "old"}),
        (True, False, {"wal": "written", "db": "new"}),
        (False, True, {"wal": "repaired", "db": "new"}),
    ],
)
def test_a_node_that_exits_after_its_own_repair_gets_all_its_data_back(
    shell, data, has_refused, repairs, expected
):
    (data / "wal").write_text("written")
    (data / "db").write_text("old")
    disk.corrupt(shell, str(data), Damage("truncated", file="wal"), "wal")
    (data / "db").write_text("new")
    if repairs:
        (data / "wal").write_text("repaired")
    disk.mend(shell, str(data), has_refused=has_refused)
    assert {path.name: path.read_text() for path in data.iterdir()} == expected
    assert list(data.parent.iterdir()) == [data]


@pytest.mark.parametrize("damage", [Damage("truncated", file="wal"), Damage("lost")])
def test_a_directory_that_the_node_has_moved_away_is_restored_in_its_own_place(
    data, tmp_path, monkeypatch, damage
):
    (tmp_path / "project").mkdir()
    (tmp_path / "project" / "source").write_text("kept")
    monkeypatch.chdir(tmp_path / "project")
    (data / "wal").write_text("written")
    with closing(LocalRemote("here")) as shell, closing(Damager(is_local=True)) as damager:
        assert damager.damage(shell, str(data), damage)
        data.rename(tmp_path / "quarantine")
        disk.mend(shell, str(data), has_refused=True)
    assert (data / "wal").read_text() == "written"
    assert [path.name for path in Path.cwd().iterdir()] == ["source"]


@pytest.mark.parametrize("serves", [False, True])
def test_writes_that_a_node_has_acknowledged_on_damaged_data_are_kept(tmp_path, serves):
    async def main(cluster):
        client, state = Client(cluster), cluster.folders["n0"] / "data" / "state"
        await client.patient("n0", type="echo", echo="before")
        await cluster.damage("n0", Damage("truncated", file="state"))
        await cluster.start("n0")
        if serves:
            await client.patient("n0", type="echo", echo="after")
        os.kill(cluster.member("n0").runner.pid, signal.SIGKILL)
        await until(lambda: not cluster.up("n0"))
        await cluster.mend("n0")
        assert ("after" in state.read_text(), "before" in state.read_text()) == (serves, not serves)

    live(main, tmp_path / "run", bin=script(tmp_path, NODE, sys.executable), workload="echo", nodes=1)


def test_plans_and_first_passes_choose_a_file_and_wait_for_earlier_faults(tmp_path):
    base = RunSpec(bin=script(tmp_path, NODE, sys.executable), env="process", nodes=3, workload="echo")
    space = search_space(base, workload=["echo"], nemesis=["disk:bit-flip"])
    first = first_pass.spec_of(space, first_pass.PassRun("echo", ("disk:bit-flip",)), 1)
    planned = make_plan(RunSpec(bin=base.bin, env="process", workload="echo", nemesis=["disk:bit-flip"]))
    for generated in (first.faults, planned.schedule.faults):
        assert {("file_ppm" in fault.parameters, fault.when_ready) for fault in generated} == {(True, True)}


def test_damage_varies_between_the_files_that_a_node_writes_and_reads_again(shell, data):
    (data / "config").write_text("written before the start")
    with closing(Damager(is_local=True)) as damager:
        damager.started()
        for name in ("db", "text.log", "wal"):
            (data / name).write_text("written while serving")
            os.utime(data / name, (2**31 - 1, 2**31 - 1))  # the kernel's file times may lag behind the clock
        assert damager.needs_trial(shell, str(data), Damage("bit-flip", file_ppm=0))
        damager.begin_trial(shell, str(data), Damage("bit-flip", file_ppm=0))
        paths = []
        for file_ppm in (0, 400_000, 600_000):
            for name in ("config", "db", "wal"):
                (data / name).read_bytes()
            damager.damage(shell, str(data), Damage("bit-flip", file_ppm=file_ppm))
            paths.append(damager.damaged.path)
        assert paths == ["db", "db", "wal"]
        assert not damager.needs_trial(shell, str(data), Damage("bit-flip", file_ppm=0))


@pytest.mark.parametrize("file", ["/etc/passwd", "../stderr.log", "", 7])
def test_a_schedule_names_only_files_in_the_data_directory(file):
    with pytest.raises(MalformedScheduleError, match=r"parameters\.file"):
        check_faults([flip(file=file)])


@pytest.mark.parametrize(
    ("system", "has_choice"), [({"bin": sys.executable, "env": "process"}, True), ({"system": "raft"}, False)]
)
def test_only_generated_faults_of_third_party_nodes_choose_a_file(system, has_choice):
    schedule = make_plan(RunSpec(**system, nemesis=["disk:bit-flip"], time_limit=20, seed=1)).schedule
    assert {"file_ppm" in fault.parameters for fault in schedule.faults} == {has_choice}


# --- reads --------------------------------------------------------------------------------------------------


def read(path: Path, flags: int = 0) -> None:
    with os.fdopen(os.open(path, os.O_RDONLY | flags), "rb") as file:
        file.read()


def read_mapped(path: Path) -> None:
    with path.open("rb") as file, mmap.mmap(file.fileno(), 0, prot=mmap.PROT_READ) as mapped:
        assert mapped[0]


def overwrite(path: Path) -> None:
    with path.open("r+b", buffering=0) as file:
        file.write(b"b")


def replace_and_read(path: Path) -> None:
    path.unlink()
    path.write_text("new")
    read(path)


USES = {
    "read": (read, True),
    "noatime": (lambda path: read(path, os.O_NOATIME), True),
    "mmap": (read_mapped, True),
    "overwrite": (overwrite, False),
    "replace": (replace_and_read, False),
    "stat": (Path.stat, False),
}


def observed_reads(shell: LocalRemote, data: Path) -> dict[str, bool | None]:
    for name in USES:
        (data / name).write_bytes(b"a" * 8192)
        read(data / name)  # it is now in the page cache
    disk.corrupt(shell, str(data), Damage("bit-flip"), "overwrite")
    with closing(ReadWatch(shell, str(data), list(USES), is_local=True)) as watch:
        for name, (use, _) in USES.items():
            use(data / name)
        return watch.reads(shell)


def test_a_watch_sees_reads_and_mappings_but_no_other_use(shell, data):
    assert observed_reads(shell, data) == {name: is_read for name, (_, is_read) in USES.items()}


@pytest.mark.needs("fuse")
def test_a_watch_sees_the_same_through_fuse(shell, data):
    async def mounted() -> dict[str, bool | None]:
        lossy = Lossy("n0", data)
        try:
            await lossy.open()
            return observed_reads(shell, data)
        finally:
            await lossy.close()

    assert asyncio.run(mounted()) == {name: is_read for name, (_, is_read) in USES.items()}


def test_without_access_times_a_file_that_was_only_opened_is_not_observable(shell, data, monkeypatch):
    monkeypatch.setattr(ReadWatch, "_try_access_times", lambda *_: False)
    reads = observed_reads(shell, data)
    assert (reads["read"], reads["mmap"], reads["stat"]) == (True, None, False)


def test_without_inotify_access_times_show_the_reads(shell, data, monkeypatch):
    monkeypatch.setattr(file_reads, "_new_inotify", lambda: None)
    reads = observed_reads(shell, data)
    assert (reads["read"], reads["mmap"], reads["overwrite"]) == (True, True, False)


# --- whole runs ---------------------------------------------------------------------------------------------


def flip(**parameters: int | str) -> Fault:
    return Fault(
        start_ms=700,
        stop_ms=1500,
        family="disk",
        shape="bit-flip",
        target=("n0",),
        parameters={"position_ppm": 500_000, **parameters},
    )


def injected(folder: Path, fault: Fault) -> tuple[str, Recorded]:
    node = folder / "node.py"
    node.write_text(f"#!{sys.executable} -S{NODE}")
    node.chmod(0o755)
    spec = RunSpec(
        bin=str(node), env="process", workload="echo", nodes=1, time_limit=2, rate=50, faults=[fault]
    )
    outcome = execute(spec, folder / "run", report=False)
    [recorded] = faults(read_history(folder / "run" / "history.jsonl"))
    return outcome.verdict, recorded


@pytest.mark.nightly_except("largest")
@pytest.mark.parametrize(
    ("parameters", "path"),
    [pytest.param({}, "a log", id="largest"), pytest.param({"file": "gone"}, "gone", id="missing")],
)
def test_damage_that_the_node_does_not_read_leaves_the_run_unknown(tmp_path, parameters, path):
    verdict, fault = injected(tmp_path, flip(**parameters))
    assert (verdict, fault.took_effect) == ("unknown", False)
    assert mentions(fault.idle, "n0", path)


def test_a_run_names_the_damaged_file_and_stores_it_for_replays(tmp_path):
    verdict, fault = injected(tmp_path, flip(file_ppm=0))
    assert (verdict, fault.took_effect, fault.is_observable) == ("valid", True, True)
    offset = f"{fault.evidence['nodes']['n0']['offset']:,}"
    assert mentions(FAMILY.words.phrase(fault.targets, fault.detail).clause, "state", offset)
    assert mentions(FAMILY.words.observed(fault.evidence), "state", offset)
    assert Schedule.load(tmp_path / "run" / "schedule.yaml").faults == [flip(file_ppm=0, file="state")]
