"""How .ci/nightly chooses its steps, and what it remembers of them."""

import os
import subprocess
from pathlib import Path

import pytest

STEPS = Path(__file__).parents[1] / ".ci/steps.sh"
SCRIPT = """
set -euo pipefail
. "$0"
known=(first second-one third)
step() { :; }
step_first() { echo "first $seed" >>ran; }
step_second_one() { echo "second-one $seed" >>ran; [ ! -e broken ]; [ ! -e interrupt ] || kill $$; }
step_third() { echo "third $seed" >>ran; }
choose_steps "$@"
run_steps
"""

pytestmark = pytest.mark.needs("git")


@pytest.fixture
def project(tmp_path):
    git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.invalid"]
    subprocess.run([*git, "init", "-q"], cwd=tmp_path, check=True)
    subprocess.run([*git, "commit", "-q", "--allow-empty", "-m", "Start"], cwd=tmp_path, check=True)
    return tmp_path


def nightly(project, *arguments, seed=""):
    """Return the exit code, the seed of each step that ran, and the last row that was printed for each step."""
    ran = project / "ran"
    ran.write_text("")
    done = subprocess.run(
        ["bash", "-c", SCRIPT, STEPS, *arguments],
        cwd=project,
        env={**os.environ, "NIGHTLY_SEED": seed},
        capture_output=True,
        text=True,
        check=False,
    )
    seeds = dict(line.split() for line in ran.read_text().splitlines())
    rows = {name: fields for name, *fields in map(str.split, done.stdout.splitlines())}
    return done.returncode, seeds, rows


def test_a_pass_continues_with_its_seed_and_only_the_steps_that_failed(project):
    (project / "broken").touch()
    code, seeds, rows = nightly(project, seed="7")
    assert (code, seeds) == (1, {"first": "7", "second-one": "7", "third": "7"})
    assert [rows[name][0] for name in seeds] == ["passed", "FAILED", "passed"]

    (project / "broken").unlink()
    code, seeds, rows = nightly(project, "--continue")
    assert (code, seeds) == (0, {"second-one": "7"})
    head = subprocess.check_output(["git", "rev-parse", "--short", "HEAD"], cwd=project, text=True).strip()
    assert rows["first"][:2] == rows["second-one"][:2] == ["passed", head]
    assert nightly(project, "--continue")[:2] == (0, {})


def test_an_interrupted_step_has_not_passed_even_if_it_did_before(project):
    nightly(project)
    (project / "interrupt").touch()
    nightly(project, "second-one")
    (project / "interrupt").unlink()
    assert list(nightly(project, "--continue")[1]) == ["second-one"]


def test_a_new_pass_forgets_the_last_one(project):
    nightly(project, seed="7")
    (project / "interrupt").touch()
    nightly(project, seed="8")
    _, seeds, rows = nightly(project, "first")
    assert seeds == {"first": "8"}
    assert rows["third"] == ["not", "run"]


def test_an_unknown_step_is_rejected_before_any_runs(project):
    assert nightly(project, "first", "fourth")[:2] == (2, {})
