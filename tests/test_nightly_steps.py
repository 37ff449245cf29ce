"""How .ci/nightly chooses its steps, and what it remembers of them."""

import os
import re
import subprocess
from pathlib import Path

import pytest
import yaml

ROOT = Path(__file__).parents[1]
STEPS = ROOT / ".ci/steps.sh"
SCRIPT = """
set -euo pipefail
. "$0"
steps=$'first 1 one\\nsecond-one 1 two\\nthird 3 three'
step() { :; }
step_first() { echo "first $seed" >>ran; }
step_second_one() { echo "second-one $seed" >>ran; [ ! -e broken ]; [ ! -e interrupt ] || kill $$; }
step_third() {
  echo "third $seed" >>ran
  share 10 >share
  : >cases
  take_sample $(cat list 2>/dev/null || echo a b c)
  each try "${sampled[@]}"
}
try() { [ ! -e "broken-$1" ]; echo "$1" >>cases; }
choose_steps "$@"
run_steps
"""

pytestmark = pytest.mark.needs("git")


def commit(project):
    git = ["git", "-c", "user.name=test", "-c", "user.email=test@example.invalid"]
    subprocess.run([*git, "commit", "-q", "--allow-empty", "-m", "Change"], cwd=project, check=True)


@pytest.fixture
def project(tmp_path):
    subprocess.run(["git", "init", "-q"], cwd=tmp_path, check=True)
    commit(tmp_path)
    return tmp_path


def nightly(project, *arguments, seed="", everything=""):
    """Return the exit code, the seed of each step that ran, and the last row that was printed for each step."""
    ran = project / "ran"
    ran.write_text("")
    done = subprocess.run(
        ["bash", "-c", SCRIPT, STEPS, *arguments],
        cwd=project,
        env={**os.environ, "NIGHTLY_SEED": seed, "NIGHTLY_ALL": everything},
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


@pytest.mark.parametrize("variable", [{"seed": "08"}, {"seed": "x"}, {"everything": "yes"}])
def test_a_malformed_variable_is_rejected(project, variable):
    assert nightly(project, **variable)[:2] == (2, {})


def cases(project):
    return (project / "cases").read_text().split()


def test_consecutive_seeds_share_the_work(project):
    taken = []
    for seed in ("7", "8", "9"):
        assert nightly(project, "third", seed=seed)[2]["third"][-1] == "1/3"
        taken += cases(project)
    assert sorted(taken) == ["a", "b", "c"]
    assert int((project / "share").read_text()) == 4


def test_a_sample_that_has_passed_does_not_stand_for_everything(project):
    nightly(project)
    code, seeds, _ = nightly(project, "--continue", everything="1")
    assert (code, list(seeds), cases(project)) == (0, ["third"], ["a", "b", "c"])
    assert int((project / "share").read_text()) == 10
    assert nightly(project, "--continue")[:2] == (0, {})


def test_a_case_ends_at_its_first_error_and_fails_its_step_after_the_others_have_run(project):
    (project / "broken-a").touch()
    code, _, rows = nightly(project, "third", everything="1")
    assert (code, cases(project), rows["failed:"]) == (1, ["b", "c"], ["a"])


def test_a_step_without_cases_fails(project):
    (project / "list").touch()
    assert nightly(project, "third")[0] == 1


def test_the_steps_that_are_kept_from_another_commit_are_named(project):
    (project / "broken").touch()
    assert "kept" not in nightly(project)[2]
    (project / "broken").unlink()
    commit(project)
    assert {"first", "second-one", "third"} & set(nightly(project, "--continue")[2]["kept"]) == {
        "first",
        "third",
    }


def test_the_list_the_functions_and_the_workflow_agree():
    script = ROOT / ".ci/nightly"
    rows = [line.split() for line in subprocess.check_output([script, "--list"], text=True).splitlines()]
    nights = {name: int(number) for name, number, *_ in rows}
    functions = re.findall(r"^step_(\w+)\(\)", script.read_text(), re.MULTILINE)
    assert sorted(nights) == sorted(name.replace("_", "-") for name in functions)
    assert min(nights.values()) >= 1
    workflow = yaml.safe_load((ROOT / ".github/workflows/nightly.yaml").read_text())
    assert set(workflow["jobs"]["step"]["strategy"]["matrix"]["step"]) <= nights.keys()


def test_a_failed_step_uploads_only_what_export_writes():
    steps = yaml.safe_load((ROOT / ".github/workflows/nightly.yaml").read_text())["jobs"]["step"]["steps"]
    script = "".join(step.get("run", "") for step in steps)
    [uploaded] = [step["with"]["path"] for step in steps if "upload-artifact" in step.get("uses", "")]
    [written] = re.findall(r"splitbrain export --artifact ([\w/]+)", script)
    assert f'--volume "{uploaded.replace("${{ runner.temp }}", "$RUNNER_TEMP")}:{written}"' in script
