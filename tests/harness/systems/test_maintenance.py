"""Maintenance operations of client files: how they are declared, planned, run and recorded."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from checkers.faults import faults
from checkers.history import read
from harness.errors import UsageError
from harness.hunting.recipes.real import sweeps
from harness.hunting.recipes.real.maintenance import MaintenanceTurns
from harness.hunting.search_space import load
from harness.hunting.search_space.space import search_space
from harness.planning.plan import checked, make_plan
from harness.planning.spec import RunSpec
from harness.running.run import execute
from harness.systems import maintenance
from harness.systems.port import RefusedError
from harness.systems.user_client import reply
from nemeses.fault import Fault

CLIENT = """
import sqlite3
from splitbrain.adapters import Embedded, SqlClient

class Client(SqlClient, Embedded):
    def connect(self, directory):
        self.directory = directory
        return sqlite3.connect(directory / "data.db")

    def mark(self):
        (self.directory / "marked").touch()

    def broken(self):
        raise sqlite3.OperationalError("not now")
"""


def spec_of(tmp_path: Path, declared: str | None, **fields: Any) -> RunSpec:
    file = tmp_path / "client.py"
    file.write_text(CLIENT + (f"__splitbrain__ = {{'maintenance': {declared}}}" if declared else ""))
    return RunSpec(system=str(file), env="process", nodes=1, workload="g-set", **fields)


@pytest.mark.nightly
def test_operations_run_inside_the_node_and_a_failed_one_is_no_anomaly(tmp_path: Path) -> None:
    parameters: dict[str, int | str] = {"operation": "all", "pause_ms": 0, "workers": 2}
    period = Fault(
        start_ms=0,
        stop_ms=1500,
        family="maintenance",
        shape="continuous",
        target="all",
        parameters=parameters,
    )
    spec = spec_of(tmp_path, "['mark', 'broken', 'ANALYZE']", faults=[period], time_limit=2, quiet=0.1)
    outcome = execute(spec, tmp_path / "run", report=False)
    assert not [result for result in outcome.results if result.verdict == "invalid"]
    [fault] = faults(read(tmp_path / "run" / "history.jsonl"))
    outcomes = fault.evidence["operations"]
    assert outcomes.keys() == {"mark", "broken", "ANALYZE"}
    assert "ok" not in outcomes["broken"]
    assert "not now" in outcomes["broken"]["error"]
    assert fault.took_effect
    assert list((tmp_path / "run").rglob("marked"))


def test_an_operation_that_returns_false_fails_without_an_internal_name() -> None:
    operations = {"declines": lambda _: False, "counts": lambda _: 0}
    client = maintenance.client_of({"Client": object, "maintenance": operations})()

    def run(name: str) -> dict[str, Any]:
        return reply(maintenance.RUN, client.invoke({"type": maintenance.RUN, "operation": name}))

    assert run("counts") == {}
    with pytest.raises(RefusedError, match="False") as raised:
        run("declines")
    assert maintenance.RUN not in str(raised.value)


def test_maintenance_moves_no_other_fault(tmp_path: Path) -> None:
    alone = make_plan(spec_of(tmp_path, None, nemesis=["kill"], time_limit=20)).schedule.faults
    mixed = make_plan(spec_of(tmp_path, None, nemesis=["kill", "maintenance"], time_limit=20)).schedule.faults
    assert [fault for fault in mixed if fault.family == "kill"] == alone
    assert len(mixed) > len(alone) + 1


@pytest.mark.parametrize("declared", ["[]", "'VACUUM'", "{'vacuum': 3}"])
def test_an_empty_or_malformed_declaration_is_rejected(tmp_path: Path, declared: str) -> None:
    with pytest.raises(UsageError, match="maintenance"):
        checked(spec_of(tmp_path, declared, nemesis=["maintenance"]))


def test_a_hunt_adds_maintenance_to_some_runs_of_each_kind(tmp_path: Path) -> None:
    space = search_space(spec_of(tmp_path, None), ["g-set"])
    turns = MaintenanceTurns()
    kinds = (
        (load.load_run(space, 1, "g-set", 4), load.LOAD),
        (spec_of(tmp_path, None, nemesis=[sweeps.KILLS]), sweeps.SWEEP),
        (spec_of(tmp_path, None, nemesis=["kill"]), "faults"),
    )
    for spec, recipe in kinds:
        runs = [turns.added_to(spec, recipe, space) for _ in range(4)]
        assert {"maintenance" in run.nemesis for run in runs} == {True, False}
        assert all(set(spec.nemesis) <= set(run.nemesis) for run in runs)
