"""A clock fault or a power loss counts only if it reaches the program that serves the requests."""

from __future__ import annotations

import sys
from pathlib import Path

import pytest
from msgspec.structs import replace

from checkers import read_history
from checkers.faults import Fault as Recorded
from checkers.faults import faults
from harness.planning.spec import RunSpec
from harness.running.run import execute
from nemeses.fault import Fault
from tests.text import mentions

NODE = """
import json, mmap, os, sys, time

if "maps" in sys.argv:
    with open(os.environ["SPLITBRAIN_DATA"] + "/file", "a+b") as file:
        file.truncate(4096)
        mapped = mmap.mmap(file.fileno(), 0)
for line in sys.stdin:
    message = json.loads(line)
    request = message["body"]
    if "logs" in sys.argv:
        print(line, end="", file=sys.stderr, flush=True)
    if "reads-clock" in sys.argv:
        time.time()
    if "maps" in sys.argv and request["type"] != "init":
        mapped[0] = request["msg_id"] % 256
    if "writes" in sys.argv:
        with open(os.environ[sys.argv[-1]] + "/file", "a") as file:
            file.write(line)
    body = {"type": request["type"] + "_ok", "in_reply_to": request["msg_id"], "echo": request.get("echo")}
    print(json.dumps({"src": message["dest"], "dest": message["src"], "body": body}), flush=True)
"""
WATCHING_LAUNCHER = """
import subprocess, sys, time

child = subprocess.Popen(sys.argv[1:], env={})
while child.poll() is None:
    time.time()
    time.sleep(0.02)
"""
JUMP = Fault(
    start_ms=200, stop_ms=1200, family="clock", shape="jump", target=("n0",), parameters={"offset_ms": 60_000}
)
POWER_LOSS = Fault(start_ms=500, stop_ms=600, family="power-loss", shape="all", target="all")
KILL = replace(POWER_LOSS, family="kill")
LATER_POWER_LOSS = replace(POWER_LOSS, start_ms=1200, stop_ms=3000, when_ready=True)


def injected(folder: Path, script: str, fault: Fault, *earlier: Fault) -> tuple[str, Recorded]:
    """Run a node behind a shell script, in which $node is its command. Return the verdict and the fault's record."""
    (folder / "node.py").write_text(NODE)
    (folder / "launcher.py").write_text(WATCHING_LAUNCHER)
    start = folder / "start.sh"
    python = f"{sys.executable} -S"
    start.write_text(f'#!/bin/sh\ncd "{folder}"\npython="{python}"\nnode="{python} node.py"\n{script}\n')
    start.chmod(0o755)
    spec = RunSpec(
        bin=str(start),
        env="process",
        workload="echo",
        nodes=1,
        time_limit=max(2, fault.stop_ms / 1000),
        rate=50,
        faults=[*earlier, fault],
    )
    outcome = execute(spec, folder / "run", report=False)
    *_, recorded = faults(read_history(folder / "run" / "history.jsonl"))
    return outcome.verdict, recorded


@pytest.mark.needs("clocks")
@pytest.mark.parametrize(
    ("script", "is_felt"),
    [
        pytest.param("$node reads-clock", True, id="script"),
        pytest.param("$python launcher.py $node reads-clock", False, id="only-the-launcher-reads"),
        pytest.param("sleep 600 <&0 &\nexec $node reads-clock", True, id="has-a-child"),
        pytest.param(
            "mkfifo log\n$python -c 'import sys, time; [time.time() for _ in sys.stdin]' <log &\n"
            "exec env -i $node reads-clock logs 2>log",
            False,
            id="only-a-log-filter-reads",
        ),
        pytest.param("$node", False, id="never-reads", marks=pytest.mark.nightly),
        pytest.param("exec env -i $node reads-clock", False, id="no-environment", marks=pytest.mark.nightly),
        pytest.param(
            "while sleep 0.05; do date; done >/dev/null &\nenv -i $node reads-clock",
            False,
            id="only-a-tool-reads",
            marks=pytest.mark.nightly,
        ),
    ],
)
def test_a_clock_fault_counts_if_the_server_reads_it(tmp_path: Path, script: str, is_felt: bool) -> None:
    verdict, fault = injected(tmp_path, script, JUMP)
    assert (verdict, fault.took_effect) == ("valid" if is_felt else "unknown", is_felt)
    assert is_felt or mentions(fault.idle, "n0", "environment")


@pytest.mark.needs("clocks")
@pytest.mark.nightly
def test_a_clock_fault_counts_for_a_node_that_starts_during_it(tmp_path: Path) -> None:
    kill = Fault(start_ms=100, stop_ms=500, family="kill", shape="all", target="all")
    _, fault = injected(tmp_path, "$node reads-clock", replace(JUMP, start_ms=300, stop_ms=4000), kill)
    assert fault.took_effect


@pytest.mark.needs("fuse")
@pytest.mark.parametrize(("place", "is_felt"), [("SPLITBRAIN_DATA", True), ("PWD", False)])
def test_a_power_loss_counts_if_the_node_has_files_under_it(
    tmp_path: Path, place: str, is_felt: bool
) -> None:
    verdict, fault = injected(tmp_path, f"export PWD\nexec $node writes {place}", POWER_LOSS)
    assert (verdict, fault.took_effect) == ("valid" if is_felt else "unknown", is_felt)
    assert fault.acted
    assert is_felt or mentions(fault.idle, "n0", "SPLITBRAIN_DATA")


@pytest.mark.needs("fuse")
@pytest.mark.parametrize(
    ("script", "is_felt"),
    [
        pytest.param("echo $$ > $SPLITBRAIN_DATA/pid\nexec $node", False, id="pid-file"),
        pytest.param("exec $node maps", True, id="mmap"),
    ],
)
@pytest.mark.nightly_except("pid-file")
def test_only_writes_of_a_serving_node_make_a_power_loss_count(
    tmp_path: Path, script: str, is_felt: bool
) -> None:
    verdict, fault = injected(tmp_path, script, LATER_POWER_LOSS, KILL)
    assert (verdict, fault.took_effect) == ("valid" if is_felt else "unknown", is_felt)


@pytest.mark.needs("fuse")
@pytest.mark.nightly
def test_a_power_loss_counts_for_a_node_that_wrote_before_its_restart(tmp_path: Path) -> None:
    script = "[ -e started ] && exec $node\ntouch started\nexec $node writes SPLITBRAIN_DATA"
    _, fault = injected(tmp_path, script, LATER_POWER_LOSS, KILL)
    assert fault.took_effect
