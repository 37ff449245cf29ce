"""docs/tutorial.md: its client file and its pytest gate, against the service of ``splitbrain init``."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.cli.init_templates import SERVICE
from tests.api.projects import pytest_in
from tests.docs import pages

PAGE = "tutorial.md"


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("backup_reads", "summary"),
    [(True, "= 1 failed"), (False, "= 5 passed in ")],
)
def test_the_gate_fails_until_the_service_is_fixed(tmp_path: Path, backup_reads: bool, summary: str) -> None:
    assert len(pages.files(PAGE)) == pages.text(PAGE).count("```python")
    pages.write(PAGE, tmp_path)
    (tmp_path / "splitbrain").mkdir()
    service = SERVICE.replace("BACKUP_READS = True", f"BACKUP_READS = {backup_reads}")
    (tmp_path / "splitbrain" / "service.py").write_text(service)
    # One seed is not enough: if the killed backup restarts slowly, it may serve no stale read in that run.
    out = pytest_in(tmp_path, "--exitfirst")
    assert summary in out, out
    assert ("linearizability:nonlinearizable" in out) == backup_reads, out
    assert ("on n1 returned" in out) == backup_reads, out
