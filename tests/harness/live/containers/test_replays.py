"""A schedule that the simulator found reproduces its bug in containers."""

from __future__ import annotations

from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from harness.running.run import Outcome, execute
from nemeses.schedule import Schedule
from tests.harness.live.containers.found_schedule import found, seen_by_clients
from tests.harness.live.engines import held_engine

pytestmark = [pytest.mark.nightly, pytest.mark.needs("docker")]

REPLAYS = 3
BUG = "short-read-quorum"


@pytest.fixture(scope="module")
def engine(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Any]:
    with held_engine(tmp_path_factory) as client:
        yield client


def test_a_schedule_found_by_simulation_shows_its_bug_in_containers(engine: Any, tmp_path: Path) -> None:
    del engine
    spec, schedule = found(BUG)
    assert all(isinstance(fault.target, str) for fault in schedule.faults)
    live = msgspec.structs.replace(spec, env="docker")

    def played(name: str, faults: Schedule, bug: str | None) -> Outcome:
        spec = msgspec.structs.replace(live, bug=bug)
        return execute(spec, tmp_path / name, schedule=faults, report=False)

    assert any(seen_by_clients(played(f"bug-{n}", schedule, BUG)) for n in range(REPLAYS))
    for outcome in (played("sound", schedule, None), played("empty", Schedule(), BUG)):
        assert outcome.verdict == "valid", [(r.checker, r.why) for r in outcome.results]
