"""Runs in the guest repeat exactly, and can be rewound, shrunk and branched. They need the cached kernel."""

from __future__ import annotations

import json
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest

from checkers import history
from harness.planning.spec import SECOND
from harness.running.replay import load_spec
from harness.storage import guest_file
from harness.vm import copies, watchdog
from tests.command_line import Call, refused
from tests.text import mentions

pytestmark = [pytest.mark.external, pytest.mark.needs("guest")]
NODE = Path(__file__).with_name("node.py")
BRIEF = ("--env=vm", "--time-limit=2", "--quiet=0", "--rate=20", "--workload=register")


@pytest.fixture(scope="module", autouse=True)
def _no_guest_remains() -> Iterator[None]:
    yield
    copies.shut_down()


def run(call: Call, *flags: str, code: int = 0, program: Path = NODE) -> Path:
    called = call("test", f"--bin={program}", "--nodes=1", "--seed=1", *BRIEF, *flags)
    assert called.code == code, called
    return Path("store/latest").resolve()


def logged(directory: Path) -> dict:
    return json.loads((directory / "nodes/n0/stderr.log").read_text().partition("\n")[0])


def test_a_run_depends_only_on_its_seed_and_its_declared_variables(call: Call, monkeypatch) -> None:
    declared = "--option=guest_variables=[DECLARED]"
    monkeypatch.setenv("DECLARED", "yes")
    first = run(call, declared)
    other = run(call, declared, "--option=guest_seed=2")
    monkeypatch.setenv("UNDECLARED", "x" * 5000)
    again = run(call, declared)

    assert guest_file.read(first).is_repeated_by(guest_file.read(again))
    assert logged(first) == logged(again)
    assert logged(again)["variables"]["DECLARED"] == "yes"
    assert "UNDECLARED" not in logged(again)["variables"]
    assert guest_file.read(first).trace != guest_file.read(other).trace
    assert logged(first)["random"] != logged(other)["random"]


def test_a_replay_is_identical_and_names_a_changed_input(call: Call, tmp_path: Path) -> None:
    program = Path(shutil.copy(NODE, tmp_path))
    failed = run(call, "--nodes=2", code=1, program=program)
    same = call("replay", str(failed))
    assert same.code == 1
    assert "\nidentical:" in same.out
    assert str(program) not in same.out.partition("\n")[2]

    program.write_text(program.read_text().replace("\nmain()", "\ntime.sleep(0.1)\nmain()"))
    changed = call("replay", str(failed))
    assert changed.code == 1
    assert mentions(changed.out, "NOT identical", str(program))


def test_a_rewind_shows_the_files_and_processes_of_that_moment(call: Call) -> None:
    directory = run(call)
    writes = [op for op in history.read(directory / "history.jsonl") if op.type == "ok" and op.f != "read"]
    moment_s = (writes[3].time + 1000) / SECOND
    command = (
        "sleep 1; wc -l <nodes/n0/data/journal; grep -l 'vm/node.p[y]' /proc/[0-9]*/cmdline | wc -l; exit 7"
    )
    rewound = call("replay", str(directory), f"--until={moment_s:.6f}s", f"--run={command}")
    assert (rewound.code, rewound.out.split(), rewound.err) == (7, ["4", "1"], "")
    assert len(writes) > 4
    refused(call("replay", str(directory), "--until=1000", "--run=true"), "ended")


@pytest.mark.nightly
@pytest.mark.needs("fuse")
def test_a_rewind_reads_data_that_a_power_loss_would_affect(call: Call) -> None:
    called = call(
        "test", f"--bin={NODE}", "--nodes=1", "--seed=1", *BRIEF, "--nemesis=power-loss", "--interval=3"
    )
    assert called.code in (0, 1, 2), called
    rewound = call("replay", "latest", "--until=0.3", "--run=stat -f -c %T nodes/n0/data; ls nodes/n0/data")
    assert (rewound.code, rewound.out.split()) == (0, ["fuseblk", "journal"])


def test_only_a_sync_after_a_write_takes_simulated_time(call):
    seen = logged(run(call, "--arg=sync", "--option=init_timeout_s=30"))
    assert seen["clean_s"] < seen["dirty_s"] / 4


def test_a_program_that_spins_has_no_verdict(call: Call, monkeypatch) -> None:
    monkeypatch.setattr(watchdog, "SPIN_S", 2.0)
    results = json.loads((run(call, "--arg=spin", code=2) / "results.json").read_text())["results"]
    assert mentions(results[0]["why"], "python3", "system call")


@pytest.mark.nightly
def test_a_hunt_in_which_a_guest_dies_does_not_pass(call: Call) -> None:
    flags = ("--arg=hoard-after-restart", "--option=guest_memory_mb=512", "--workload=register", "--nodes=1")
    called = call("hunt", f"--bin={NODE}", "--env=vm", *flags, "--nemesis=kill", "--recovery-s=1", "--runs=1")
    assert called.code == 2, called
    assert mentions(called.out, "unconfirmed", "guest_memory_mb")


@pytest.mark.nightly
def test_a_guest_without_memory_has_no_verdict(call: Call) -> None:
    directory = run(call, "--arg=hoard", "--option=guest_memory_mb=512", code=2)
    results = json.loads((directory / "results.json").read_text())["results"]
    assert mentions(results[0]["why"], "512 MB", "guest_memory_mb")


@pytest.mark.nightly
@pytest.mark.parametrize("sent", [signal.SIGINT, signal.SIGKILL])
def test_nothing_remains_after_a_signal(sent: signal.Signals, tmp_path: Path) -> None:
    (scratch := tmp_path / "scratch").mkdir()
    command = [sys.executable, "-m", "splitbrain", "test", f"--bin={NODE}", *BRIEF, "--time-limit=3600"]
    with subprocess.Popen(command, cwd=tmp_path, env={**os.environ, "TMPDIR": str(scratch)}) as process:
        family = []
        while len(family) < 10 and process.poll() is None:
            time.sleep(0.1)
            family = psutil.Process(process.pid).children(recursive=True)
        process.send_signal(sent)
    assert process.returncode == (130 if sent == signal.SIGINT else -sent)
    _, alive = psutil.wait_procs(family, 20)
    assert [one for one in alive if one.status() != psutil.STATUS_ZOMBIE] == []
    assert list(scratch.iterdir()) == []


@pytest.mark.nightly
def test_shrinking_needs_no_reruns_and_reports_whether_timing_matters(call: Call) -> None:
    failed = run(call, "--nodes=2", "--nemesis=pause", "--time-limit=6", code=1)
    assert call("shrink", str(failed), "--jobs=1").code == 0
    smallest = failed / "shrunk"
    shrunk = json.loads((smallest / "shrunk.json").read_text())
    assert shrunk.get("reruns", 0) == 0
    assert load_spec(smallest)[0].faults == []
    branchings = guest_file.read(smallest).branchings
    assert [(one.time_s, one.is_inevitable) for one in branchings] == [(0.0, True)]
    assert guest_file.turning_point(branchings) in (failed / "report.html").read_text()
    assert "\nidentical:" in call("replay", str(smallest)).out
    tested = subprocess.run(
        [sys.executable, "-m", "pytest", "-x", smallest], capture_output=True, text=True, check=False
    )
    assert tested.returncode == 1
    assert shrunk["sign"] in tested.stdout


@pytest.mark.nightly
@pytest.mark.needs("etcd")
def test_a_clock_fault_reaches_a_go_program(call: Call) -> None:
    fault = {"start_ms": 1000, "stop_ms": 3000, "family": "clock", "shape": "jump", "target": "all"}
    fault["parameters"] = {"offset_ms": 300_000}
    kill = {"start_ms": 1500, "stop_ms": 1600, "family": "kill", "shape": "all", "target": "all"}
    Path("faults.json").write_text(json.dumps({"format": 1, "faults": [fault, kill]}))
    called = call("test", "--system=etcd", "--nodes=1", *BRIEF, "--time-limit=8", "--schedule=faults.json")
    assert called.code == 0, called
    log = Path("store/latest/nodes/n0/stderr.log").read_text()
    assert all(f"2027-01-01T00:{minute}" in log.replace(" ", "T") for minute in ("01", "06"))


@pytest.mark.nightly
@pytest.mark.needs("etcd")
def test_netem_delays_the_packets_between_nodes(call):
    fault = {"start_ms": 1000, "stop_ms": 4000, "family": "link", "shape": "delay", "target": "all"}
    fault["parameters"] = {"delay_us": 100_000, "jitter_us": 0}
    Path("faults.json").write_text(json.dumps({"format": 1, "faults": [fault]}))
    flags = ("--time-limit=6", "--schedule=faults.json", "--option=link_faults=netem", "--seed=1")
    called = call("test", "--system=etcd", "--nodes=3", *BRIEF, *flags)
    assert called.code == 0, called
    summary = json.loads(Path("store/latest/results.json").read_text())["summary"]
    assert summary["world"]["means"] == {"link": "netem"}
    assert summary["bite"]["link"]["bit"] == 1
    assert "\nidentical:" in call("replay", "latest").out
