"""The public API works in a project whose own modules have the names of Splitbrain's packages."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import sys
from pathlib import Path

import pytest

from splitbrain_loader.names import PACKAGES, ROOT
from tests.api.projects import CORRECT_PROTOCOL, pytest_in
from tests.text import mentions

nightly = pytest.mark.nightly

FLEET = """
import asyncio, pickle
from splitbrain.fleet import AsyncFleet, Fleet

Fleet().put("plan", 1)
note = Fleet().get("plan")
assert pickle.loads(pickle.dumps(note)) == note == asyncio.run(AsyncFleet().get("plan"))
"""
STATE = """
from __future__ import annotations
from msgspec import Struct

class Entry(Struct):
    mine: int

class Log(Struct):
    entries: list[Entry]

    class Inner:
        pass
"""
USES = """
import pickle
from importlib import import_module
import msgspec
from nodes.state import Log as Unshared
from nodes.raft.messages import Entry, Log

def use_own_modules(*_):
    from nodes import Mine
    from nodes.raft import messages
    import harness, checkers.history

    assert messages.Entry is Entry and harness.Mine and checkers.history.MINE
    assert import_module("workloads.registry").MINE and import_module("nodes").Mine is Mine
    for kind in (Mine, Entry, Unshared, Log.Inner):
        assert pickle.loads(pickle.dumps(kind)) is kind
    for kind in (Log, Unshared):
        assert msgspec.json.decode('{"entries": [{"mine": 1}]}', type=kind).entries[0].mine == 1
"""
PROTOCOL = USES + re.sub(r"(    def handle\(.*\n)", r"\1        use_own_modules()\n", CORRECT_PROTOCOL)
RUN = {"nodes": 2, "time_limit": 1, "rate": 20}


def write(root: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


def python(directory: Path, *arguments: str, path: str = "") -> subprocess.CompletedProcess[str]:
    environment = os.environ | {"PYTHONPATH": path, "SPLITBRAIN_STORE": "store"}
    command = [sys.executable, *arguments]
    return subprocess.run(
        command, cwd=directory, env=environment, capture_output=True, text=True, check=False
    )


def output(directory: Path, program: str) -> str:
    (directory / "program.py").write_text(program)
    done = python(directory, "program.py")
    assert done.returncode == 0, done.stderr
    assert not done.stderr
    return done.stdout


@pytest.fixture
def project(tmp_path):
    """A project that has a module for each of ours, except the one that marks a copy of Splitbrain."""
    ours = [path.relative_to(ROOT) for name in PACKAGES for path in (ROOT / name).rglob("*.py")]
    root = tmp_path / "project"
    write(root, {str(path): "MINE = 1\nclass Mine: pass\n" for path in ours if path.name != "systems.py"})
    write(root, {"nodes/state.py": STATE, "nodes/raft/messages.py": STATE})
    return root


@nightly
@pytest.mark.parametrize("first", ["", "import checkers.history, fleet.client, harness.errors, nodes.kv\n"])
def test_every_public_name_works_as_in_an_empty_directory(project, tmp_path, first):
    program = Path(__file__).with_name("every_public_name.py").read_text()
    ending = "".join(f"from {name} import Mine\n" for name in PACKAGES)
    assert output(project, first + program + ending) == output(tmp_path, program)


@pytest.mark.nightly
def test_both_sides_import_and_pickle_their_own_during_and_after_a_run(project):
    program = f"""{USES}
import splitbrain
from splitbrain.checkers import Op, online

earlier = pickle.dumps(Log([]))
def loads(_):
    assert pickle.loads(earlier) == Log([])

splitbrain.run(invariants=[use_own_modules, loads], **{RUN}).assert_valid()
use_own_modules()
assert Entry.__module__ == "nodes.raft.messages"
running = online("linearizability", {{"initial": 1}})
for op in (Op(0, 0, 0, "invoke", "read"), Op(1, 1, 0, "ok", "read", value=7)):
    running.observe(pickle.loads(pickle.dumps(op)))
print(running.result().verdict)
"""
    assert output(project, program) == "invalid\n"


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("file", "env"),
    [
        ("nodes/raft/system.py", "sim"),
        ("nodes/raft/system.py", "process"),
        ("mine.py", "sim"),
        ("mine.py", "process"),
    ],
)
def test_a_correct_protocol_is_valid_on_the_command_line(project, file, env):
    write(project, {file: PROTOCOL})
    flags = [f"--system={file}", f"--env={env}", "--nodes=2", "--time-limit=1", "--rate=20"]
    done = python(project, "-P", "-m", "splitbrain", "test", *flags)
    assert done.returncode == 0, done.stdout + done.stderr


@nightly
@pytest.mark.parametrize("module", ["nodes.raft.system", "nodes.mine", "nemeses"])
def test_a_hunts_workers_have_one_copy_of_the_protocol(project, module):
    """An invariant that saw a second copy of the class would never fail."""
    invariant = f"from {module} import Member\ndef fails(cores):\n    import {module} as late\n"
    invariant += (
        "    return 'seen' if any(type(c) is Member is late.Member for c in cores.values()) else None\n"
    )
    file = "nemeses/__init__.py" if module == "nemeses" else f"{module.replace('.', '/')}.py"
    write(project, {file: PROTOCOL, "rules.py": invariant})
    program = f"""
import splitbrain
from rules import fails
from {module} import SYSTEM

if __name__ == "__main__":
    print(splitbrain.hunt(SYSTEM, runs=100, jobs=2, nemesis="pause", **{RUN}).verdict)
    print("seen" in splitbrain.hunt(SYSTEM, runs=4, jobs=2, invariants=[fails], shrink=False, **{RUN}).diagnosis)
"""
    assert output(project, program).split() == ["valid", "True"]
    by_path = f"import splitbrain; print(splitbrain.run({file!r}, invariants=['rules.py:fails']).diagnosis)"
    assert "seen" in python(project, "-P", "-c", by_path).stdout


@nightly
def test_pytest_runs_such_a_projects_tests(project):
    test = (
        f"import splitbrain\nfrom mine import SYSTEM\ndef test_it(): assert splitbrain.run(SYSTEM, **{RUN})"
    )
    write(project, {"mine.py": PROTOCOL, "test_mine.py": test, "conftest.py": "from splitbrain import run"})
    assert "1 passed" in pytest_in(project, "test_mine.py")


@pytest.mark.nightly
@pytest.mark.parametrize("strategy", ["raft", "bft"])
def test_the_client_of_a_fleet_works_beside_them(project, strategy):
    fleet = [sys.executable, "-P", "-m", "splitbrain", "fleet"]
    try:
        subprocess.run([*fleet, "up", "--strategy", strategy], cwd=project, check=True)
        output(project, f"{FLEET}\nfrom fleet.client import Mine")
    finally:
        subprocess.run([*fleet, "down", "--all"], cwd=project, stdin=subprocess.DEVNULL, check=False)


@pytest.mark.parametrize("first", ["", "from splitbrain import Message; "])
def test_a_hidden_package_gets_one_line_with_a_way_out_that_works(tmp_path, first):
    write(tmp_path, {"src/nodes/__init__.py": "MINE = 1"})
    source = str(tmp_path / "src")
    start = f"import sys; sys.path.append({source!r}); {first}"
    (line,) = python(tmp_path, "-c", f"{start}import nodes; import nodes").stderr.splitlines()
    assert mentions(line, f"{source}/nodes", "PYTHONPATH")
    assert python(tmp_path, "-c", f"{start}from splitbrain import Message").stderr == ""
    assert python(tmp_path, "-c", f"{start}from nodes import MINE", path=source).stderr == ""


@pytest.mark.nightly_except("nodes")
@pytest.mark.parametrize("name", PACKAGES)
def test_a_directory_without_an_init_file_is_searched_too(tmp_path, name):
    write(tmp_path, {f"{name}/mine.py": "MINE = 1"})
    assert output(tmp_path, f"from {name}.mine import MINE; print(MINE)") == "1\n"


def test_such_a_directory_gets_a_warning_if_we_hide_one_of_its_modules(tmp_path):
    write(tmp_path, {"nodes/kv.py": "MINE = 1"})
    (line,) = python(tmp_path, "-c", "import nodes.kv").stderr.splitlines()
    assert "__init__.py" in line


@pytest.fixture
def site(tmp_path):
    """A directory in which pip has installed a part of Splitbrain, and then another distribution."""
    for name in ("splitbrain", "splitbrain_io", "splitbrain_loader"):
        shutil.copytree(ROOT / name, tmp_path / "site" / name)
    write(tmp_path / "site", {"theirs-1.dist-info/RECORD": "nodes/__init__.py,,\n", "nodes/__init__.py": ""})
    return tmp_path / "site"


def test_a_package_installed_over_ours_is_rejected_in_one_line(site, tmp_path):
    done = python(tmp_path, "-m", "splitbrain", "--help", path=str(site))
    (line,) = done.stderr.splitlines()
    assert done.returncode == 254
    assert mentions(line, "nodes", "reinstall", "PYTHONPATH")


def test_a_package_that_ours_was_installed_over_gets_a_warning(site, tmp_path):
    shutil.copy(ROOT / "nodes/__init__.py", site / "nodes")
    (line,) = python(tmp_path, "-c", "import nodes", path=str(site)).stderr.splitlines()
    assert mentions(line, "theirs", "PYTHONPATH")
