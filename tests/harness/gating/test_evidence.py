"""What the gate concludes from the files that builds, nodes and the client have used."""

import subprocess
import sys
from pathlib import Path

import pytest

from harness.errors import UsageError
from harness.gating.real.versions.system_and_budget import Choices
from harness.gating.scope import scope_of
from harness.gating.versions.changed_files import IGNORED_FILE
from harness.planning.spec import RunSpec
from tests.harness.gating import projects
from tests.harness.gating.projects import git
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
        write(outside / "redis-server"),
        write(outside / "library/protocol.py", "import os\n"),
        write(outside / "tiny.py", "x = 1"),
    ]
    rejected = [
        own(evidence, "new", "same.py"),
        project.root / "protocol.py",
        write(project.root / "out/kv"),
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


def test_a_module_is_no_copy_of_a_product_merely_by_its_name(evidence_of, outside):
    evidence = evidence_of("cp protocol.py cli.js; chmod +x cli.js; cat kv.c >>cli.js")
    tool = write(outside / "node_modules/tool/cli.js", "#!/usr/bin/env node\n")
    evidence.by_nodes["new"] = {write(outside / "npm/cli.js", "module.exports = 1;\n"), tool}
    evidence.check_copies()
    evidence.by_nodes["new"] = {write(outside / "kv/cli.js", SERVER)}
    with pytest.raises(UsageError, match=r"makes cli\.js"):
        evidence.check_copies()


@pytest.mark.parametrize(("name", "text"), [("kv.war", "another\0build"), ("renamed", SERVER)])
def test_another_build_of_a_binary_and_a_renamed_copy_are_rejected(evidence_of, outside, name, text):
    evidence = evidence_of(r"printf 'PK\0' >kv.war")
    evidence.by_nodes["new"] = {write(outside / name, text)}
    with pytest.raises(UsageError, match=name):
        evidence.check_copies()


def test_an_ignored_file_of_the_working_tree_must_be_listed(project, evidence_of):
    used = {write(project.root / "out/any", "text")}
    evidence = evidence_of("true")
    evidence.by_nodes["new"] = used
    with pytest.raises(UsageError) as error:
        evidence.check_copies()
    assert mentions(str(error.value), "`out/any`", "--build", IGNORED_FILE)
    write(project.root / IGNORED_FILE, "out/any")
    evidence = evidence_of("true")
    evidence.by_nodes["new"] = used
    evidence.check_copies()


def test_versions_share_packages_caches_and_what_the_base_lists(project, evidence_of):
    write(project.root / ".git/info/exclude", "tools\nnode_modules\n.ruff_cache\nconda\n")
    project.commit(SERVER, **{IGNORED_FILE: "tools"})
    git(project.root, "rm", "-r", "--quiet", "kv.c", "kv.lock")
    project.edit(f"{SERVER}x = 2\n")
    evidence = evidence_of("true")
    names = ("tools/etcd", "node_modules/a/b.js", ".ruff_cache/a", "conda/conda-meta/a", "conda/bin/python")
    evidence.by_nodes["new"] = {own(evidence, "new", "protocol.py")}
    evidence.by_nodes["new"].update(write(project.root / name) for name in names)
    evidence.check_copies()
    evidence.check_use()
    assert not list(evidence.limitations())


def test_a_build_may_install_packages_that_no_node_needs(evidence_of):
    evidence = evidence_of("mkdir node_modules; cp kv.lock node_modules/lint")
    evidence.by_nodes["new"] = {own(evidence, "new", "protocol.py")}
    evidence.check_use()
    assert [one.names for one in evidence.limitations()] == [("kv.lock",)]
    assert "kv.lock" in evidence.shared()


def test_a_build_may_install_into_a_directory_of_its_own_outside_the_copy(evidence_of, outside):
    evidence = evidence_of(f'sleep 0.05; to={outside}/$(basename "$PWD"); mkdir $to; cp kv.* protocol.py $to')
    for version, used in evidence.by_nodes.items():
        installed = outside / own(evidence, version, "").name
        used |= {own(evidence, version, "protocol.py"), installed / "kv.lock", installed / "protocol.py"}
    evidence.check_copies()
    evidence.check_use()
    assert not evidence.shared()


def test_the_same_images_stop_the_gate_although_the_build_read_the_change(evidence_of):
    evidence = evidence_of("cat kv.* protocol.py")
    evidence.has_containers = True
    evidence.check_use()
    evidence.has_same_images = True
    assert "kv.c" in evidence.shared()
    with pytest.raises(UsageError, match="same images"):
        evidence.check_use()


def stack_evidence(project, copied, *changed, mount=""):
    """Return the evidence of a stack that copies these paths, after a change to some files."""
    write(project.root / "src/kv.c", "1")
    write(project.root / "dist/kv", "1")
    write(project.root / "node_modules/a.js", "1")
    files = {"compose.yaml": f"services: {{kv: {{build: ., volumes: [{mount}]}}}}", "kv.conf": "1"}
    files |= {"Dockerfile": f"FROM base\nCOPY {copied} /app/\n", ".gitignore": "dist\nnode_modules\n"}
    project.commit(SERVER, **files)
    for name in changed:
        write(project.root / name, "# changed")
    spec = RunSpec(system="compose.yaml", env="docker")
    [subject] = scope_of("main", [spec], None, Choices(), [], str).subjects
    return subject.evidence


@pytest.mark.needs("compose")
@pytest.mark.parametrize(
    ("copied", "mount", "changed", "word"),
    [
        ("dist/kv", "", ["src/kv.c"], "dist/kv"),
        ("kv.conf", "'./dist:/app:ro'", ["src/kv.c", "kv.conf"], "dist/kv"),
        ("kv.conf", "", ["src/kv.c"], "same images"),
    ],
)
def test_a_stack_reads_only_what_it_copies_or_mounts(project, copied, mount, changed, word):
    evidence = stack_evidence(project, copied, *changed, mount=mount)
    assert evidence.shared() == ["src/kv.c"]
    with pytest.raises(UsageError, match=word):
        evidence.check_copies()


@pytest.mark.needs("compose")
def test_ignored_files_among_a_stacks_sources_matter_only_if_the_base_fails(project):
    evidence = stack_evidence(project, ".", "src/kv.c", ".dockerignore")
    evidence.check_use()
    assert not evidence.shared()
    assert not list(evidence.limitations())
    with pytest.raises(UsageError) as error:
        evidence.check_failed_base()
    assert mentions(str(error.value), "dist/kv", "--build")
    assert "node_modules" not in str(error.value)


def test_comparing_a_stacks_sources_is_no_use_by_the_client(tmp_path):
    source, data = write(tmp_path / "src/kv.c"), write(tmp_path / "data")
    script = """
import sys
from pathlib import Path
from harness.gating.opened_files import observed
from harness.planning.compose_upgrades import Trees, _source_files
top = Path(sys.argv[1])
print(*observed((), lambda: [*_source_files(Trees(top, top), top / "src"), (top / "data").read_text()])[1])
"""
    used = subprocess.check_output([sys.executable, "-c", script, tmp_path], text=True).split()
    assert str(data) in used
    assert str(source) not in used
