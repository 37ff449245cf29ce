"""docs/fleet.md: the project that changes, with the page's own plan, agent and commands."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest

from fleet.client import Fleet
from tests.docs import pages
from tests.fleet.running import running


@pytest.mark.nightly
def test_a_project_that_changes(tmp_path: Path) -> None:
    section = pages.text("fleet.md").partition("## A project that changes")[2].partition("###")[0]
    plan, agent = re.findall(r"^```\w+\n(.*?)^```$", section, re.MULTILINE | re.DOTALL)
    (tmp_path / "plan.yaml").write_text(plan)
    (tmp_path / "agent.sh").write_text(agent)
    environment = {**os.environ, "PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    with running(tmp_path), Fleet(str(tmp_path)) as fleet:
        for line in re.findall(r"^    (splitbrain .*)", section.rpartition("```")[2], re.MULTILINE):
            done = subprocess.run(
                ["sh", "-c", line], cwd=tmp_path, env=environment, capture_output=True, text=True, check=False
            )
            assert done.returncode == ("# exits with 1" in line), f"{line}\n{done.stdout}{done.stderr}"
            if line.startswith("splitbrain fleet status"):
                assert line.partition("# ")[2] in done.stdout
        assert fleet.task("release")["result"] == "published"
        assert fleet.task("release")["after"] == ["tests", "docs", "changelog"]
