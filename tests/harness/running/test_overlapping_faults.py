"""Overlapping faults do not end each other, and a fault counts only while clients are active."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

import splitbrain
from checkers import read_history
from checkers.faults import faults
from harness.planning.fields import resolve
from harness.planning.spec import RunSpec
from harness.running.run import execute
from nemeses.fault import Fault
from nemeses.overlap import Claims, FaultView
from nemeses.port import DiskTrouble
from nemeses.registry import get, names
from tests.nemeses.fake import run
from tests.text import mentions

PLUG_IN = """
from contextlib import asynccontextmanager
from splitbrain.faults import Effect, Family, Shape

@asynccontextmanager
async def applied(fault, port, stream):
    yield Effect(["n0"], {}, {"bit": True})

FAMILY = Family("claim", "it does nothing", (Shape("one", "one node", 1),), applied EVIDENCE)
"""


def on_n1(family: str, start_ms: int, stop_ms: int, shape: str = "explicit", **parameters: int) -> Fault:
    return Fault(
        start_ms=start_ms, stop_ms=stop_ms, family=family, shape=shape, target=("n1",), parameters=parameters
    )


def simulate(folder: Path, *scheduled: Fault, time_limit: float = 4) -> Any:
    return execute(
        RunSpec(nodes=3, time_limit=time_limit, rate=50, faults=list(scheduled)), folder, report=False
    )


def served_by_n1(folder: Path, start_ms: int, stop_ms: int) -> int:
    """Count the requests that n1 served in this time."""
    history = read_history(folder / "history.jsonl")
    return sum(op.type == "ok" and op.node == "n1" and start_ms < op.time / 1e6 < stop_ms for op in history)


@pytest.mark.parametrize(
    "scheduled",
    [
        pytest.param([on_n1("kill", 500, 3000), on_n1("restart", 1000, 1200)], id="restart-in-kill"),
        pytest.param([on_n1("kill", 500, 3000), on_n1("kill", 1000, 1200)], id="kill-in-kill"),
        pytest.param([on_n1("kill", 500, 1200), on_n1("power-loss", 1000, 3000)], id="later-one-lasts"),
        pytest.param([on_n1("kill", 500, 3000), on_n1("disk", 700, 1200, "full")], id="disk-in-kill"),
        pytest.param([on_n1("pause", 500, 3000), on_n1("kill", 1000, 1200)], id="kill-in-pause"),
        pytest.param(
            [
                on_n1("pause", 500, 3000),
                on_n1("pause", 600, 1500),
                on_n1("kill", 700, 800),
                on_n1("kill", 900, 999),
            ],
            id="two-kills-in-two-pauses",
        ),
    ],
)
def test_a_node_is_away_until_its_last_fault_ends(tmp_path: Path, scheduled: list[Fault]) -> None:
    outcome = simulate(tmp_path, *scheduled, time_limit=6)
    assert outcome.verdict != "invalid"
    assert served_by_n1(tmp_path, 520, 3000) == 0
    assert served_by_n1(tmp_path, 3000, 6000) > 0


def test_the_end_of_a_jump_leaves_another_in_force(tmp_path: Path) -> None:
    long, short = (
        on_n1("clock", *span, "jump", offset_ms=ms) for span, ms in (((500, 3000), 70), ((900, 1200), 5))
    )
    simulate(tmp_path, long, short)
    offsets = [
        fault.evidence["nodes"]["n1"]["offset_ns"]
        for fault in faults(read_history(tmp_path / "history.jsonl"))
    ]
    assert offsets == [70_000_000, 75_000_000]


def test_an_earlier_setting_returns_when_a_later_one_ends() -> None:
    class Disks:
        def __init__(self) -> None:
            self.set: list[str] = []

        async def set_disk(self, _node: str, trouble: DiskTrouble) -> None:
            self.set.append(trouble.refuses)

    disks, claims = Disks(), Claims(lambda _: True)
    first, second = FaultView(disks, claims), FaultView(disks, claims)
    for view, refuses in ((first, "full"), (second, "read-only"), (second, ""), (first, "")):
        run(view.set_disk("n0", DiskTrouble(refuses)))
    assert disks.set == ["full", "read-only", "full", ""]


@pytest.mark.parametrize(("start_ms", "verdict"), [(1500, "valid"), (2500, "unknown")])
def test_a_fault_after_the_last_request_does_not_count(tmp_path: Path, start_ms: int, verdict: str) -> None:
    outcome = simulate(tmp_path, on_n1("kill", start_ms, 3000), time_limit=2)
    [fault] = faults(read_history(tmp_path / "history.jsonl"))
    assert outcome.verdict == verdict
    assert fault.acted
    assert outcome.summary["bite"]["kill"]["bit"] == (verdict == "valid")
    assert mentions(fault.idle, "--time-limit") == (verdict == "unknown")


@pytest.mark.parametrize(("start_ms", "is_observable"), [(1000, False), (1500, True)])
@pytest.mark.parametrize(("family", "shape"), [("disk", "slow"), ("link", "delay")])
def test_faults_that_share_a_counter_are_labelled_only_if_they_overlap(
    tmp_path: Path, family: str, shape: str, start_ms: int, is_observable: bool
) -> None:
    jitter = {"jitter_us": 0} if family == "link" else {}
    pair = (on_n1(family, at, at + 1000, shape, delay_us=30_000, **jitter) for at in (500, start_ms))
    simulate(tmp_path, *pair)
    found = faults(read_history(tmp_path / "history.jsonl"))
    assert [one.is_observable for one in found] == [is_observable] * 2


def test_listed_faults_extend_a_time_limit_that_is_not_stated() -> None:
    late = {
        "faults": [{"start_ms": 12_000, "stop_ms": 16_000, "family": "kill", "shape": "one", "target": "one"}]
    }
    assert resolve(late).time_limit == 16
    assert resolve(late | {"time_limit": 5}).time_limit == 5
    assert resolve(late | {"exact": True}).time_limit == RunSpec().time_limit


@pytest.mark.parametrize(("evidence", "is_assumed"), [("", True), (', evidence="the node said so"', False)])
def test_a_fault_that_names_no_evidence_counts_and_is_labelled(
    tmp_path: Path, evidence: str, is_assumed: bool
) -> None:
    file = tmp_path / "claim.py"
    file.write_text(PLUG_IN.replace(" EVIDENCE", evidence))
    outcome = splitbrain.run(nemesis=[str(file)], time_limit=2, nodes=3, store=tmp_path / "store")
    assert outcome.verdict == "valid"
    assert ("not observable" in outcome.diagnosis) == is_assumed


def test_each_built_in_fault_names_its_evidence() -> None:
    assert [name for name in names() if not get(name).evidence] == []
