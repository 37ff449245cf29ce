"""Shrinking on real clusters. The runs are fakes that lose a write under certain faults."""

from __future__ import annotations

import math
import time
from collections.abc import Callable
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import msgspec
import pytest

from checkers.declarations import AnomalyType
from checkers.history import NEMESIS, Op
from checkers.result import Anomaly, Result
from harness.cli.shrink import budget_hint, budget_warning
from harness.diagnosis.identity import TOTAL_OUTAGE, identities
from harness.errors import UsageError
from harness.live import cut_off
from harness.planning.spec import MS, RunSpec
from harness.running.replay import load_spec
from harness.shrinking.search import shrink
from harness.storage.shrunk import Shrunk
from nemeses.fault import Fault
from nemeses.schedule import Schedule
from tests.harness.campaigns.fakes import side_by_side

CLIENT = """
port, command = 1, ["true"]
__splitbrain__ = {"workloads": ["txn-list-append"]}

class Client:
    def open(self, host, port): ...
    invoke = close = open
"""
Cause = Callable[[RunSpec], Fault | None]
"""returns the fault under which a run loses a write"""


def crash(start_ms: int, point: str, during: str = "service") -> Fault:
    parameters = {"point": point, "during": during, "nth": 1, "hold_ms": 20, "how": "kill", "down_ms": 0}
    fields = {"family": "step", "shape": "crash-at", "target": "all", "parameters": parameters}
    return msgspec.convert({"start_ms": start_ms, "stop_ms": start_ms + 900, **fields}, Fault)


def at(point: str) -> Cause:
    return lambda spec: next((f for f in spec.faults if f.parameters.get("point") == point), None)


SWEEP = [crash(1_000 * number, f"sync {number}") for number in range(1, 40)]


class Lossy:
    """Stands in for a system, and keeps the ``runs``. The anomaly's type changes after the first run."""

    def __init__(
        self, monkeypatch: pytest.MonkeyPatch, folder: Path, cause: Cause, *, dated: bool = True
    ) -> None:
        self.runs: list[RunSpec] = []
        self.checker = "list-append"
        self.is_outage = False
        """Instead of losing a write, the system serves nothing after the cause."""
        self.types: list[AnomalyType] = []
        self._folder, self._cause, self._dated = folder, cause, dated
        (folder / "db.py").write_text(CLIENT)
        monkeypatch.setattr("harness.running.run.execute", self._execute)
        monkeypatch.setattr("harness.shrinking.real_search.is_valid", lambda _: True)

    def _execute(self, spec: RunSpec, folder: Path, **_: Any) -> Any:
        self.runs.append(spec)
        cause, ops = self._cause(spec), [Op(0, 0, NEMESIS, "info", "phase", value={"name": "main"})]
        for number, fault in enumerate(spec.faults):
            for phase, ms in (("start", fault.start_ms), ("stop", fault.stop_ms)):
                value = {"fault": number, "phase": phase, "targets": ["n0"], "evidence": {"bit": True}}
                ops.append(Op(len(ops), ms * MS, NEMESIS, "info", fault.family, value=value))
        written_ms = cause.start_ms if cause and self._dated else 0
        for ms in (written_ms, int(spec.time_limit * 1_000) + 1):
            ops.append(Op(len(ops), ms * MS, 0, "ok", "txn", node="n0"))
        kind = "G0-process" if len(self.runs) == 1 or self.types else "G-single-process"
        found = [Anomaly(kind, [len(ops) - 2, len(ops) - 1], data={"txns": [[0]], "key": 7})] if cause else []
        if cause and self.is_outage:
            ops[-2:] = [
                Op(len(ops) - 2, (cause.start_ms - 1) * MS, 0, "ok", "txn", node="n0"),
                Op(len(ops) - 1, ops[-1].time, 0, "fail", "txn", node="n0"),
            ]
            found = [Anomaly(TOTAL_OUTAGE, [len(ops) - 1])]
        results = [Result("invalid" if found else "valid", self.checker, found, anomaly_types=self.types)]
        (folder / "run.yaml").write_bytes(msgspec.yaml.encode(spec))
        (folder / "history.jsonl").write_bytes(msgspec.json.Encoder().encode_lines(ops))
        (folder / "trace.jsonl").touch()
        (folder / "results.json").write_bytes(msgspec.json.encode({"verdict": "invalid", "results": results}))
        Schedule(faults=spec.faults).dump(folder / "schedule.yaml")
        return SimpleNamespace(failures=identities(results), results=results)

    def shrunk(
        self, faults: list[Fault], jobs: int = 1, until: float = math.inf
    ) -> tuple[RunSpec | None, Shrunk]:
        system, run = str(self._folder / "db.py"), self._folder / "run"
        spec = RunSpec(system=system, env="process", workload="txn-list-append", faults=faults, time_limit=40)
        run.mkdir()
        self._execute(spec, run)
        folder, outcome = shrink(run, 1, lambda *_: None, report=False, until=until, clusters=jobs)
        return folder and load_spec(folder)[0], outcome


def test_the_first_candidate_is_the_crash_at_the_lost_write(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    system = Lossy(monkeypatch, tmp_path, at("sync 17"))
    best, outcome = system.shrunk(SWEEP)
    assert [fault.parameters["point"] for fault in system.runs[1].faults] == ["sync 17"]
    assert best is not None
    assert (len(best.faults), best.nodes, best.options["workload"]) == (1, 1, {"key_count": 1})
    assert best.time_limit < 4
    assert (outcome.sign, outcome.recurred, outcome.reruns) == ("list-append:G-single-process", 5, 5)


def test_the_first_candidate_of_an_outage_is_the_crash_that_ended_service(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    system = Lossy(monkeypatch, tmp_path, at("sync 17"))
    system.checker, system.is_outage = "progress", True
    system.shrunk(SWEEP)
    assert [fault.parameters["point"] for fault in system.runs[1].faults] == ["sync 17"]
    assert system.runs[1].time_limit < 10


def test_an_outage_that_needs_an_earlier_fault_is_tried_without_the_later_ones(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    system = Lossy(monkeypatch, tmp_path, lambda spec: at("sync 1")(spec) and at("sync 6")(spec))
    system.checker, system.is_outage = "progress", True
    best, _ = system.shrunk(SWEEP)
    assert system.runs[2].faults == SWEEP[:6]
    assert best is not None
    assert len(best.faults) <= 6


def test_a_cause_far_from_the_anomaly_is_found_by_halving(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    best, _ = Lossy(monkeypatch, tmp_path, at("sync 9"), dated=False).shrunk(SWEEP[:12])
    assert best is not None
    assert [fault.parameters["point"] for fault in best.faults] == ["sync 9"]


def test_a_crash_during_recovery_keeps_the_one_before(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    faults = [*SWEEP[:3], crash(3_000, "create db", "recovery"), *SWEEP[3:6]]
    best, _ = Lossy(monkeypatch, tmp_path, at("create db")).shrunk(faults)
    assert best is not None
    assert [fault.parameters["point"] for fault in best.faults] == ["sync 3", "create db"]


def test_a_rare_failure_shrinks_and_its_test_repeats_more(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    system = Lossy(
        monkeypatch, tmp_path, lambda spec: at("sync 2")(spec) if len(system.runs) % 5 == 1 else None
    )
    best, outcome = system.shrunk(SWEEP[:4])
    assert best is not None
    assert (len(best.faults), outcome.recurred, outcome.reruns) == (1, 1, 5)
    assert f"range({outcome.repeats})" in (tmp_path / "run/shrunk/test_shrunk.py").read_text()
    assert outcome.repeats > 5


def test_no_run_begins_that_would_end_too_late(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    system = Lossy(monkeypatch, tmp_path, at("sync 2"))
    best, outcome = system.shrunk(SWEEP[:4], until=time.monotonic() + 1)
    assert (best, len(system.runs), outcome.complete) == (None, 1, False)
    assert outcome.run_s > 0


@pytest.mark.parametrize("is_complete", [True, False])
def test_an_unfinished_search_suggests_a_budget_with_room_for_reruns(is_complete: bool) -> None:
    outcome = Shrunk(sign="progress:dead-key", tried=6, complete=is_complete, run_s=90)
    assert ("--minutes 10" in budget_hint(outcome, 2)) != is_complete


@pytest.mark.parametrize(("minutes", "warns"), [(1, True), (2, False)])
def test_a_budget_without_room_for_two_runs_gets_a_warning(minutes: int, warns: bool) -> None:
    assert ("--minutes 5" in budget_warning(39, minutes)) == warns


def test_a_run_that_is_cut_off_raises_the_estimate(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    def cause(spec: RunSpec) -> Fault | None:
        if len(system.runs) > 1:
            clock.monotonic = lambda: until + 1
            raise UsageError("cut off")
        return spec.faults[0]

    clock, until = SimpleNamespace(monotonic=time.monotonic), time.monotonic() + 1_000
    monkeypatch.setattr("harness.shrinking.real_search.time", clock)
    system = Lossy(monkeypatch, tmp_path, cause)
    _, outcome = system.shrunk(SWEEP[:1], until=until)
    assert (outcome.tried, outcome.complete) == (0, False)
    assert outcome.run_s > 500


def test_a_run_without_a_result_is_no_rerun(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    def cause(spec: RunSpec) -> Fault | None:
        if len(system.runs) > 1:
            raise UsageError("n0 does not listen")
        return spec.faults[0]

    system = Lossy(monkeypatch, tmp_path, cause)
    best, outcome = system.shrunk(SWEEP[:1])
    assert (best, outcome.tried, outcome.reruns) == (None, 0, 0)


@pytest.mark.nightly
def test_runs_that_cannot_win_any_more_are_stopped(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    def cause(spec: RunSpec) -> Fault | None:
        while len(system.runs) > 1 and len(spec.faults) > 1:  # until it is cut off
            cut_off.check()
            time.sleep(0.01)
        while len(system.runs) in (2, 3):  # they wait for each other
            time.sleep(0.01)
        return at("sync 2")(spec)

    side_by_side(monkeypatch)
    system = Lossy(monkeypatch, tmp_path, cause)
    best, _ = system.shrunk(SWEEP[:4], jobs=4)
    assert best is not None
    assert len(best.faults) == 1
    assert any(len(spec.faults) == 2 for spec in system.runs)


@pytest.mark.nightly
@pytest.mark.parametrize("timing", [True, False])
def test_overload_casts_doubt_on_a_users_timing_anomaly(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, *, timing: bool
) -> None:
    side_by_side(monkeypatch)
    monkeypatch.setattr("harness.shrinking.real_search.is_overloaded", lambda _: True)
    system = Lossy(monkeypatch, tmp_path, at("sync 1"))
    system.checker, system.types = "mine", [AnomalyType("G0-process", "late", timing=timing)]
    assert system.shrunk(SWEEP[:2], jobs=2)[1].starved is timing
