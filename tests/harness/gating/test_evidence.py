"""What the gate concludes from the files that builds, nodes and the client have used."""

from pathlib import Path

import pytest

from harness.errors import UsageError
from harness.gating.real.subject import Choices
from harness.gating.scope import scope_of
from harness.planning.spec import RunSpec
from tests.harness.gating import projects
from tests.text import mentions

pytestmark = pytest.mark.needs("git")
project = projects.project
SERVER = "".join(f"def handler_{number}(request): return request\n" for number in range(20))
BUILD = "mkdir out; cp kv.c out/kv; chmod +x out/kv"


def write(path, text="#!/bin/sh\n"):
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text(text)
    path.chmod(0o755 if text.startswith("#!") else 0o644)
    return path


@pytest.fixture
def outside(tmp_path_factory):
    return tmp_path_factory.mktemp("outside")


@pytest.fixture
def evidence_of(project):
    """Return a function that builds a change to ``protocol.py``, ``kv.c`` and a lock file."""
    others = {".gitignore": "out\nvenv", "kv.c": "1", "kv.lock": "1", "same.py": SERVER, "tiny.py": "x = 1"}
    project.commit(SERVER, **others)
    project.edit(f"{SERVER}x = 1\n")
    for name in ("kv.c", "kv.lock", "tests/test_kv.py"):
        write(project.root / name, "2")

    def built(command=BUILD):
        [subject] = scope_of("main", [RunSpec(bin="sh", env="process")], command, Choices(), [], str).subjects
        return subject.evidence

    return built


def own(evidence, version, name):
    return evidence.builds[version][0].directory / name


def test_a_node_may_use_only_its_own_copy(project, evidence_of, outside):
    evidence = evidence_of()
    write(project.root / "venv/pyvenv.cfg")
    allowed = [
        own(evidence, "old", "protocol.py"),
        project.root / "same.py",
        write(project.root / "venv/bin/tool"),
        write(project.root / "out/notes", "text"),
        write(outside / "redis-server"),
        write(outside / "library/protocol.py", "import os\n"),
        write(outside / "tiny.py", "x = 1"),
    ]
    rejected = [
        own(evidence, "new", "same.py"),
        project.root / "protocol.py",
        write(project.root / "out/kv"),
        write(project.root / "out/stale"),
        write(outside / "kv"),
        write(outside / "protocol.py", SERVER[50:]),
        write(project.root / "venv/lib/same.py", SERVER),
    ]
    for path in allowed:
        evidence.by_nodes["old"] = {path}
        evidence.check_copies()
    for path in rejected:
        evidence.by_nodes["old"] = {path}
        with pytest.raises(UsageError) as error:
            evidence.check_copies()
        assert mentions(str(error.value), str(path), "base")


def test_a_failure_to_run_names_the_ignored_files(project, evidence_of):
    evidence = evidence_of()
    write(project.root / "out/library/index.js", "text")
    with pytest.raises(UsageError) as error, evidence.naming_ignored_files():
        raise UsageError("cannot find library")
    assert mentions(str(error.value), "library", "ignores", "out/", "--build")


def test_an_own_file_of_the_same_name_excuses_no_outside_copy(evidence_of, outside):
    evidence = evidence_of()
    evidence.by_nodes["new"] = {
        own(evidence, "new", "ci/protocol.py"),
        write(outside / "protocol.py", SERVER),
    }
    with pytest.raises(UsageError, match="outside copy"):
        evidence.check_copies()


def test_what_a_build_links_to_or_installs_is_not_its_own_program(evidence_of, outside):
    python, script = write(outside / "python3"), write(outside / "cli.js")
    evidence = evidence_of(f"ln -s {python}; mkdir node_modules; touch node_modules/cli.js")
    evidence.by_nodes["old"] = {python, script}
    evidence.check_copies()


@pytest.mark.parametrize(("made", "installed"), [("libkv.so", "libkv.so.1.0.0"), ("kv.dat", "kv.dat")])
def test_an_installed_copy_of_a_product_is_rejected(evidence_of, outside, made, installed):
    evidence = evidence_of(f"cp kv.c {made}")
    evidence.by_nodes["new"] = {write(outside / installed, "1")}
    with pytest.raises(UsageError, match=made):
        evidence.check_copies()


def test_a_program_that_both_builds_install_is_rejected(evidence_of, outside):
    evidence = evidence_of(f"sleep 0.05; cp kv.c {outside}/server")
    evidence.by_nodes = {version: {outside / "server"} for version in ("old", "new")}
    with pytest.raises(UsageError, match="--build"):
        evidence.check_copies()


def test_nodes_must_use_what_the_build_makes_of_the_change(evidence_of):
    evidence = evidence_of()
    evidence.by_nodes["new"] = {own(evidence, "new", "protocol.py")}
    with pytest.raises(UsageError, match=r"kv\.c"):
        evidence.check_use()
    evidence.by_nodes["new"].add(own(evidence, "new", "out/kv"))
    evidence.check_use()


def test_nodes_must_use_the_repository(evidence_of):
    with pytest.raises(UsageError, match=r"kv\.c"):
        evidence_of("true").check_use()


def test_the_base_shares_what_nothing_read_and_what_the_client_took(project, evidence_of):
    evidence = evidence_of()
    assert evidence.unread() == ["kv.lock", "protocol.py"]
    evidence.by_client = {project.root / "protocol.py"}
    assert (evidence.unread(), evidence.of_test()) == (["kv.lock"], ["protocol.py"])
    assert evidence.shared() == ["kv.lock", "protocol.py"]
    evidence.by_own_client = {own(evidence, "old", "protocol.py")}
    assert evidence.shared() == ["kv.lock"]


def test_the_client_may_use_an_installed_copy_only_if_it_is_current(evidence_of, outside):
    evidence = evidence_of()
    evidence.by_client = {write(outside / "protocol.py", Path("protocol.py").read_text())}
    evidence.check_copies()
    assert "protocol.py" in evidence.shared()
    write(outside / "protocol.py", SERVER)
    with pytest.raises(UsageError, match="outdated"):
        evidence.check_copies()
