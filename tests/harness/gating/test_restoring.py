"""A gate's runs are repeated with the files that it tested, wherever the store is."""

from __future__ import annotations

import json
import os
import re
import shutil
import sys
from contextlib import closing
from pathlib import Path

import docker
import pytest

from harness.cli.init_templates import FILES
from harness.errors import UsageError
from harness.gating.real.versions.system_and_budget import Choices
from harness.gating.results import diff
from harness.gating.scope import scope_of
from harness.gating.versions.change import Change
from harness.gating.versions.restoring import restored
from harness.gating.versions.saving import saving_versions
from harness.planning.fields import resolve_base
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.replay import load_spec
from harness.running.run import describe
from harness.storage.gate_origin import record_change
from harness.storage.gate_sources import SOURCES_FILE, read_sources
from tests.command_line import refused
from tests.harness.gating.projects import CORRECT, PROTOCOL, Project, git

pytestmark = pytest.mark.needs("git")


@pytest.fixture
def ci(tmp_path, call, monkeypatch) -> Project:
    (tmp_path / "ci").mkdir()
    monkeypatch.chdir(tmp_path / "ci")
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    return Project(tmp_path / "ci", call)


def move_to_a_laptop(ci: Project, monkeypatch) -> Path:
    """Keep only the commits and the store."""
    laptop = ci.root.with_name("laptop")
    git(ci.root, "clone", "--quiet", ".", str(laptop))
    shutil.move(ci.root / "store", laptop)
    monkeypatch.chdir(laptop)
    shutil.rmtree(ci.root)
    shutil.rmtree(os.environ["XDG_CACHE_HOME"])
    return laptop


def record(build: str) -> Path:
    """Record the working tree as a gate does, and return a run that upgrades to it. The gate is its parent."""
    store = Path("store").absolute()
    scope = scope_of("main", [RunSpec(bin="./kv", env="process")], build, Choices(), [store], print)
    run = store / "gate/base/20270101T000000Z-1/run"
    run.mkdir(parents=True)
    (store / ".gitignore").write_text("*")
    [subject] = scope.subjects
    spec = {"bin": "./kv", "env": "process", "version": subject.marked_version or subject.spec.version}
    spec |= {"upgrade_from": subject.base, "made_by": {"folder": str(Path.cwd())}}
    with saving_versions(scope.change, scope.commit, scope.builds, [store], run.parent):
        (run / "run.yaml").write_text(json.dumps(spec))
    return run.relative_to(Path.cwd())


def restore(run: Path) -> tuple[Path, Path, Path]:
    """Return the builds of the change and of the base, and the working directory."""
    with restored(run, run.parent.resolve(), print):
        spec, made_by = load_spec(run)
    return Path(spec.version), Path(spec.upgrade_from), Path(made_by["folder"])


def test_a_protocols_failure_replays_and_shrinks_without_the_change(ci, call, monkeypatch, tmp_path):
    ci.commit(CORRECT)
    ci.edit(PROTOCOL)
    failed = ci.gate("--minutes=0.2")
    assert failed.code == 1, failed
    [run] = re.findall(r"next: splitbrain replay (\w+)", failed.out)
    ci.edit(CORRECT)
    assert "files changed" in call("replay", run).out  # where the gate ran, a replay tests a fix
    laptop = move_to_a_laptop(ci, monkeypatch)
    replayed = call("replay", run)
    assert replayed.code == 1, replayed
    assert re.search("(?m)^identical", replayed.out)
    assert "files changed" not in replayed.out
    assert call("shrink", run, "--jobs=1", "--minutes=0.05").code in (0, 2)

    monkeypatch.chdir(tmp_path)
    refused(call("replay", run, "--store", str(laptop / "store")), "git fetch")

    monkeypatch.chdir(laptop)
    [sources] = laptop.glob(f"store/gate/*/2*/{SOURCES_FILE}")
    sources.write_text('{"format": 2}')
    refused(call("replay", run), SOURCES_FILE)
    sources.unlink()  # as in a store of 0.8.0
    Path("protocol.py").write_text(PROTOCOL)
    assert call("replay", run).code == 1


def test_every_kind_of_change_is_restored(ci, monkeypatch):
    Path("was-directory").mkdir()
    others = {"kv": "1", "deleted": "", "was-directory/x": "", "was-file": "", ".gitignore": ".env\n"}
    ci.commit("", **others)
    ci.edit("print(1)\n")
    git(".", "rm", "--quiet", "-r", "deleted", "was-directory", "was-file")
    Path("was-file").mkdir()
    odd = os.fsdecode(b"was-file/a:\xff")
    for name in ("was-directory", odd):
        Path(name).write_bytes(b"\0\xff")
    Path("link").symlink_to("kv")
    Path("kv").chmod(0o755)
    git(".", "add", "--all")
    Path("token").write_text("secret")
    run = record("cp kv made")
    laptop = move_to_a_laptop(ci, monkeypatch)
    (laptop / ".env").write_text("A=1")
    new, old, directory = restore(run)
    assert (new / "was-directory").read_bytes() == (new / odd).read_bytes() == b"\0\xff"
    assert (new / "link").readlink() == Path("kv")
    assert (new / "protocol.py").read_text() == "print(1)\n"
    assert [(tree / "made").stat().st_mode & 0o100 for tree in (old, new)] == [0, 0o100]
    assert [(tree / "deleted").exists() for tree in (old, new, directory)] == [True, False, False]
    assert not (new / "token").exists()
    assert (directory / ".env").read_text() == "A=1"


def test_a_deleted_cache_is_built_again_from_the_recorded_files(ci, capfd):
    ci.commit("", kv="1")
    Path("kv").write_text("2")
    run = record("cp kv made")
    Path("kv").write_text("3")
    restore(run)
    assert "cp kv made" not in capfd.readouterr().out
    shutil.rmtree(os.environ["XDG_CACHE_HOME"])
    new, old, directory = restore(run)
    assert "cp kv made" in capfd.readouterr().out
    assert [(tree / "made").read_text() for tree in (old, new)] == ["1", "2"]
    assert directory == ci.root


@pytest.mark.parametrize("is_ci", [True, False])
def test_credentials_that_a_job_writes_stay_out_of_the_store(ci, monkeypatch, is_ci):
    monkeypatch.setenv("CI", "true" * is_ci)
    ci.commit("", kv="1", npmrc="registry\n")
    git(".", "checkout", "--quiet", "-b", "change")
    ci.commit("", kv="2")
    Path("npmrc").write_text("registry\nhunter2\n")
    Path("credentials").write_text("hunter2")
    run = record("cp kv made")
    sources = read_sources(run.parent)
    change = Change(ci.root, Path(sources.base_directory))
    shown = [file.name for file in diff.of_change(change, [ci.root / "store"], []) if file.hunks]
    assert shown == list(sources.changed) == (["kv"] if is_ci else ["kv", "npmrc"])
    move_to_a_laptop(ci, monkeypatch)
    git(".", "checkout", "--quiet", "main")
    new, _, _ = restore(run)
    assert (new / "made").read_text() == "2"
    assert ("hunter2" in (new / "npmrc").read_text()) != is_ci


def test_a_build_is_not_written_through_a_link(ci, monkeypatch, tmp_path):
    Path("up").symlink_to(tmp_path)
    ci.commit("", kv="1")
    Path("up").unlink()
    run = record("cp kv made")
    move_to_a_laptop(ci, monkeypatch)
    sources = json.loads((run.parent / SOURCES_FILE).read_text())
    sources["builds"][0]["lent"] = {"up/outside": f"{sources['root']}/kv"}
    (run.parent / SOURCES_FILE).write_text(json.dumps(sources))
    with pytest.raises(UsageError, match="name of a file"):
        restore(run)
    assert not (tmp_path / "outside").exists()


@pytest.mark.parametrize("name", ["../../../../outside", "up/outside", ".git/config", "{}/outside", "."])
def test_a_recorded_name_cannot_leave_the_tree(ci, monkeypatch, tmp_path, name):
    Path("up").symlink_to(tmp_path)
    ci.commit("", kv="1")
    Path("kv").write_text("2")
    run = record("cp kv made")
    move_to_a_laptop(ci, monkeypatch)
    sources = json.loads((run.parent / SOURCES_FILE).read_text())
    sources["changed"][name.format(tmp_path)] = sources["changed"]["kv"]
    (run.parent / SOURCES_FILE).write_text(json.dumps(sources))
    with pytest.raises(UsageError, match="name of a file"):
        restore(run)
    assert not (tmp_path / "outside").exists()


LABEL = f"splitbrain-restoring={os.getpid()}"
DOCKERFILE = f"""\
FROM splitbrain-base
LABEL {LABEL}
COPY %s /app/service.py
CMD ["python3", "/app/service.py", "0.0.0.0", "0.0.0.0", "/tmp"]
"""
BUILD_IMAGE = (
    f'{sys.executable} -c "import docker, sys; '
    'docker.from_env().images.build(path=sys.argv[1], tag=sys.argv[2], rm=True)" . "$SPLITBRAIN_IMAGE"'
)
STACK = {"system": "compose.yaml", "options": {"compose": {"client": "client.py"}}}


@pytest.fixture
def _images():
    yield
    with closing(docker.from_env()) as engine:
        engine.images.prune({"label": LABEL, "dangling": False})


@pytest.mark.nightly
@pytest.mark.needs("compose")
@pytest.mark.usefixtures("_images")
@pytest.mark.parametrize(
    ("fields", "build", "copied"),
    [
        (STACK, None, "service.py"),
        (STACK, "cp service.py made.py", "made.py"),
        ({"system": "client.py", "env": "docker"}, BUILD_IMAGE, "service.py"),
    ],
    ids=["compose", "compose-built", "image"],
)
def test_both_versions_in_containers_replay_on_a_laptop(ci, call, monkeypatch, fields, build, copied):
    service = FILES["splitbrain/service.py"]
    client = (
        FILES["splitbrain/client.py"]
        + '\ndel programs\nimage = "splitbrain-base"\ncommand = lambda place: []\n'
    )
    files = {"service.py": service, "client.py": client, "Dockerfile": DOCKERFILE % copied}
    files |= {"compose.yaml": "services:\n  kv:\n    build: .\n    expose: [8080]\n", ".gitignore": "*.pyc\n"}
    ci.commit("", **files)
    Path("service.py").write_text(service.replace("data[self.path] = value", "data[self.path] = -1"))
    short = {"workload": "register", "nodes": 1, "time_limit": 1, "rate": 50, "quiet": 0}
    store = Path("store").absolute()
    scope = scope_of("main", [resolve_base(fields | short, "gate")[0]], build, Choices(), [store], print)
    [subject], gate = scope.subjects, Path("store/gate/base/20270101T000000Z-1")
    gate.mkdir(parents=True)
    record_change(gate, "a change")
    with saving_versions(scope.change, scope.commit, scope.builds, [store], gate):
        describe(make_plan(subject.on_change(subject.spec)), gate / "change")
        describe(make_plan(subject.on_base(subject.spec)), gate / "base")
    move_to_a_laptop(ci, monkeypatch)
    for run, verdict in (("change", "invalid"), ("base", "valid")):
        replayed = call("replay", str(gate / run))
        assert f"replayed {verdict}" in replayed.out, replayed
