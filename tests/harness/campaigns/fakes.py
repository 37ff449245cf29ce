"""Replaces ``harness.running.run.execute`` by a fake that runs nothing."""

from __future__ import annotations

from collections.abc import Callable
from concurrent.futures import Future
from pathlib import Path
from threading import current_thread, main_thread
from typing import Any

import msgspec
import pytest

import harness.running.run
from checkers.result import Anomaly, Result, Verdict
from harness.executing.jobs import Batch, Job, attempt
from harness.executing.worker_pool import LocalPool
from harness.planning.spec import RunSpec
from harness.running.recording.resource_use import Use
from harness.running.run import Outcome

Judge = Callable[[RunSpec], Verdict]


def _no_order(_: RunSpec) -> tuple[str, str]:
    return "linearizability", "nonlinearizable"


def install(
    monkeypatch: pytest.MonkeyPatch, judge: Judge, sign: Callable[[RunSpec], tuple[str, str]] = _no_order
) -> list[RunSpec]:
    """Let ``judge`` decide on runs, or raise. Returns the list to which each executed spec is added.

    ``sign``: the checker and the anomaly of an invalid run.
    """
    made: list[RunSpec] = []

    def execute(spec: RunSpec, folder: Path, **_: Any) -> Outcome:
        verdict = judge(spec)
        made.append(spec)
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "run.yaml").write_bytes(msgspec.yaml.encode(spec))
        (folder / "history.jsonl").write_text(f'{{"index":0,"time":{spec.seed}}}\n')
        (folder / "trace.jsonl").write_text("")
        checker, anomaly = sign(spec) if verdict == "invalid" else ("linearizability", "")
        results = [Result(verdict, checker, [Anomaly(anomaly)] if anomaly else [], "because")]
        (folder / "results.json").write_bytes(
            msgspec.json.encode({"verdict": verdict, "seed": spec.seed, "results": results, "summary": {}})
        )
        summary = {"operations": 10, "ok": 9, "bite": {}, "elapsed_s": 0.1}
        return Outcome(verdict, results, summary, folder)

    monkeypatch.setattr(harness.running.run, "execute", execute)
    return made


class ThreadPool(LocalPool):
    """A worker pool of threads, in which the fake of ``install`` is in force."""

    def begin(self, job: Job | Batch) -> Future[Any]:
        return self._threads.submit(attempt, job)


def side_by_side(monkeypatch: pytest.MonkeyPatch, starved: float = 0.0) -> None:
    """Make runs on real clusters in threads, without delays. Each reports that it was ``starved`` so much."""
    monkeypatch.setattr("harness.executing.executor.LocalPool", ThreadPool)
    monkeypatch.setattr("harness.executing.admission.GAP_S", (0.0, 0.0))
    monkeypatch.setattr("harness.executing.admission.HOLD_S", 0.0)
    monkeypatch.setattr("harness.executing.jobs._whole_use", lambda *_: Use(10.0, 1.0, 1, starved))
    monkeypatch.setattr("harness.executing.jobs.write_report", lambda *_: None)


def is_alone() -> bool:
    """Return whether a fake run is made alone, which is in the main thread."""
    return current_thread() is main_thread()
