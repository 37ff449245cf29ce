"""The disk model answers system calls as ext4 and XFS do."""

import asyncio
import json
import os
import secrets
import subprocess
import sys
import threading

import pytest

from harness.live.faults import cache_calls, intercept
from harness.live.faults.lazyfs import Lossy
from harness.live.third_party.points import Points
from nemeses.port import DiskTrouble
from splitbrain_loader.names import ROOT
from tests.harness.live.faults import disk_calls
from tests.sample_size import sized

TROUBLES = {"fail": "failed-sync", "fill": "full", "heal": ""}
DELIBERATE = {
    # Any append can be the one that needs a new block, so the model does not wait for that one.
    "full-append-within-a-block": ("ENOSPC", "ok"),
    # Its syncfs cannot report the error, and so must not lose the page.
    "syncfs-after-failure": ([0, "b*4096 a*4096"], [-1, "a*8192"]),
}
"""case -> the model's result, and the real one"""
CACHED = ["ok", "a*8192 b*4096"]
DIFFERENCES = {
    # When it is full, the model follows ext4: blocks that a file has can be reserved again.
    "xfs": {"full-reservation-of-data": ("ok", "ENOSPC")},
    # Otherwise it follows XFS: a failed append does not make the file longer.
    "ext4": {"append": ([*CACHED, "a*8192"], [*CACHED, "a*8192 0*4096"])},
}


async def on_model(top, names, *, has_points=False):
    data = top / "model"
    data.mkdir()
    disk, points = Lossy("n0", data, may_fail=True), Points()
    await disk.open()
    command = [sys.executable, "-IS", disk_calls.__file__, data, *names]
    pipes = {"stdin": subprocess.PIPE, "stdout": subprocess.PIPE}
    try:
        if has_points:
            with points.intercepted("n0", data) as (prefix, control):
                child = await asyncio.create_subprocess_exec(*prefix, *command, pass_fds=[control], **pipes)
        else:
            with cache_calls.watched(data, command[0]) as watch:
                child = await asyncio.create_subprocess_exec(*command, preexec_fn=watch, **pipes)
        while (line := (await child.stdout.readline()).decode().strip()) and not line.startswith("{"):
            if line in TROUBLES:
                await disk.set_trouble(DiskTrouble(refuses=TROUBLES[line]))
            else:
                await (disk.drop_cache() if line == "reboot" else disk.lose(1))
            child.stdin.write(b"\n")
        assert await child.wait() == 0
        return json.loads(line)
    finally:
        points.disconnect("n0")
        await disk.close()


@pytest.mark.nightly
@pytest.mark.needs("loop", "seccomp")
@pytest.mark.parametrize("kind", DIFFERENCES)
def test_the_model_agrees_with_a_real_file_system(tmp_path, kind):
    command = ["unshare", "--mount", sys.executable, "-m", f"{__package__}.loop_disk", kind, tmp_path]
    real = json.loads(subprocess.check_output(command, cwd=ROOT))
    model = asyncio.run(on_model(tmp_path, disk_calls.CASES))
    differences = {name: (model[name], real[name]) for name in disk_calls.CASES if model[name] != real[name]}
    assert differences == DELIBERATE | DIFFERENCES[kind]


@pytest.mark.external  # a container may have no loop device
@pytest.mark.needs("loop")
@pytest.mark.parametrize(("check", "count"), [("power-loss", sized(25, 2000)), ("full", sized(15, 1000))])
def test_random_operations_agree_with_ext4(tmp_path, check, count):
    seed = sized(0, secrets.randbits(32))
    program = [sys.executable, "-m", f"{__package__}.against_ext4", check, tmp_path, str(count), str(seed)]
    subprocess.run(["unshare", "--mount", *program], cwd=ROOT, check=True)


@pytest.mark.nightly_except("True")
@pytest.mark.needs("fuse", "seccomp")
@pytest.mark.parametrize("has_points", [False, True])
def test_calls_that_write_or_bypass_the_cache_reach_the_model(tmp_path, has_points):
    expected = {
        "syncfs": "m*4096 a*4096 c*204800",
        "no-sync": False,
        "eviction": "a*8192",
        "direct-read": "a*8192",
    }
    assert asyncio.run(on_model(tmp_path, expected, has_points=has_points)) == expected


@pytest.mark.needs("fuse", "seccomp")
def test_every_kind_of_synchronous_write_is_durable_and_can_fail(tmp_path):
    durable = [name for name in disk_calls.CASES if name.endswith("SYNC")]
    expected = dict.fromkeys(durable, "c*204800") | {"aio-failure": ["EIO", "a*8192"]}
    assert asyncio.run(on_model(tmp_path, expected)) == expected


def test_a_program_that_cannot_be_watched_runs_with_a_warning(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(intercept, "SET_MODE_FILTER", 99)
    earlier = set(threading.enumerate())
    with cache_calls.watched(tmp_path, "true") as watch:
        subprocess.run(["true"], preexec_fn=watch, check=True)
    for thread in set(threading.enumerate()) - earlier:
        thread.join()
    assert "syncfs" in capsys.readouterr().err


def test_a_setuid_program_keeps_its_privileges(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    program = tmp_path / "program"
    program.touch(0o4700)
    status = ["grep", "-E", "NoNewPrivs|Seccomp", "/proc/self/status"]
    with cache_calls.watched(tmp_path, str(program)) as watch:
        assert subprocess.check_output(status, preexec_fn=watch) == subprocess.check_output(status)
    assert "syncfs" in capsys.readouterr().err
