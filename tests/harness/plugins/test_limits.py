"""A run that takes too much of its machine is stopped, and the campaign goes on."""

from __future__ import annotations

import itertools
import signal
import time
from contextlib import nullcontext
from pathlib import Path
from typing import Any

import msgspec
import pytest

from harness.campaigns.defining.campaign import Overrides, load, plan
from harness.campaigns.output.display import CampaignProgress
from harness.campaigns.runner import CampaignRunner
from harness.executing.planned_run import Limits
from harness.executing.time_and_memory_limits import SpentError, within
from harness.running.recording import resource_use
from harness.storage.store import Store
from nodes.raft.system import SYSTEM as RAFT
from nodes.systems import SYSTEMS
from tests.sample_size import sized

CAMPAIGN = """
name: endless
baseline: false
matrix: {system: [endless, raft]}
defaults: {time_limit: 1, nodes: 1, rate: 20}
"""


def endless(*_: Any) -> Any:
    class Core:
        def handle(self, event: object, now: object) -> list[Any]:
            del event, now
            while True:
                time.sleep(sized(0.01, 0))  # in the large sample, it keeps the processor busy

    return Core()


@pytest.mark.nightly
def test_a_core_that_never_returns(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(SYSTEMS, "endless", msgspec.structs.replace(RAFT, name="endless", build=endless))
    path = tmp_path / "campaign.yaml"
    path.write_text(CAMPAIGN)
    content = load(path)
    runner = CampaignRunner(
        content, plan(content, Overrides(), "c"), "c", Store(tmp_path / "store"), CampaignProgress()
    )
    runner.open(resume=False)
    runner.run(jobs=1)
    first, second = runner.state.runs
    assert (first.verdict, first.sign) == ("invalid", "hang:hang")
    assert second.verdict == "valid"


def hoard() -> None:
    kept = []
    while len(kept) < 10_000:
        kept.append(bytes(100_000))
        sum(range(20_000))


def test_memory(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("harness.alarms.LOOK_S", 0.02)
    with pytest.raises(SpentError, match="memory limit of 20 MB"), within(Limits(memory_mb=20)):
        hoard()


@pytest.fixture
def outer_alarm():
    """Yield a list that grows when a timer, as pytest-timeout sets one, fires."""
    fired = []
    before = signal.signal(signal.SIGALRM, lambda *_: fired.append(True))
    yield fired
    signal.setitimer(signal.ITIMER_REAL, 0)
    signal.signal(signal.SIGALRM, before)


def test_an_outer_timer_outlives_the_limits(outer_alarm):
    signal.setitimer(signal.ITIMER_REAL, 5000, 7)
    with within(Limits()):
        pass
    left_s, repeat_s = signal.getitimer(signal.ITIMER_REAL)
    assert (4000 < left_s <= 5000, repeat_s, outer_alarm) == (True, 7, [])


def test_an_outer_timer_fires_once_during_a_limited_run(outer_alarm, monkeypatch):
    monkeypatch.setattr("harness.alarms.LOOK_S", 0.01)
    signal.setitimer(signal.ITIMER_REAL, 0.05)
    with within(Limits(real_s=60)):
        while not outer_alarm:
            time.sleep(0.01)
    assert (outer_alarm, signal.getitimer(signal.ITIMER_REAL)) == ([True], (0, 0))


@pytest.mark.parametrize("is_waiting", [True, False])
def test_waiting_for_a_cpu_does_not_use_up_the_time_limit(monkeypatch, is_waiting):
    monkeypatch.setattr("harness.alarms.LOOK_S", 0.01)
    monkeypatch.setattr(resource_use, "_scheduled_s", lambda _: (0.0, time.monotonic() * is_waiting))
    outcome = nullcontext() if is_waiting else pytest.raises(SpentError, match="time limit")
    with outcome, within(Limits(real_s=1)):
        time.sleep(1.5 if is_waiting else 60)


def test_limits_hold_without_a_timer_signal(monkeypatch):
    monkeypatch.delattr(signal, "setitimer")
    monkeypatch.setattr("harness.alarms.LOOK_S", 0.01)
    monkeypatch.setattr(
        "harness.executing.time_and_memory_limits.resident_mb", itertools.count(step=10).__next__
    )

    def wait():
        for _ in range(6000):
            time.sleep(0.01)

    with pytest.raises(SpentError, match="memory"), within(Limits(memory_mb=15)):
        wait()
