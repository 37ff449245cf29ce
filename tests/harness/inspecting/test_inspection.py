"""The replays that record the steps of a long run end soon after its evidence."""

from __future__ import annotations

import re

import pytest

from harness.inspecting import inspection
from harness.planning.spec import RunSpec
from harness.running.run import execute
from harness.storage.steps_file import STEPS_FILE
from nemeses.fault import Fault

CUT = Fault(start_ms=400, stop_ms=1000, family="partition", shape="isolated-leader", target="leader")


@pytest.fixture
def run(tmp_path, monkeypatch):
    monkeypatch.setattr(inspection, "WHOLE_MAX", 100)
    monkeypatch.setenv(inspection.STEPS_VARIABLE, "5")
    spec = RunSpec(nodes=3, seed=1, rate=20, time_limit=1, quiet=0.5, bug="short-read-quorum", faults=[CUT])
    assert execute(spec, tmp_path, report=False).verdict == "invalid"
    return tmp_path


def test_replays_that_end_early_give_the_steps_of_whole_ones(run, monkeypatch):
    ends = []
    find = inspection._event_after
    monkeypatch.setattr(inspection, "_event_after", lambda *given: ends.append(find(*given)) or ends[0])
    assert inspection.record_steps(run)
    assert ends[0] is not None
    early = (run / STEPS_FILE).read_bytes()
    (run / STEPS_FILE).unlink()
    monkeypatch.setattr(inspection, "_event_after", lambda *_: None)
    assert inspection.record_steps(run)
    assert (run / STEPS_FILE).read_bytes() == early


def test_a_replay_that_differs_before_its_early_end_gives_no_steps(run):
    trace = run / "trace.jsonl"
    trace.write_text(re.sub(r'"hash":\d+', '"hash":1', trace.read_text()))
    assert not inspection.record_steps(run)
