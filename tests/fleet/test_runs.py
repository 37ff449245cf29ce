"""The board under the harness: its members hold up, and a planted bug of theirs is found by the right checker."""

from __future__ import annotations

import msgspec
import pytest

from harness.planning.spec import RunSpec
from harness.running.run import execute

SPEC = {"system": "fleet", "nodes": 3, "time_limit": 4.0, "interval": 1.0, "seed": 3}


@pytest.mark.nightly
@pytest.mark.parametrize("workload", ["register", "g-set", "lock", "tasks"])
def test_a_run_is_valid(workload, tmp_path):
    outcome = execute(
        RunSpec(**SPEC, workload=workload, nemesis=["partition", "kill"]), tmp_path, report=False
    )
    assert outcome.verdict == "valid", {r.checker: r.why for r in outcome.results if r.verdict != "valid"}


def test_a_network_that_takes_longer_than_a_lease(tmp_path):
    slow = {"latency": {"dist": "constant", "mean_us": 400_000, "min_us": 400_000}}
    config = {"election_ms_min": 3000, "election_ms_max": 5000, "heartbeat_ms": 800}
    spec = RunSpec(**{**SPEC, "time_limit": 20.0}, workload="tasks", rate=5, recovery_s=8.0, op_timeout=10.0)
    spec = msgspec.structs.replace(
        spec, options={**slow, "config": config, "workload": {"change_percent": 0}}
    )
    outcome = execute(spec, tmp_path, report=False)
    tasks = next(r for r in outcome.results if r.checker == "tasks")
    assert (tasks.verdict, tasks.coverage["finished"]) == ("valid", tasks.coverage["tasks"])


@pytest.mark.nightly
def test_a_run_repeats_byte_for_byte(tmp_path):
    spec = RunSpec(**SPEC, workload="tasks", nemesis=["partition", "pause"])
    for name in ("one", "other"):
        execute(spec, tmp_path / name, report=False)
    for file in ("history.jsonl", "trace.jsonl"):
        assert (tmp_path / "one" / file).read_bytes() == (tmp_path / "other" / file).read_bytes()
