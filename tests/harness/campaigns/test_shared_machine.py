"""A campaign that shares its clusters with the runs of other threads."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from threading import Event, Lock
from unittest.mock import Mock

import pytest

from checkers.result import Verdict
from harness.campaigns.defining.campaign import Campaign
from harness.campaigns.runner import CampaignRunner
from harness.executing.planned_run import Planned
from harness.executing.shared_machine import SharedMachine
from harness.planning.spec import RunSpec
from harness.storage.store import Store
from tests.harness.campaigns.fakes import install, side_by_side

PATIENCE_S = 30


class Clusters:
    """Notes who had clusters at the same time."""

    def __init__(self) -> None:
        self.seen: list[list[str]] = []
        self._running: list[str] = []
        self._lock = Lock()

    @contextmanager
    def running(self, *names: str) -> Iterator[None]:
        with self._lock:
            self._running += names
            self.seen.append([*self._running])
        yield
        with self._lock:
            for name in names:
                self._running.remove(name)


@pytest.fixture
def runner_of(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Callable[..., CampaignRunner]:
    def runner_of(limit: int, runs: int, judge: Callable[[RunSpec], Verdict]) -> CampaignRunner:
        side_by_side(monkeypatch)
        install(monkeypatch, judge)
        specs = [RunSpec(env="process", nodes=3, seed=seed, recovery_s=1) for seed in range(runs)]
        planned = [Planned(number, 1, "", "valid", spec) for number, spec in enumerate(specs)]
        campaign = Campaign(name="c", clusters=limit, baseline=False)
        runner = CampaignRunner(campaign, planned, "c", Store(tmp_path), Mock())
        runner.open(resume=False)
        runner.machine = SharedMachine(limit)
        return runner

    return runner_of


@pytest.mark.parametrize(("limit", "reserved", "mix"), [(5, 2, True), (2, 2, False), (1, 2, False)])
def test_guests_count_against_the_limit(
    runner_of: Callable[..., CampaignRunner], limit: int, reserved: float, mix: bool
) -> None:
    clusters, begun = Clusters(), Event()

    def judge(_: RunSpec) -> Verdict:
        with clusters.running("campaign"):
            begun.set()
            time.sleep(0.02)
        return "valid"

    runner = runner_of(limit, 20, judge)
    machine, size = runner.machine, min(2, limit)

    def guests() -> None:
        assert begun.wait(PATIENCE_S)
        with machine.reserving(reserved):
            for _ in range(5):
                with machine.guest(size), clusters.running(*["guest"] * size):
                    time.sleep(0.05)

    with ThreadPoolExecutor(1) as thread:
        visit = thread.submit(guests)
        runner.run(1)
        visit.result()
    assert runner.state.figures.valid == 20
    assert max(map(len, clusters.seen)) <= limit
    assert any(len(set(names)) > 1 for names in clusters.seen) == mix


def test_a_campaign_takes_the_clusters_of_guests_before_its_own_runs_end(
    runner_of: Callable[..., CampaignRunner],
) -> None:
    last = Event()

    def judge(spec: RunSpec) -> Verdict:
        if spec.seed == 0:
            release()
        if spec.seed == 2:
            last.set()
        return "valid" if last.wait(PATIENCE_S) else "unknown"

    runner = runner_of(3, 3, judge)
    release = runner.machine.reserve(2)
    runner.run(1)
    assert runner.state.figures.valid == 3


@pytest.mark.parametrize("limit", [1, 2])
def test_closing_the_machine_ends_the_campaign(runner_of: Callable[..., CampaignRunner], limit: int) -> None:
    def judge(_: RunSpec) -> Verdict:
        runner.machine.close()
        return "valid"

    runner = runner_of(limit, 10, judge)
    runner.run(1)
    assert len(runner.state.runs) <= limit


def test_guests_keep_the_clusters_that_the_campaign_has_once_had() -> None:
    machine = SharedMachine()
    for limit in (4, 2):
        machine.admit(0, limit)
    machine.count(0)
    with machine.guest(2), machine.guest(2):
        assert (machine.guests, machine.limit) == (4, 2)
