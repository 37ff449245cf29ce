"""How the gate builds and starts the two versions of a real system."""

import os
import signal
import subprocess
import sys
import tomllib
from pathlib import Path
from unittest.mock import Mock

import pytest
import yaml

from harness.cli.init_jobs import GATE_FILE
from harness.errors import UsageError
from harness.gating.real.asking import change_coverage
from harness.gating.real.changed_lines.python_marks import Marks
from harness.gating.real.executing.runs import RealRun
from harness.gating.real.versions.system_and_budget import Choices
from harness.gating.scope import scope_of
from harness.gating.versions import builds
from harness.gating.versions.changed_files import IGNORED_FILE, ChangedFiles
from harness.gating.versions.edits import edits
from harness.live.processes.process import Binary
from harness.live.third_party.versioned_program import unused_sources
from harness.live.third_party.versions import Version
from harness.planning import build_command
from harness.planning.spec import RunSpec
from harness.storage.gate_origin import GATES, record_change
from harness.storage.store import RUN_FILE, Store
from harness.systems import embedded
from tests.command_line import refused
from tests.harness.gating import projects
from tests.harness.gating.projects import git

pytestmark = pytest.mark.needs("git")
project = projects.project
NODE = Path(__file__).parents[1] / "live/toy/node.py"


def subjects(program, *args, build=None, base="main"):
    spec = RunSpec(bin=program, args=list(args), env="process")
    return scope_of(base, [spec], build, Choices(), [], str).subjects


def outputs(subject):
    """Return what a node prints in the old and in the new version."""
    program = Binary(subject.spec.bin, subject.spec.args, subject.base, subject.spec.version)
    found = []
    for version in ("old", "new"):
        program.install(version)
        command = program.command(1)
        found += subprocess.check_output(
            command, cwd=program.directory, env=program.variables(), text=True
        ).split()
    assert not unused_sources([program])
    return found


def test_each_version_is_built_once_outside_the_working_tree(project, tmp_path_factory):
    log = tmp_path_factory.mktemp("log") / "builds"
    build = f"echo >> {log}; grep -v // kv.c > kv; chmod +x kv"
    project.commit("", **{"kv.c": "#!/bin/sh\necho 1\n"})
    Path("README.md").write_text("prose")
    assert not subjects("./kv", build=build)
    Path("kv.c").write_text("#!/bin/sh\necho 2\n")
    status = git(project.root, "status", "--porcelain", "--ignored")
    for name in ("./kv", "kv", str(project.root / "kv")):
        assert outputs(*subjects(name, build=build)) == ["1", "2"]
    assert log.read_text() == "\n\n"
    assert git(project.root, "status", "--porcelain", "--ignored") == status
    Path("kv.c").write_text("#!/bin/sh\n// the same program\necho 1\n")
    assert subjects("./kv", build=build)


@pytest.mark.parametrize(
    ("name", "is_skipped"),
    [
        ("api/README.md", True),
        (".github/workflows/ci.yml", True),
        ("splitbrain-accepted.txt", True),
        ("splitbrain-known/3cc8e1f.yaml", True),
        ("web/src/app.js", True),
        ("art/logo.svg", True),
        ("website/app.js", False),
        (".github/compose.yaml", False),
        ("docs/conf.py", False),
        (IGNORED_FILE, False),
    ],
)
def test_only_documentation_ci_files_and_ignored_paths_need_no_run(project, call, name, is_skipped):
    project.commit("", **{IGNORED_FILE: "\ufeff# the front end\r\n/web/\r\n\r\n*.svg\r\n"})
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text("# a comment\n*\n" if name == IGNORED_FILE else "# a comment\n")
    assert bool(subjects("./kv")) != is_skipped
    if is_skipped:
        called = call("gate", "--base=main", "--bin=./kv", "--strict")
        assert called.code == 0
        assert name in called.out.splitlines()[-2]


@pytest.mark.parametrize("name", ["plugins/new.py", "db/migrations/20270102T153000Z-keys/up.sql"])
def test_an_untracked_file_is_a_change(project, name):
    Path("plugins").mkdir()
    git("plugins", "init", "--quiet")
    git("plugins", "commit", "--quiet", "--allow-empty", "--message=first")
    project.commit("", **{".gitmodules": '[submodule "plugins"]\npath = plugins\nurl = ./plugins\n'})
    assert not subjects("./kv")
    script(name)
    assert subjects("./kv")


def test_a_build_finds_a_changed_file_newer_than_what_was_generated_from_it(project):
    script("kv.in")
    script("kv")
    project.commit("")
    script("kv.in", 2)
    assert outputs(*subjects("./kv", build="[ ! kv.in -nt kv ] || cp kv.in kv")) == ["1", "2"]


def test_sources_do_not_hide_the_package_that_a_build_installs(project):
    script("src/kv/__init__.py")
    project.commit("")
    project.edit("# a comment")
    for package, has_sources in (("kv", False), ("other", True)):
        [subject] = subjects("./kv", build=f"mkdir -p .venv/lib/python3/site-packages/{package}")
        assert (f"{subject.base}/src" in Version(subject.base).variables()["PYTHONPATH"]) == has_sources


def test_a_change_cannot_ignore_its_own_files(project):
    project.commit("", **{IGNORED_FILE: IGNORED_FILE})
    Path(IGNORED_FILE).write_text("protocol.py")
    project.edit("# a comment")
    assert subjects("./kv")


def test_a_build_finds_its_sources_newer_than_earlier_results(project, tmp_path_factory):
    result = tmp_path_factory.mktemp("target") / "kv"
    project.commit("", **{"kv.c": "#!/bin/sh\necho 1\n"})
    script("kv.c", 2)
    os.utime("kv.c", (1, 1))
    build = f"[ {result} -nt kv.c ] || cp -p kv.c {result}; cp {result} kv; chmod +x kv"
    assert outputs(*subjects("./kv", build=build)) == ["1", "2"]


@pytest.mark.parametrize("argument", ["ci/node.py", "{}/ci/node.py"])
def test_a_new_script_imports_the_library_of_each_version(project, argument):
    project.commit("VALUE = 1")
    project.edit("VALUE = 2")
    Path("ci").mkdir()
    Path("ci/node.py").write_text("import protocol; print(protocol.VALUE)")
    assert outputs(*subjects(sys.executable, "-S", argument.format(project.root))) == ["1", "2"]


def test_a_directory_of_programs_as_the_base(project):
    for name in ("old", "target"):
        (project.root / name).mkdir()
        Path(name, "kv").write_text("#!/bin/sh\necho 1\n")
        Path(name, "kv").chmod(0o755)
    assert subjects("target/kv", base="old")
    Path("target/kv").write_text("#!/bin/sh\necho 2\n")
    assert outputs(*subjects("target/kv", base="old")) == ["1", "2"]


def script(path, output=1):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text(f"#!/bin/sh\necho {output}\n")
    Path(path).chmod(0o755)


@pytest.fixture
def installed(tmp_path_factory, monkeypatch):
    directory = tmp_path_factory.mktemp("bin")
    script(directory / "kv")
    monkeypatch.setenv("PATH", str(directory), prepend=":")


@pytest.mark.usefixtures("project", "installed")
def test_a_base_directory_is_compared_with_the_program_under_test():
    for name in ("old/kv", "old/kv.conf", "kv.conf"):
        script(name)
    script("target/kv", 2)
    assert subjects("target/kv", base="old")
    for base in (".", "target"):
        with pytest.raises(UsageError, match="under test"):
            subjects("target/kv", base=base)


def test_a_build_that_hangs_is_ended(project, monkeypatch):
    monkeypatch.setattr(build_command, "BUILD_S", 0.05)
    project.edit("")
    with pytest.raises(UsageError, match="minutes"):
        subjects("./kv", build="sleep 60; true")


@pytest.fixture
def without_handler():
    """An earlier test may have run a command that handles SIGTERM itself."""
    before = signal.signal(signal.SIGTERM, signal.SIG_DFL)
    yield
    signal.signal(signal.SIGTERM, before)


@pytest.mark.usefixtures("without_handler")
def test_other_variables_make_another_build(project, monkeypatch):
    project.edit("")
    bases = []
    for name in ("CFLAGS", "UNRELATED", "MODE", "CXX"):
        monkeypatch.setenv(name, "other")
        bases += [one.base for one in subjects("./kv", build="echo $MODE > kv")]
    assert bases[0] == bases[1]
    assert len(set(bases)) == 3


def test_a_cache_in_the_working_tree_is_no_change(project, monkeypatch):
    monkeypatch.setenv("XDG_CACHE_HOME", str(project.root / ".cache"))
    assert not subjects("./kv")


def test_the_base_runs_its_own_version_of_a_renamed_script(project):
    project.commit("import os\nimport sys\nprint(1)\n")
    Path("protocol.py").rename("server.py").write_text("import os\nimport sys\nprint(2)\n")
    assert outputs(*subjects(sys.executable, "-S", "server.py")) == ["1", "2"]


@pytest.mark.usefixtures("project")
def test_a_new_program_that_the_base_borrows_is_listed():
    script("kv")
    scope = scope_of("main", [RunSpec(name="kv", bin="./kv", env="process")], None, Choices(), [], str)
    evidence = scope.subjects[0].evidence
    assert evidence.of_test() == evidence.shared() == ["kv"]


def test_the_mode_of_a_script_counts(project):
    project.commit("#!/opt/python\n")
    Path("protocol.py").chmod(0o755)
    assert subjects("./protocol.py")


def test_variables_lead_into_the_build(project, monkeypatch):
    project.edit("")
    [subject] = subjects("./kv", build="mkdir lib")
    monkeypatch.setenv("LD_LIBRARY_PATH", f"/opt:{project.root}/lib")
    found = Version(subject.base).variables({"PYTHONPATH": f"{project.root}/lib", "PATH": "/opt", "A": ""})
    assert found["LD_LIBRARY_PATH"] == f"/opt:{subject.base}/lib"
    assert found["PYTHONPATH"].endswith(f"{subject.base}/lib")
    assert found["PATH"].endswith(":/opt")
    assert not found["A"]


def test_an_embedded_node_prefers_its_version_to_an_installed_copy(tmp_path, monkeypatch):
    for name in ("installed", "build"):
        (tmp_path / name).mkdir()
        (tmp_path / name / "library.py").write_text(f"import os; print({name!r}, flush=True); os._exit(0)")
    (client := tmp_path / "client.py").write_text("import library")
    monkeypatch.setattr(embedded, "ROOT", tmp_path / "installed")
    monkeypatch.setenv("PYTHONPATH", str(tmp_path / "build"), prepend=":")
    command = embedded.client_file(client, {})["command"](
        Mock(config={}, old_version="", address="127.0.0.1")
    )
    assert subprocess.check_output(command, text=True).split() == ["build"]


def test_a_version_that_no_command_uses_is_noticed(project):
    program = Binary("/bin/true", [], str(project.root))
    program.command(1)
    assert unused_sources([program]) == [str(project.root)]


def test_mistakes_get_one_line(project, call):
    Path("kv.go").write_text("package main")
    refused(call("gate", "--base=main", "--bin=./kv"), "--build", "kv.go")
    refused(call("gate", "--base=main", "--bin=./kv", "--build=echo undefined; exit 3"), "3", "undefined")
    refused(call("gate", "--base=.", "--bin=./kv", "--build=exit 3"), "build", "exit status 3")
    refused(project.gate("--build=make"), "--build")
    refused(project.gate("--bin=./kv"), "--bin")


def test_only_runs_with_marks_show_that_a_line_never_ran(project):
    project.edit(projects.REFACTORED)
    [subject] = subjects(sys.executable, "protocol.py")
    tried = Mock(workloads={}, shapes={}, skipped={}, dropped={}, unreached=[], limitations=[])
    for spec, findings in ((subject.spec, 0), (subject.marked(subject.spec), 1)):
        answer = change_coverage.answer(subject, tried, [RealRun(spec)], project.root, required=True)
        assert len(answer.findings) == findings


MARKED = """\
import os
def f(x):
    "é"; y = "é"
    for i in 1, *[2]:
        if x > 5: return 0  # taken
        elif (x +
              i) > 9:
            y = 1  # never
    try:
        with open(os.devnull) as file:
            y += file.read()
    except OSError:  # never
        raise  # never
    print(ascii(y), flush=True)
    os.kill(os.getpid(), 9)
    return 1  # never
f(6), f(1)
"""


def test_marks_survive_a_kill_and_change_nothing(tmp_path):
    (file := tmp_path / "node.py").write_text(MARKED, "utf-8")
    marks = Marks(edits(str(file), b"", file.read_bytes()))
    file.write_bytes(marks.sources[str(file)])
    with (tmp_path / "stderr.log").open("wb") as log:
        ran = subprocess.run([sys.executable, "-IS", file], stdout=subprocess.PIPE, stderr=log, check=False)
    assert (ran.returncode, ran.stdout.decode().strip()) == (-9, ascii("é"))
    wanted = {first for edit in marks.edits if edit.function for first, _ in edit.statements}
    missed = wanted - {line for _, line in marks.executed(tmp_path)}
    assert missed == {number for number, line in enumerate(MARKED.splitlines(), 1) if "never" in line}


@pytest.mark.usefixtures("project")
@pytest.mark.parametrize(
    ("flags", "as_root"),
    [
        (["--bin", "./kv", "--build", "make # all: kv"], True),
        (["--system", str(NODE.with_name("client.py"))], True),
        (["--system", "compose.yaml", "--checks", "test_stack.py"], False),
        (["--system", "protocol.py"], False),
    ],
)
def test_init_writes_the_workflow_for_each_kind(call, flags, as_root):
    assert call("init", *flags).code == 0
    steps = yaml.safe_load(Path(GATE_FILE).read_text())["jobs"]["gate"]["steps"]
    [command] = [step["run"] for step in steps if "--base" in step.get("run", "")]
    settings = tomllib.loads(Path("splitbrain.toml").read_text())
    assert [settings[flag.removeprefix("--")] for flag in flags[::2]] == flags[1::2]
    assert not any(flag in command for flag in flags)
    assert (" sudo " in command) == as_root


def test_only_what_splitbrain_wrote_into_the_store_is_no_change(project):
    script("store/store.go")
    project.commit("")
    store = Store(project.root / "store")
    for name in (".splitbrain-store", ".gitignore"):  # earlier releases shared a directory with the project
        (store.root / name).touch()
    project.commit("")
    (store.new("kv", 1) / RUN_FILE).touch()
    record_change(gate := Store(store.root / GATES).new("base", 1), "")
    for name in (gate / "summary.md", "store/known/kv/lost/known.json", "store/node-data.json", "junit.xml"):
        script(name)
    outputs = [store.root, project.root / "junit.xml"]
    change = scope_of("main", [RunSpec(bin="./kv", env="process")], None, Choices(), outputs, str).change
    assert ChangedFiles(change, outputs).changed == []
    added = ["store/kv/kv.go", "store/kv/latest", "store/wal.go"]
    Path("store/kv/latest").unlink()
    for name in added:
        script(name)
    assert ChangedFiles(change, outputs).changed == added


def test_an_unpacked_artifact_a_checkup_and_splitbrains_wheel_are_no_change(project):
    project.commit("")
    store = project.root / "store"
    record_change(Store(store / GATES).new("base", 1), "")
    checkup = Store(store / "doctor").new("kv", 1)
    for name in (
        checkup / "examination/n0.log",
        "store/node-data.tar",
        "junit.xml",
        "splitbrain/splitbrain-1-py3-none-any.whl",
    ):
        script(name)
    change = scope_of("main", [RunSpec(bin="./kv", env="process")], None, Choices(), [store], str).change
    assert ChangedFiles(change, [store]).changed == []


@pytest.mark.parametrize("others", [["src/__init__.py"], [], ["json.py"]])
def test_a_projects_modules_do_not_hide_pythons(project, others):
    for name in ("src/json.py", "bin/node.py", *others):
        script(name)
    Path("bin/node.py").write_text("import json; print(json.dumps(1))")
    project.commit("")
    Path("bin/node.py").write_text("import json; print(json.dumps(2))")
    assert outputs(*subjects(sys.executable, "-S", "bin/node.py")) == ["1", "2"]


def test_a_build_in_a_git_hook_leaves_the_repository_alone(project, monkeypatch):
    repository = project.root / ".git"
    before = {path: path.read_bytes() for path in repository.rglob("*") if path.is_file()}
    for name, path in (("GIT_DIR", ""), ("GIT_INDEX_FILE", "index"), ("GIT_OBJECT_DIRECTORY", "objects")):
        monkeypatch.setenv(name, str(repository / path))
    command = "git init -q library && cd library && echo 1 > file && git add file"
    build = builds.Builder(project.root, command, str).build("the base", {"a": project.root / "protocol.py"})
    assert "library/.git/index" in build.products
    assert {path: path.read_bytes() for path in repository.rglob("*") if path.is_file()} == before
    subjects("./kv")
    assert "GIT_DIR" not in os.environ  # which the nodes inherit
