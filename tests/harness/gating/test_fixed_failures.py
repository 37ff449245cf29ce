"""A gate and the reproducers of fixed failures."""

import pytest

from harness.failures import committed_records
from harness.failures.record import Record, Reproducer
from harness.gating.simulated.failures import correctness
from harness.planning.spec import RunSpec
from tests.harness.gating.projects import CORRECT, REFACTORED, end_hunts_after, only_the_hunt, project
from tests.text import mentions

__all__ = ["only_the_hunt", "project"]  # fixtures


@pytest.mark.nightly
@pytest.mark.needs("git")
@pytest.mark.usefixtures("only_the_hunt")
def test_a_reproducer_that_no_longer_runs_is_no_pass_until_its_file_is_deleted(project, monkeypatch):
    monkeypatch.setattr(correctness, "RUNS_MIN", 1)
    end_hunts_after(monkeypatch, 5)
    reproducer = Reproducer(sign="set-full:lost", failed=9, runs=9, spec=RunSpec(workload="gone"))
    fixed = Record(
        id="abcdef0", title="", state="fixed", system="protocol.py", key="k", reproducer=reproducer
    )
    file = committed_records.write(project.root, fixed)
    project.commit(CORRECT)
    project.edit(REFACTORED)
    called = project.gate("--minutes=30")
    assert called.code == 2
    assert mentions(called.out, "could not be retried", file.name)
    file.unlink()
    assert project.gate("--minutes=30").code == 0
