"""A run tests a current build, records its commit, and can be repeated on another commit or in another clone."""

import os
import re
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from harness.errors import UsageError
from harness.gating.real.versions.system_and_budget import Choices
from harness.gating.scope import scope_of
from harness.gating.versions.builds import Builder
from harness.gating.versions.commit_builds import at_version
from harness.planning.spec import RunSpec
from harness.planning.working_build import rebuild, with_build
from harness.storage import project_commit
from tests.text import mentions

pytestmark = pytest.mark.needs("git")

SERVER = """
import os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from answer import ANSWER

class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        self.send_response(200)
        self.end_headers()
        self.wfile.write(ANSWER)

print("Redis version=7.0.15, starting", flush=True)
ThreadingHTTPServer((os.environ["SPLITBRAIN_ADDRESS"], 8000), Handler).serve_forever()
"""
CLIENT = """
import sys
from urllib.request import urlopen
from splitbrain import Group, Violation

__splitbrain__ = {"groups": [Group("api", command=[sys.executable, "-B", "src/api.py"], ports=[8000])]}

def ask(stack, n):
    if urlopen(f"http://{stack['api'].address(8000)}/", timeout=2).read() != b"right" and n > 2:
        raise Violation("wrong answer")

drivers = [ask]
"""
SETTINGS = """
system = "ci/client.py"
checks = "ci/client.py"
build = "cp src/answer.txt src/answer.py"
time-limit = 0.5
recovery-s = 0.3
rate = 40
"""


def git(*arguments):
    identity = ["-c", "user.name=a", "-c", "user.email=a@example.invalid", "-c", "commit.gpgsign=false"]
    return subprocess.check_output(["git", *identity, *arguments], text=True).strip()


def commit(files):
    for name, text in files.items():
        Path(name).parent.mkdir(exist_ok=True)
        Path(name).write_text(text)
    git("add", "--all")
    git("commit", "--quiet", "--message=change")
    return git("rev-parse", "HEAD")


@pytest.fixture(autouse=True)
def repository(call, tmp_path, monkeypatch):  # noqa: ARG001 (it changes to a directory of its own first)
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    git("init", "--quiet", "payouts")
    monkeypatch.chdir("payouts")
    monkeypatch.delenv("SPLITBRAIN_STORE", raising=False)


def test_a_build_is_repeated_only_after_a_change(tmp_path):
    commit({".gitignore": "product\n", "source": "1"})
    log = tmp_path / "builds"

    def builds():
        with_build({"build": f"cp source product; echo >> {log}"})
        return len(log.read_text())

    assert [builds(), builds()] == [1, 1]
    for number, change in enumerate(["echo 2 >> source", "touch new", "rm product", "echo 3 >> product"], 2):
        subprocess.run(["sh", "-c", change], check=True)
        assert [builds(), builds()] == [number, number], change


def test_another_command_or_variable_or_a_build_of_a_copy_outdates_the_build(tmp_path, monkeypatch):
    commit({".gitignore": "out/\n", "out/kept": ""})
    product = tmp_path / "payouts/out/product"

    def built(command=f"echo usual$FLAVOR > {product}"):
        with_build({"build": command})
        return product.read_text().strip()

    assert [built(), built("echo other > out/product"), built()] == ["usual", "other", "usual"]
    Builder(Path.cwd(), f"echo base > {product}", print).build("the base", {})  # It installs its result.
    assert built() == "usual"
    monkeypatch.setenv("FLAVOR", "-debug")
    assert built() == "usual-debug"


def test_an_edit_during_a_build_is_built_next_time():
    commit({".gitignore": "product\n", "source": "old\n"})
    for expected in ("old\n", "new\n"):
        with_build({"build": "cp source product; echo new > source"})
        assert Path("product").read_text() == expected


def test_a_project_that_git_ignores_is_always_built(monkeypatch):
    commit({".gitignore": "scratch/\n", "scratch/source": ""})
    monkeypatch.chdir("scratch")
    for text in ("1", "2"):
        Path("source").write_text(text)
        with_build({"build": "cp source product"})
        assert Path("product").read_text() == text


@pytest.mark.needs("root")
def test_under_sudo_the_owner_of_the_project_builds_it(monkeypatch):
    commit({"source": ""})
    monkeypatch.setenv("SUDO_UID", "65534")
    monkeypatch.setenv("SUDO_GID", "65534")
    os.chown(".", 65534, 65534)
    with_build({"build": "touch product"})
    assert Path("product").stat().st_uid == 65534


def test_a_run_does_not_name_a_commit_that_was_made_after_its_build():
    commit({".gitignore": "product\n", "source": "1"})
    spec = RunSpec(env="process", build="cp source product")
    rebuild(spec)
    assert not project_commit.entry(spec, has_user_files=True)["project"]["has_changes"]
    commit({"source": "22"})
    assert project_commit.entry(spec, has_user_files=True)["project"]["has_changes"]


def test_a_stack_at_another_commit_records_that_commit():
    old = commit({"compose.yaml": "services: {app: {image: app}}"})
    commit({"later": ""})
    spec = at_version(RunSpec(system="compose.yaml", env="docker"), "HEAD^", print)
    assert project_commit.entry(spec, has_user_files=True)["project"]["commit"] == old


def test_a_gate_against_a_ready_base_builds_the_working_tree(tmp_path):
    commit({"source": ""})
    (tmp_path / "release").mkdir()
    spec = RunSpec(bin="./node", env="process")
    scope = scope_of("../release", [spec], "cp /bin/true node", Choices(frozenset()), [], print)
    assert (scope.subjects[0].base, Path("node").is_file()) == (str(tmp_path / "release"), True)


def test_a_failed_build_is_an_error_each_time():
    commit({"source": ""})
    for _ in range(2):
        with pytest.raises(UsageError, match=r"exit status 3 .*: no compiler"):
            with_build({"build": "echo no compiler; exit 3"})


def test_a_build_that_tags_an_image_gives_the_run_that_image():
    fields = with_build({"build": "echo $SPLITBRAIN_IMAGE > tag", "system": "client.py"})
    assert fields["options"] == {"image": Path("tag").read_text().strip()}


def test_a_stored_run_gets_the_image_that_is_built_in_another_clone(monkeypatch):
    fields = with_build({"build": "echo $SPLITBRAIN_IMAGE > tag", "system": "client.py"})
    monkeypatch.chdir("..")
    assert with_build(fields)["options"] == {"image": Path("tag").read_text().strip()}
    rebuild(RunSpec(**fields))
    assert fields["options"] == {"image": Path("tag").read_text().strip()}


@pytest.mark.nightly
def test_a_failure_names_its_commit_and_repeats_on_other_commits_and_in_a_fresh_clone(call, monkeypatch):
    files = {"src/api.py": SERVER, "ci/client.py": CLIENT, "splitbrain.toml": SETTINGS}
    good = commit({**files, ".gitignore": "answer.py\n__pycache__\n", "src/answer.txt": 'ANSWER = b"right"'})
    bad = commit({"src/answer.txt": 'ANSWER = b"wrong"'})
    assert call("test", "--quiet=0").code == 1
    run = Path("store/latest").resolve()
    recorded = yaml.safe_load((run / "run.yaml").read_text())
    assert recorded["made_by"]["project"] == {"name": "payouts", "commit": bad, "has_changes": False}
    assert recorded["build"] == "cp src/answer.txt src/answer.py"  # data

    assert call("replay", str(run), "--at", "HEAD^").code == 0
    assert (git("status", "--porcelain"), Path("src/answer.py").read_text()) == ("", 'ANSWER = b"wrong"')
    assert sum(good in file.read_text() for file in run.parent.glob("2*/run.yaml")) == 1

    commit({"src/api.py": SERVER.replace("write(ANSWER)", 'write(b"right")')})
    issue = exported_and_repeated(call, run, monkeypatch)
    assert issue.startswith("# payouts: ")
    assert mentions(issue, f"payouts at commit {bad[:8]}")


@pytest.mark.nightly
def test_a_failure_at_another_commit_repeats_in_a_fresh_clone(call, monkeypatch):
    files = {"src/api.py": SERVER, "ci/client.py": CLIENT, "splitbrain.toml": SETTINGS}
    commit({**files, ".gitignore": "answer.py\n__pycache__\n", "src/answer.txt": 'ANSWER = b"wrong"'})
    assert call("test", "--quiet=0", "--at=HEAD").code == 1
    exported_and_repeated(call, Path("store/latest").resolve(), monkeypatch)


def exported_and_repeated(call, run, monkeypatch):
    """Follow the steps of a run's bug report in a fresh clone of the fixed project, and return the report."""
    assert call("export", str(run), "--issue", "-o", "../issue").code == 0
    issue = Path("../issue/issue.md").read_text()
    commit({"src/answer.txt": 'ANSWER = b"right"'})
    git("clone", "--quiet", ".", "../clone")
    Path("../issue/reproduction.tar.gz").copy_into("../clone")
    steps = re.search(r"## To reproduce\n\n```text\n(.*?)```", issue, re.DOTALL)[1].replace(" --times 5", "")
    monkeypatch.setenv("PATH", str(Path(sys.executable).parent), prepend=":")
    repeated = subprocess.run(
        ["sh", "-ec", steps], cwd="../clone", capture_output=True, text=True, check=False
    )
    assert (repeated.returncode, "wrong answer" in repeated.stdout) == (1, True), repeated
    return issue


def test_a_protocol_s_failure_is_replayed_on_another_commit(call):
    call("init", "--protocol")
    commit({})
    Path("notes.txt").touch()
    assert call("test", "--nemesis=power-loss", "--nodes=2", "--time-limit=6", "--seed=1").code == 1
    run = Path("store/latest").resolve()
    assert yaml.safe_load((run / "run.yaml").read_text())["made_by"]["project"]["has_changes"]
    protocol = Path("splitbrain/protocol.py").read_text()
    commit({"splitbrain/protocol.py": protocol.replace("sync=False", "sync=True")})
    assert [call("replay", str(run), "--at", ref).code for ref in ("HEAD", "HEAD^")] == [0, 1]
    assert mentions(call("replay", str(run), "--at", "monday").err, "no branch", "monday")
