"""The nightly hunts with upgrades pass only if the old version explains all their failures."""

from __future__ import annotations

import runpy
from pathlib import Path

import msgspec
import pytest
from msgspec.structs import replace

from harness.campaigns.criteria.conclusion import StoredGate
from harness.campaigns.criteria.pass_criteria import Gate, judge
from harness.diagnosis.case import of_run
from harness.diagnosis.severity import signatures
from harness.executing.entries.journal_entry import Entry
from harness.planning.spec import RunSpec
from harness.running.run import execute
from harness.shrinking.experiments import BUDGET_VARIABLE
from harness.storage import run_reader
from harness.storage.experiments import Experiments, Replay, write_experiments
from harness.storage.store import CAMPAIGN_FILE
from nemeses.fault import Fault, Trigger
from tests.harness.sim.pings import pings

main = runpy.run_path(str(Path(__file__).parents[1] / ".ci" / "upgrade_failures.py"))["main"]

WRONG_ECHO = ('"type": "echo_ok"', '"type": "echo_ok", "echo": "wrong"')
UPGRADE = Fault(start_ms=50, stop_ms=70, family="upgrade", shape="all", target="all")
SMALL = {"nodes": 2, "time_limit": 0.2, "quiet": 0.1, "rate": 100, "seed": 1, "faults": [UPGRADE]}
VALID = Entry(
    number=1,
    cell=0,
    group="",
    expect="valid",
    folder="",
    seed=1,
    system="pings",
    bug=None,
    workload="echo",
    nemesis=[],
    env="sim",
    verdict="valid",
)


@pytest.fixture(autouse=True)
def _restored_budget(monkeypatch):
    monkeypatch.setenv(BUDGET_VARIABLE, "0")  # the script sets its own


def stored(hunt: Path, name: str, spec: RunSpec) -> Entry:
    assert execute(spec, hunt / name, report=False).verdict == "invalid"
    found = signatures(of_run(run_reader.read(hunt / name)).results)
    return replace(VALID, folder=name, verdict="invalid", sign=found[0], anomalies=found)


def new_failure(hunt: Path, **fields) -> Entry:
    (versions := hunt / "broken").mkdir()
    return stored(hunt, "new-failure", pings(versions, *WRONG_ECHO, **SMALL | fields))


def old_failure(hunt: Path, *edits: str, **fields) -> Entry:
    (versions := hunt / "fixed").mkdir()
    spec = pings(versions, *WRONG_ECHO, *edits, **SMALL | fields)
    swapped = replace(spec, system=str(versions / "old/pings.py"), upgrade_from=str(versions / "new"))
    return stored(hunt, "old-failure", swapped)


def exit_code(hunt: Path, *runs: Entry) -> int:
    judged = judge(Gate(unknown=len(runs) // 2), runs, [], 0)
    gate = StoredGate(judged.passed, judged.lines, judged.codes)
    (hunt / CAMPAIGN_FILE).write_bytes(msgspec.json.encode({"runs": runs, "gate": gate}))
    return main(hunt)


@pytest.mark.nightly
def test_a_failure_of_the_old_version_passes_until_the_new_version_has_one(tmp_path, capsys):
    old, new = old_failure(tmp_path), new_failure(tmp_path)
    assert exit_code(tmp_path, VALID, old) == 0
    assert old.folder in capsys.readouterr().out
    assert exit_code(tmp_path, VALID, new, old) == 1
    (rejected,) = (line for line in capsys.readouterr().out.splitlines() if "NOT" in line)
    assert rejected.endswith(new.folder)


def test_a_failure_in_a_run_whose_upgrade_never_began_passes(tmp_path):
    unfired = replace(UPGRADE, trigger=Trigger("no such event"))
    assert exit_code(tmp_path, old_failure(tmp_path, faults=[unfired])) == 0


def test_a_failure_in_a_run_that_started_on_the_new_version_fails(tmp_path):
    kill = Fault(start_ms=50, stop_ms=70, family="kill", shape="one", target=("n0",))
    assert exit_code(tmp_path, new_failure(tmp_path, upgrade_from=None, faults=[kill])) == 1


def test_replays_for_which_the_hunt_had_no_time_are_made(tmp_path):
    old = old_failure(tmp_path)
    cut_short = Experiments(sign=old.sign, types=["upgrade"], replays=[Replay([], 1, "no failure")])
    write_experiments(tmp_path / old.folder, cut_short)
    assert exit_code(tmp_path, old) == 0


def test_a_failure_of_the_old_version_hides_no_incompatibility(tmp_path):
    both = old_failure(tmp_path, '"saved"', '"kept"')
    assert both.sign.startswith("echo:")
    assert exit_code(tmp_path, both) == 1


def test_a_failure_of_the_old_version_hides_no_inconclusive_hunt(tmp_path):
    old, unknown = old_failure(tmp_path), replace(VALID, verdict="unknown")
    assert exit_code(tmp_path, old, unknown) == 0
    assert exit_code(tmp_path, old, unknown, unknown) == 1
    assert exit_code(tmp_path, old, replace(unknown, refused=True)) == 1


def test_a_hunt_that_lists_no_failed_run_fails(tmp_path):
    assert exit_code(tmp_path, VALID) == 1
