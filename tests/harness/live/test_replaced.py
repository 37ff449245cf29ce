"""Machines that are all replaced, one by one, while clients work."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.planning.spec import RunSpec
from harness.running.run import execute
from nemeses.fault import Fault
from tests.harness.live.engines import held_engine

GAP_MS_MAX = 5000


@pytest.mark.nightly
@pytest.mark.needs("docker")
def test_replacing_all_five_containers_loses_nothing(
    tmp_path: Path, tmp_path_factory: pytest.TempPathFactory
) -> None:
    fault = Fault(start_ms=3000, stop_ms=15_000, family="membership", shape="turnover", target="all")
    spec = RunSpec(env="docker", spares=5, time_limit=20.0, faults=[fault], seed=1)
    with held_engine(tmp_path_factory):
        outcome = execute(spec, tmp_path / "run", report=False)
    assert outcome.verdict == "valid", [r.why for r in outcome.results if r.why]
    assert outcome.summary["bite"]["membership"]["bit"] == 1
    availability = next(r for r in outcome.results if r.checker == "availability")
    assert availability.coverage["longest_gap_ms"] < GAP_MS_MAX
