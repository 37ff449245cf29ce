"""The record of each fault agrees with what a witness experienced, and the comparison notices a false record."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest
from msgspec.structs import replace

from harness.cli.fault_support import rows
from nemeses import registry
from tests.harness.witness import schedules
from tests.harness.witness.compare import disagreements
from tests.harness.witness.rules import RULES, UNWITNESSED, Record, Run
from tests.harness.witness.sample import confirmed, fixed
from tests.harness.witness.setups import NO_UPGRADE, SETUPS, witnessed

SIMULATOR = SETUPS["protocol/sim/direct"]


def test_each_fault_type_has_a_rule_or_a_reason() -> None:
    ruled = {rule.family for rule in RULES.values()}
    assert set(registry.BUILT_IN) - ruled == {name for name in UNWITNESSED if ":" not in name}


@pytest.mark.parametrize("name", [name for name, setup in SETUPS.items() if setup.start == "direct"])
def test_each_fault_type_of_an_environment_is_witnessed_there_or_has_a_reason(name: str) -> None:
    setup = SETUPS[name]
    supported = {row.family.name for row in rows() if setup.column.has(row.uses)}
    witnessed_here = {RULES[rule].family for rule in setup.rules()}
    explained = {variant.partition(":")[0] for variant in UNWITNESSED}
    explained |= {"upgrade"} if (setup.system, setup.env) in NO_UPGRADE else set()
    assert supported - witnessed_here <= explained


@pytest.mark.parametrize("schedule", fixed(SIMULATOR))
def test_a_simulated_schedule_agrees(schedule: str, tmp_path: Path) -> None:
    assert confirmed(SIMULATOR, schedule, tmp_path) == []


def test_generated_schedules_agree_in_simulation(tmp_path: Path) -> None:
    sample = schedules.generated(SIMULATOR.rules(), 10, 1)
    found = {schedule: confirmed(SIMULATOR, schedule, tmp_path) for schedule in sample}
    assert len(sample) == 10
    assert {schedule: wrong for schedule, wrong in found.items() if wrong} == {}


@pytest.mark.parametrize(
    ("name", "schedule"),
    [
        ("maelstrom/process/script", "kill n0 0.5-4; kill n0 1-1.5; pause n1 1-3"),
        ("maelstrom/process/daemon", "pause n0 0.5-2; restart n1 1-2; kill n0 2.5-3"),
        pytest.param("client/process/forking", "pause n0 1-3", marks=pytest.mark.needs("namespaces")),
        pytest.param(
            "maelstrom/process/direct", "fast n0 1-4; fast-wall n1 1-4", marks=pytest.mark.needs("clocks")
        ),
        pytest.param("maelstrom/process/no-environment", "ahead n0 1-3", marks=pytest.mark.needs("clocks")),
        pytest.param(
            "maelstrom/process/files-elsewhere", "power-loss n0 1-2", marks=pytest.mark.needs("fuse")
        ),
    ],
)
def test_a_schedule_agrees_on_real_processes(name: str, schedule: str, tmp_path: Path) -> None:
    assert confirmed(SETUPS[name], schedule, tmp_path) == []


# --- false records ----------------------------------------------------------------------------------------------


@pytest.fixture(scope="module")
def honest(tmp_path_factory: pytest.TempPathFactory) -> tuple[list[Record], Run]:
    schedule = "kill n0 0.5-1; ahead n1 1.5-2; partition n2 2.5-3; lost-disk n1 3.5-4"
    return witnessed(SIMULATOR, schedule, tmp_path_factory.mktemp("witness"))


def kinds(records: list[Record], run: Run) -> set[tuple[str, str]]:
    return {(found.kind, found.subject) for found in disagreements(records, run)}


def with_op(record: Record, phase: str, later_s: int = 0, **value: Any) -> Record:
    op = getattr(record.fault, phase)
    changed = replace(op, time=op.time + later_s * 10**9, value={**op.value, **value})
    return record._replace(fault=replace(record.fault, **{phase: changed}))


def test_a_fault_that_is_missing_from_the_record_is_noticed(honest: tuple[list[Record], Run]) -> None:
    records, run = honest
    assert kinds(records, run) == set()
    expected = {"restart", "activity", "offset", "reach", "synced-loss"}
    assert kinds([], run) == {("unexplained", subject) for subject in expected}


@pytest.mark.parametrize(
    ("number", "phase", "change", "expected"),
    [
        (0, "stop", {"later_s": 1}, ("not-in-force", "silence")),
        (1, "stop", {"later_s": 1}, ("not-in-force", "offset")),
        (2, "stop", {"later_s": 1}, ("not-in-force", "reach")),
        (1, "start", {"targets": ["n2"]}, ("not-felt", "clock")),
        (1, "stop", {"evidence": {"bit": False}}, ("denied", "clock")),
    ],
)
def test_a_false_record_is_noticed(
    honest: tuple[list[Record], Run],
    number: int,
    phase: str,
    change: dict[str, Any],
    expected: tuple[str, str],
) -> None:
    records, run = list(honest[0]), honest[1]
    records[number] = with_op(records[number], phase, **change)
    assert expected in kinds(records, run)


def test_a_fault_without_clients_is_noticed(honest: tuple[list[Record], Run]) -> None:
    records, run = honest
    early = [op for op in run.history if op.time < 2 * 10**9 or op.process == "nemesis"]
    assert kinds(records, run._replace(history=early)) == {
        ("no-clients", "partition"),
        ("no-clients", "disk"),
    }
