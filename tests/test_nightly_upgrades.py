"""The nightly step `upgrades`, with a script in place of Splitbrain and of the triage of failures."""

from __future__ import annotations

import re
import subprocess
from pathlib import Path

import pytest
import yaml

ROOT = Path(__file__).parents[1]
CAMPAIGN = yaml.safe_load((ROOT / ".ci/upgrades.yaml").read_text())
RELEASES = CAMPAIGN["matrix"]["upgrade_from"]
SYSTEMS = [group["name"] for group in CAMPAIGN["runs"]]

SCRIPT = r"""
set -euo pipefail
. .ci/steps.sh
eval "$(sed -n '/^\(step_upgrades\|hunt_upgrade\)()/,/^}/p' .ci/nightly)"
hunt() { echo "hunt $*"; [[ $* != *"raft --upgrade-from $first"* ]] || return "$hunted"; }
run() { echo "run $*"; return "$ran"; }
.venv/bin/python() { return "$triaged"; }
sample=0/$nights store=unused
step_upgrades
"""


def step(nights: int = 1, hunted: int = 0, triaged: int = 0, ran: int = 0) -> tuple[int, str]:
    """Run the step with these exit codes of its first hunt, of the triage, and of the campaign."""
    variables = f"first={RELEASES[0]} {nights=} {hunted=} {triaged=} {ran=}"
    done = subprocess.run(
        ["bash", "-c", variables + SCRIPT], cwd=ROOT, capture_output=True, text=True, check=False
    )
    return done.returncode, done.stdout


def test_upgrades_start_from_the_latest_release():
    latest = re.findall(r"^Commit `(\w+)`", (ROOT / "CHANGELOG.md").read_text(), re.MULTILINE)[0]
    assert latest in (ROOT / ".ci/upgrades.yaml").read_text()


@pytest.mark.parametrize("nights", [1, len(SYSTEMS)])
def test_every_upgrade_is_hunted_and_the_processes_take_turns(nights):
    code, out = step(nights)
    hunts = re.findall(r"--system (\S+) --upgrade-from (\S+)", out)
    assert (code, sorted(hunts)) == (0, sorted((name, ref) for name in SYSTEMS for ref in RELEASES))
    assert len({*re.findall(r"--group=(\S+)", out)} & {*SYSTEMS}) == len(SYSTEMS) // nights


@pytest.mark.parametrize(
    ("codes", "passes"),
    [
        ({"hunted": 1}, True),
        ({"hunted": 1, "triaged": 1}, False),
        ({"hunted": 2}, False),
        ({"hunted": 255}, False),
        ({"ran": 1}, False),
    ],
)
def test_only_a_failure_of_the_old_version_is_let_through(codes, passes):
    code, out = step(**codes)
    assert (code == 0) == passes
    assert (out.count("--system"), out.count("run .ci")) == (len(SYSTEMS) * len(RELEASES), 1)
