"""The public API works in a project whose own modules have the names of Splitbrain's packages."""

from __future__ import annotations

import subprocess
import sys

import pytest

from splitbrain_loader.names import PACKAGES

CHECKERS = """
from splitbrain.checkers import Op, check, describe, online

ops = [Op(0, 0, 0, "invoke", "read"), Op(1, 1, 0, "ok", "read", value=7)]
running = online("linearizability", {"initial": 1})
for op in ops:
    running.observe(op)
assert running.result().verdict == "invalid"
assert check(ops, initial=7).verdict == "valid"
assert describe("set-full").summary
"""
PICKLE = """
import pickle
import splitbrain
from nodes import Mine
from nodes.state import State

def survives(*_):
    assert [type(pickle.loads(pickle.dumps(kind()))) for kind in (Mine, State)] == [Mine, State]

splitbrain.run("raft", nodes=1, time_limit=0.5, rate=20, seed=1, invariants=[survives]).assert_valid()
"""
FLEET = """
from splitbrain.fleet import Fleet

Fleet().put("plan", 1)
assert Fleet().get("plan").value == 1
"""


@pytest.fixture
def python(tmp_path):
    """Return a function that runs a program in such a project, which must have its own modules afterwards."""
    for name in PACKAGES:
        (tmp_path / name).mkdir()
        (tmp_path / name / "__init__.py").write_text("class Mine: pass\n")
    (tmp_path / "nodes/state.py").write_text("class State: pass\n")

    def run(program):
        ending = "".join(f"from {name} import Mine\n" for name in PACKAGES)
        (tmp_path / "program.py").write_text(program + ending)
        command = [sys.executable, "program.py"]
        done = subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr

    return run


@pytest.mark.parametrize("program", [CHECKERS, PICKLE], ids=["checkers", "pickle"])
def test_a_program_works_beside_its_own_packages(python, program):
    python(program)


@pytest.mark.parametrize("strategy", ["raft", pytest.param("bft", marks=pytest.mark.nightly)])
def test_the_client_of_a_fleet_works_beside_them(python, tmp_path, strategy):
    fleet = [sys.executable, "-P", "-m", "splitbrain", "fleet"]
    try:
        subprocess.run([*fleet, "up", "--strategy", strategy], cwd=tmp_path, check=True)
        python(FLEET)
    finally:
        subprocess.run([*fleet, "down", "--all"], cwd=tmp_path, stdin=subprocess.DEVNULL, check=False)
