"""What a hunt does and says if its runs lack CPU."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.campaigns.results import starvation
from harness.executing.entries import run_entry
from harness.hunting.scheduling.scheduler import Scheduler
from harness.running.recording.resource_use import Use
from tests.harness.campaigns.fakes import install, is_alone, side_by_side
from tests.harness.hunting.scripted_hunts import client, hunted  # noqa: F401
from tests.text import mentions


@pytest.mark.parametrize(
    ("late_s", "rerun", "code"), [(1, "invalid", 1), (1, "valid", 0), (1, "unknown", 2), (999, "valid", 2)]
)
@pytest.mark.usefixtures("no_first_pass")
def test_a_failure_gets_its_rerun_past_the_budget_or_the_hunt_is_inconclusive(
    call, monkeypatch, late_s, rerun, code
):
    def judge(spec):
        if is_alone():
            return rerun
        return "invalid" if spec.seed == 2 else "valid"

    side_by_side(monkeypatch, starved=0.9)
    install(monkeypatch, judge, lambda _: ("progress", "slow-recovery"))
    monkeypatch.setattr(Scheduler, "within_s", lambda self: -late_s if self._has_attempted else 600)
    found, out = hunted(call, monkeypatch, "--runs=3", "--clusters=3")
    assert found == code, out
    assert ("unconfirmed" in out) is (code == 2)
    for text in (out, *(Path("store/latest", name).read_text() for name in ("summary.md", "report.html"))):
        assert "3 briefly" in text


@pytest.mark.parametrize(
    ("outage_s", "rerun", "code"), [(50, "valid", 2), (50, "invalid", 1), (7, "valid", 0)]
)
@pytest.mark.usefixtures("no_first_pass")
def test_a_passing_rerun_dismisses_only_a_short_outage_and_each_run_is_named(
    call, monkeypatch, outage_s, rerun, code
):
    def judge(spec):
        if is_alone():
            return rerun
        return "invalid" if spec.seed in (2, 3) else "valid"

    side_by_side(monkeypatch, starved=0.9)
    install(monkeypatch, judge, lambda _: ("progress", "slow-recovery"))
    monkeypatch.setattr(run_entry, "add_outages", lambda entry, _: setattr(entry, "outage_s", outage_s))
    found, out = hunted(call, monkeypatch, "--runs=4", "--clusters=4")
    assert found == code, out
    if rerun == "valid":
        first_attempts = [path.name for path in Path("store/latest/runs").glob("*-starved")]
        assert len(first_attempts) == 2
        for text in (out, Path("store/latest/summary.md").read_text()):
            assert mentions(text, "unconfirmed" if code else "dismissed", *first_attempts)


@pytest.mark.parametrize(("own_s", "idle_s", "words"), [(190, 0, "own"), (50, 140, "own"), (50, 0, "75%")])
def test_other_programs_are_blamed_only_for_their_own_load(monkeypatch, own_s, idle_s, words):
    monkeypatch.setattr(starvation, "time", SimpleNamespace(monotonic=iter([0, 100]).__next__))
    monkeypatch.setattr(starvation, "os", SimpleNamespace(sched_getaffinity=lambda _: {0, 1}))
    monkeypatch.setattr(starvation, "idle_s", iter([1, 1 + idle_s]).__next__)
    monkeypatch.setattr(starvation, "_descendants_cpu_s", iter([0, own_s]).__next__)
    found = starvation.LoadAccount().starvation([Use(10, 1, 1, 0.9, starved_s=8), Use(10, 1, 1)])
    assert mentions(found.summary, "1 of 2", words)
    assert ("idle" in found.summary) is (words != "own")


def test_other_programs_are_not_blamed_for_the_load_of_containers(monkeypatch):
    monkeypatch.setattr(starvation, "time", SimpleNamespace(monotonic=iter([0, 100]).__next__))
    monkeypatch.setattr(starvation, "idle_s", lambda: 1)
    found = starvation.LoadAccount(has_containers=True).starvation([Use(10, 1, 1, 0.9, starved_s=8)])
    assert found.others_share is None
    assert "--clusters" in found.summary
