"""docs/pytest.md: its test of the service of ``splitbrain init``."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.cli.init_templates import CLIENT, SERVICE
from tests.api.projects import pytest_in
from tests.docs import pages


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("backup_reads", "summary"),
    [(True, "= 1 failed"), (False, "= 5 passed in ")],
)
def test_the_gate_fails_until_the_service_is_fixed(tmp_path: Path, backup_reads: bool, summary: str) -> None:
    (tmp_path / "test_service.py").write_text(pages.files("pytest.md")["test_service.py"])
    (tmp_path / "splitbrain").mkdir()
    (tmp_path / "splitbrain" / "client.py").write_text(CLIENT)
    service = SERVICE.replace("BACKUP_READS = True", f"BACKUP_READS = {backup_reads}")
    (tmp_path / "splitbrain" / "service.py").write_text(service)
    # One seed is not enough: if the killed backup restarts slowly, it may serve no stale read in that run.
    out = pytest_in(tmp_path, "--exitfirst")
    assert summary in out, out
    assert ("linearizability:nonlinearizable" in out) == backup_reads, out
    assert ("on n1 returned" in out) == backup_reads, out
