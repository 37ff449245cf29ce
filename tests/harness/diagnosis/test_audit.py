"""The events in the summaries of simulated failures agree with an independent reading of their records."""

from __future__ import annotations

import json
import re
from pathlib import Path
from urllib.parse import parse_qsl

import pytest

from harness.diagnosis.events import Event
from harness.planning.spec import RunSpec
from harness.running.run import execute
from nemeses.fault import Fault
from tests.harness.diagnosis.runs import summary
from tests.text import mentions

CRASHES = {"shape": "crash-on-send", "how": "power-loss", "down_ms": 0, "nth": 3, "when": "unsynced"}
CUTS = {"shape": "isolate", "down_ms": 600, "nth": 8}
RUNS = {
    "lost appends": ("benchmarks/protocols/chain.py", "forward-before-sync", "txn-list-append", 4, CRASHES),
    "an outage": ("benchmarks/protocols/in_sync_replicas.py", "fetch-before-sync", "register", 4, CRASHES),
    "a stale read": ("raft", "short-read-quorum", "register", 3, CUTS),
}


def failing_run(folder: Path, name: str) -> Path:
    """Run a planted bug under a repeating trap, with one seed after another until it fails."""
    system, bug, workload, nodes, trap = RUNS[name]
    parameters = {key: value for key, value in trap.items() if key != "shape"} | {
        "message": "any",
        "times": 20,
    }
    fault = Fault(
        start_ms=0, stop_ms=2000, family="step", shape=trap["shape"], target="all", parameters=parameters
    )
    for seed in range(1, 30):
        spec = RunSpec(system=system, bug=bug, workload=workload, nodes=nodes, faults=[fault], seed=seed)
        spec.time_limit, spec.quiet = 1, 0
        (run := folder / str(seed)).mkdir()
        if execute(spec, run, report=False).verdict == "invalid":
            return run
    raise AssertionError(f"{bug} was not found")


def lines_of(path: Path) -> list[dict]:
    return [json.loads(line) for line in path.read_text("utf-8").splitlines()]


def is_recorded(event: Event, run: Path) -> bool:
    """Return whether the raw files have what the event links to, at its time and on a node that it names."""
    address = dict(parse_qsl(event.link.removeprefix("#")))
    history = lines_of(run / "history.jsonl")
    if "op" in address:
        invoke = history[int(address["op"])]
        done = next(op for op in history[invoke["index"] + 1 :] if op["process"] == invoke["process"])
        return any(op["time"] == event.time and mentions(event.text, op["node"]) for op in (invoke, done))
    if "fault" in address:
        evidence = [op["value"].get("evidence", {}) for op in history if op["process"] == "nemesis"]
        strikes = [strike for one in evidence for strike in one.get("strikes", ())]
        return any(one["time_ns"] == event.time and mentions(event.text, one["node"]) for one in strikes)
    return any(line["time"] == event.time for line in (*history, *lines_of(run / "trace.jsonl")))


@pytest.mark.parametrize(
    "name", ["lost appends", "a stale read", pytest.param("an outage", marks=pytest.mark.nightly)]
)
def test_every_event_is_in_the_record(tmp_path, name):
    run = failing_run(tmp_path, name)
    told = summary(run)
    assert 3 <= len(told.events) <= 5
    assert [event.time for event in told.events] == sorted(event.time for event in told.events)
    assert [event.text for event in told.events if not is_recorded(event, run)] == []
    assert any(event.link.startswith("#fault") for event in told.events)
    assert not re.search(r'\d\.\d{4}|\{"', "\n".join(told.lines()))
