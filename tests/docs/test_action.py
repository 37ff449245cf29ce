"""The GitHub action and the generated workflow, executed step by step as a runner would."""

from __future__ import annotations

import re
import shutil
import signal
from contextlib import chdir
from pathlib import Path

import pytest
import yaml

from harness.cli.init_jobs import GATE_FILE
from harness.storage.gate_sources import read_sources
from tests.docs import pages
from tests.docs.runner import SPLITBRAIN, Runner
from tests.harness.gating.projects import git

pytestmark = pytest.mark.needs("git")

ACTION = yaml.safe_load((pages.DOCS.parent / "action.yml").read_text())
ECHO = 'printf "%s\\n" "$@" > $summary'
SHORT = (
    "--system splitbrain/client.py --nodes 1 --workload register --nemesis kill:one --minutes 0.1 --time-limit 1 "
    "--rate 30 --recovery-s 2 --clusters 2 --seed 1 --tolerance 1000"
)


@pytest.fixture
def origin(tmp_path) -> Path:
    git(tmp_path, "init", "--quiet", "--initial-branch=main", "origin")
    commit(tmp_path / "origin", {"README.md": "first"})
    return tmp_path / "origin"


def commit(repository: Path, files: dict[str, str]) -> str:
    for name, text in files.items():
        (repository / name).write_text(text)
    git(repository, "add", "--all")
    git(repository, "commit", "--quiet", "--allow-empty", "--message=change")
    return git(repository, "rev-parse", "HEAD")


def job_for(origin: Path, change: dict[str, str], meanwhile: dict[str, str], **variables: str) -> Runner:
    """Open a pull request, let main move on, and check out their merge. Main then moves once more."""
    git(origin, "checkout", "--quiet", "-b", "change")
    commit(origin, change)
    git(origin, "checkout", "--quiet", "main")
    commit(origin, meanwhile)
    workspace = origin.with_name("ci") / "workspace"
    git(origin, "clone", "--quiet", ".", str(workspace))
    git(workspace, "checkout", "--quiet", "--detach")
    git(workspace, "merge", "--quiet", "--no-ff", "--message=merge", "origin/change")
    commit(origin, {"later.txt": ""})
    git(workspace, "fetch", "--quiet")
    return Runner(workspace.parent, workspace, GITHUB_SHA=git(workspace, "rev-parse", "HEAD"), **variables)


@pytest.fixture
def job(origin) -> Runner:
    """A job whose `splitbrain` only writes its arguments into the summary."""
    runner = job_for(origin, {"README.md": "second"}, {"other.c": ""})
    runner.stand_in(ECHO)
    return runner


def generated_steps(call, *flags: str) -> list[dict]:
    assert call("init", *flags).code == 0
    steps = yaml.safe_load(Path(GATE_FILE).read_text())["jobs"]["gate"]["steps"]
    return [step for step in steps if not step.get("run", "").startswith("pip ")]


@pytest.mark.parametrize("code", [0, 1, 2])
def test_the_gate_gets_its_arguments_and_decides(job, code):
    job.stand_in(f"{ECHO}; exit {code}")
    assert job.use(ACTION, args="--build 'make kv'\n--arg $(pwd)", base="v1") == code
    assert job.page.read_text().splitlines()[:7] == [
        "gate",
        "--base",
        "v1",
        "--build",
        "make kv",
        "--arg",
        "$(pwd)",
    ]


@pytest.mark.parametrize(("name", "value"), [("base", ""), ("root", "yes")])
def test_a_bad_input_is_named(job, name, value):
    job.variables["GITHUB_BASE_REF"] = ""
    assert job.use(ACTION, **{"args": "-v", "base": "main", name: value}) == 254
    assert job.printed.startswith(f"::error::{name}:")


@pytest.mark.parametrize("is_action", [True, False])
def test_the_base_is_what_was_merged_even_if_its_branch_was_rewritten(job, call, is_action):
    steps = generated_steps(call, "--bin", "./kv")

    def base() -> str:
        assert (job.use(ACTION, args="-v") if is_action else job.execute(steps, {})) == 0, job.printed
        job.artifacts.clear()
        return git(job.workspace, "merge-base", "HEAD", job.page.read_text().splitlines()[2])

    merged, fork = git(job.workspace, "rev-parse", "HEAD^", "HEAD^^").split()
    assert base() == merged
    git(job.workspace, "update-ref", "refs/remotes/origin/main", fork)
    assert base() == merged
    git(job.workspace, "checkout", "--quiet", "origin/change")  # a job may check out the branch itself
    commit(job.workspace, {})
    assert base() == fork


def test_a_merge_queue_names_its_own_base(job, call):
    job.variables |= {"GITHUB_EVENT_NAME": "merge_group", "GITHUB_BASE_REF": ""}
    values = {"github.event.merge_group.base_sha": "1234abcd"}
    assert job.execute(generated_steps(call, "--bin", "./kv"), values) == 0, job.printed
    assert job.page.read_text().splitlines()[1:3] == ["--base", "1234abcd"]


@pytest.mark.parametrize("is_action", [True, False])
def test_all_variables_pass_through_sudo_but_no_command_line(job, call, is_action):
    for name in ("tools/env", "system/env"):
        job.add_program(name, f'echo "$*" >> {job.log}; exec {shutil.which("env")} "$@"')
    own = {
        "HOME": "/home/runner",
        "TOKEN": "two\nlines = 'secret'",
        "LD_LIBRARY_PATH": "/jdk",
        "my-name": "1",
    }
    job.variables |= own
    job.stand_in("env -0 > $summary")
    code = (
        job.use(ACTION, args="-v") if is_action else job.execute(generated_steps(call, "--bin", "./kv"), {})
    )
    assert code == 0, job.printed
    seen = dict(entry.split("=", 1) for entry in job.page.read_text().split("\0") if entry)
    assert own.items() <= seen.items()
    assert "splitbrain gate" in job.log.read_text()
    assert "secret" not in job.log.read_text()


@pytest.mark.parametrize(
    ("runner", "root", "missing", "is_root"),
    [
        ("github-hosted", "", "", True),
        ("github-hosted", "false", "", False),
        ("github-hosted", "", "tools/sudo", False),
        ("github-hosted", "", "system/apt-get", False),
        ("self-hosted", "", "", False),
        ("self-hosted", "true", "", True),
    ],
)
def test_root_is_the_default_only_on_githubs_runners(job, runner, root, missing, is_root):
    job.variables["RUNNER_ENVIRONMENT"] = runner
    if missing:
        job.add_program(missing, "exit 127")
    assert job.use(ACTION, args="-v", root=root) == 0, job.printed
    assert ("splitbrain gate" in job.log.read_text()) == is_root
    assert ("fuse3" in job.log.read_text()) == is_root


def test_the_nodes_and_later_steps_keep_the_python_of_the_job(job):
    job.add_program("tools/python", "echo own")
    show = 'python; echo "$PATH ${LD_LIBRARY_PATH-unset}"'
    job.stand_in(f"({show}) > $summary")
    assert job.execute([{"run": show}], {}) == 0
    before = job.printed
    assert job.use(ACTION, args="-v", install="redis") == 0, job.printed
    assert job.page.read_text() == before
    assert job.execute([{"run": show}, {"run": f"{job.outputs['splitbrain']} /dev/null"}], {}) == 0
    assert job.printed == before


def test_a_python_that_cannot_find_its_library_is_told_where_it_is(job):
    python = job.top / "python/bin/python"
    needs_library = f"[[ $LD_LIBRARY_PATH = *{job.top}/python/lib ]] || exit 127"
    job.add_program("python/bin/python", f"{needs_library}\n{python.read_text()}")
    job.stand_in(needs_library)
    assert job.use(ACTION, args="-v") == 0, job.printed


def test_the_action_leaves_the_files_of_the_checkout_alone(job):
    own = {"junit.xml": "an earlier step's", "summary.md": "the project's"}
    commit(job.workspace, own)
    job.stand_in("echo gate | tee $junit $summary", SPLITBRAIN)
    assert job.use(ACTION, args="-v") == 0, job.printed
    assert not git(job.workspace, "status", "--porcelain")
    uploaded = {file.name: file.read_text() for file in job.artifacts["splitbrain-gate"].iterdir()}
    assert uploaded == dict.fromkeys(own, "gate\n")


def test_a_second_use_compiles_nothing_and_shows_no_earlier_summary(job):
    assert job.use(ACTION, args="-v") == 0
    job.stand_in("exit 254")
    assert job.use(ACTION, args="-v") == 254
    assert not job.page.read_text()
    assert job.log.read_text().count("pip wheel") == 1
    assert list(job.artifacts) == ["splitbrain-gate", "splitbrain-gate-2"]


@pytest.mark.parametrize("root", ["true", "false"])
@pytest.mark.parametrize("name", ["INT", "TERM"])
def test_a_cancelled_step_stops_the_gate_and_shows_its_summary(job, root, name):
    reporting = "trap 'sleep 0.2; echo stopped > $summary; exit 130' TERM"
    waiting = "for _ in $(seq 600); do sleep 0.05; done"
    job.stand_in(f"{reporting}; sleep 0.2; kill -{name} $PPID; {waiting}")
    before = signal.signal(signal.SIGINT, signal.default_int_handler)  # a shell cannot trap an ignored signal
    try:
        assert job.use(ACTION, args="-v", root=root) != 0
    finally:
        signal.signal(signal.SIGINT, before)
    assert job.page.read_text() == "stopped\n"


@pytest.mark.parametrize("is_action", [True, False])
def test_the_artifact_and_the_summary_have_no_secret_and_no_name_that_github_rejects(job, call, is_action):
    store = "my runs" if is_action else "store"
    node = f"{store}/gate/a/20270101T000000Z-1/nodes/n0"
    files = f"'{node}'/{{data/key,c:d,stderr.log}} $summary $junit"
    job.stand_in(f"mkdir -p '{node}/data'; echo \"up $API_TOKEN\" | tee {files}", SPLITBRAIN)
    job.variables["API_TOKEN"] = "Inv3nted1"
    steps = generated_steps(call, "--bin", "./kv")
    assert (job.use(ACTION, args="--store 'my runs'") if is_action else job.execute(steps, {})) == 0, (
        job.printed
    )
    artifact = job.artifacts["splitbrain-gate"]
    uploaded = {
        str(file.relative_to(artifact)): file.read_text() for file in artifact.rglob("*") if file.is_file()
    }
    pages = {name: uploaded.pop(name) for name in [*uploaded] if name.endswith(".html")}
    assert f"{store}/hunts.html" in pages
    assert not any("Inv3nted1" in page for page in pages.values())
    assert uploaded == dict.fromkeys(
        [f"{node}/stderr.log", "summary.md", "junit.xml"], "up REDACTED(API_TOKEN)\n"
    )
    assert job.page.read_text() == uploaded["summary.md"]


@pytest.mark.nightly
@pytest.mark.parametrize("inside", [".", "services/log"])
def test_the_nightly_hunt_retries_what_an_earlier_night_found(origin, call, inside):
    (origin / inside).mkdir(parents=True, exist_ok=True)
    assert call("init", "--protocol", str(origin / inside)).code == 0
    hunt = '{jobs = 1, nemesis = "power-loss", runs = 3, short-runs = 0, minutes = 0.2}'
    commit(
        origin, {f"{inside}/splitbrain.toml": f'system = "splitbrain/protocol.py"\nnodes = 2\nhunt = {hunt}'}
    )
    [file] = origin.glob(".github/workflows/splitbrain-hunt*")
    workflow = yaml.safe_load(file.read_text())
    steps = [
        workflow.get("defaults", {}).get("run", {}) | step
        for step in workflow["jobs"]["hunt"]["steps"]
        if not step.get("run", "").startswith("pip ")
    ]
    job = Runner(origin.with_name("ci"), origin)
    for night in ("1", "2"):
        git(origin, "clean", "-qfdx")
        job.artifacts.clear()
        assert job.execute(steps, {"github.run_id": night}) == 1, job.printed
        assert job.page.read_text()
        assert list(job.artifacts["splitbrain-hunt"].rglob("test_shrunk.py"))
    assert len(job.caches) == 2
    assert "open failure" in job.printed


@pytest.mark.nightly
def test_a_failure_in_ci_replays_on_a_laptop(origin, call, tmp_path, monkeypatch):
    """The change breaks every write only together with what has reached main since it was opened."""
    with chdir(origin):
        call("init")
    example = origin / "splitbrain/service.py"
    service = example.read_text().replace("{folder}/journal", "{folder}/journal:1")
    example.unlink()
    service = service.replace("data[self.path] = value", "data[self.path] = value + ERROR")
    build = 'cat a.txt b.txt service.txt > splitbrain/service.py && test "$FEATURES" = wal'
    ignored = "__pycache__/\nservice.py\n"
    commit(origin, {".gitignore": ignored, "service.txt": service, "a.txt": "", "b.txt": "ERROR = 0\n"})
    merged = {"b.txt": "ERROR = globals().get('OFFSET', 0)\n"}
    job = job_for(origin, {"a.txt": "OFFSET = 1000\n"}, merged, FEATURES="wal")
    (job.workspace / "credentials.json").write_text("hunter2")
    gate = f"{SHORT} --build '{build}'"

    assert job.use(ACTION, args=gate) == 1, job.printed
    page = job.page.read_text()
    assert git(job.workspace, "rev-parse", "HEAD^")[:10] in page
    run = re.findall(r"splitbrain replay (\w+)", page)[0]
    assert job.execute([{"run": f"splitbrain replay {run}"}], {}) == 1  # this run keeps its node's data
    assert job.use(ACTION, args="--system missing.py") == 254
    assert "missing.py" in job.page.read_text()
    assert "splitbrain replay" not in job.page.read_text()

    laptop = tmp_path / "laptop"
    git(origin, "clone", "--quiet", ".", str(laptop))
    shutil.copytree(job.artifacts["splitbrain-gate-2"], laptop, dirs_exist_ok=True)
    shutil.rmtree(job.top)
    assert not [file for file in laptop.rglob("*") if file.is_file() and b"hunter2" in file.read_bytes()]
    assert not list(laptop.glob("store/**/data"))
    [sources] = laptop.glob("store/gate/*/*/sources.json")
    assert list(read_sources(sources.parent).changed) == ["a.txt"]
    monkeypatch.chdir(laptop)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "empty"))

    without_variable = call("replay", run)
    assert without_variable.code == 254
    assert build in without_variable.out
    monkeypatch.setenv("FEATURES", "wal")
    replayed = call("replay", run)
    assert replayed.code == 1, replayed
    assert "credentials.json" in replayed.out
    assert not git(laptop, "status", "--porcelain", "--untracked-files=no")


def test_the_manual_lists_the_inputs():
    assert re.findall(r"(?m)^\| `([a-z-]+)` \|", pages.text("ci.md")) == list(ACTION["inputs"])


def test_the_workflow_of_the_manual_uses_only_those_inputs():
    workflow = yaml.safe_load(pages.files("ci.md")[".github/workflows/gate.yaml"])
    assert set(workflow["jobs"]["gate"]["steps"][-1]["with"]) <= set(ACTION["inputs"])
