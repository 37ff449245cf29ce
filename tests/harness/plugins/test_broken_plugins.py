"""An installed plug-in that cannot be imported stops only the runs that name it."""

import os
import subprocess
import sys
from pathlib import Path

import pytest

from tests.text import mentions

GROUPS = ("systems", "workloads", "nemeses", "checkers", "lies")
COMMANDS = """
from harness.cli import main
for command in ("hunt --runs 0 --short-runs 2 --seed 1 --jobs 1", "list systems", "test --system bad-systems",
                "test --system gossip", "test --workload bad-workloads", "test --nemesis bad-nemeses"):
    print("exit", main(command.split()))
"""


@pytest.fixture
def site(tmp_path: Path) -> Path:
    metadata = tmp_path / "site" / "bad-1.dist-info"
    metadata.mkdir(parents=True)
    (metadata / "METADATA").write_text("Name: bad\nVersion: 1\n")
    points = "".join(f"[splitbrain.{group}]\nbad-{group} = bad:THING\n" for group in GROUPS)
    (metadata / "entry_points.txt").write_text(points.replace("\n", "\ngossip = bad:GOSSIP\n", 1))
    (metadata.parent / "bad.py").write_text("import absent_library\n")
    return metadata.parent


def test_only_the_runs_that_name_it_fail(site: Path) -> None:
    done = subprocess.run(
        [sys.executable, "-c", COMMANDS],
        cwd=site.parent,
        env={**os.environ, "PYTHONPATH": str(site), "SPLITBRAIN_STORE": "store"},
        capture_output=True,
        text=True,
        check=False,
    )
    codes = [int(line.split()[1]) for line in done.stdout.splitlines() if line.startswith("exit ")]
    assert codes == [2, 0, 254, 254, 254, 254], done.stderr
    assert mentions(done.stdout, "bad-systems", "absent_library")
    warnings = [line for line in done.stderr.splitlines() if "warning" in line]
    assert mentions("\n".join(warnings), "bad-workloads", "bad-nemeses")
    assert all("absent_library" in line for line in done.stderr.splitlines())
