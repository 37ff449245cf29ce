"""The fault ``upgrade`` on real processes."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from checkers.faults import faults
from checkers.history import read
from harness.errors import UsageError
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import execute
from nemeses.fault import Fault
from splitbrain_loader.names import ROOT
from tests.text import mentions

MARK = "the old tree runs"


@pytest.fixture
def old(tmp_path) -> Path:
    """A version whose host code leaves a line in the node's log. It has no board, and no entry point for one."""
    tree = tmp_path / "old"
    shutil.copytree(ROOT / "nodes", tree / "nodes")
    (tree / "pyproject.toml").write_text("[project]\n")
    with (tree / "nodes" / "wal.py").open("a") as source:
        source.write(f"\nimport sys\nprint({MARK!r}, file=sys.stderr)\n")
    with (tree / "nodes" / "systems.py").open("a") as source:
        source.write("\nassert __name__ != 'nodes.systems' or 'notes' not in SYSTEMS\n")
    return tree


@pytest.mark.nightly
def test_a_node_runs_the_host_of_its_version_and_no_late_step_is_skipped(tmp_path, old):
    steps = [
        Fault(start_ms=start, stop_ms=start + 1, family="upgrade", shape=shape, target=("n0",))
        for start, shape in ((100, "all"), (102, "rollback"))
    ]
    spec = RunSpec(env="process", nodes=1, upgrade_from=str(old), faults=steps, time_limit=0.2, quiet=0)
    execute(spec, tmp_path / "run", report=False)
    changes = [fault.evidence["nodes"]["n0"] for fault in faults(read(tmp_path / "run" / "history.jsonl"))]
    assert [(one["version_after"], one["up_after"]) for one in changes] == [("new", True), ("old", True)]
    assert (tmp_path / "run" / "nodes" / "n0" / "stderr.log").read_text().count(MARK) == 2
    assert all(fault.took_effect for fault in faults(read(tmp_path / "run" / "history.jsonl"))), (
        "clients went on"
    )


def test_a_version_without_a_node_is_rejected(old):
    (old / "nodes" / "__main__.py").unlink()
    with pytest.raises(UsageError) as error:
        make_plan(RunSpec(env="process", upgrade_from=str(old), nemesis=["upgrade"]))
    assert mentions(str(error.value), "upgrade_from", "nodes/__main__.py")


def test_other_environments_are_rejected():
    with pytest.raises(UsageError) as error:
        make_plan(RunSpec(env="docker", upgrade_from=str(ROOT), nemesis=["upgrade"]))
    assert mentions(str(error.value), "upgrade_from", "docker", "process")


def test_a_protocol_that_is_not_built_in_is_rejected(tmp_path):
    file = shutil.copy(ROOT / "benchmarks" / "protocols" / "zab.py", tmp_path)
    with pytest.raises(UsageError) as error:
        make_plan(RunSpec(system=str(file), env="process", upgrade_from=str(tmp_path), nemesis=["upgrade"]))
    assert mentions(str(error.value), "upgrade_from", "built-in", "sim")
