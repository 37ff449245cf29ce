"""A run whose checks are ``assert`` statements does not start if Python ignores those."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.planning import plan
from harness.planning.spec import RunSpec
from splitbrain_io import assertions
from tests.command_line import Call, refused
from tests.harness.hunting.scripted_hunts import CLIENT


@pytest.fixture(autouse=True)
def _optimized(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(assertions, "sys", SimpleNamespace(flags=SimpleNamespace(optimize=1)))


@pytest.mark.parametrize("command", [("test",), ("hunt", "--runs", "1", "--jobs", "1")])
def test_invariants_are_refused(call: Call, command: tuple[str, ...]) -> None:
    refused(call(*command, "--system", "bft"), "invariants", "PYTHONOPTIMIZE")


def test_checks_are_refused(call: Call) -> None:
    Path("db.py").write_text(CLIENT)
    Path("checks.py").write_text("def never(stack, calls):\n    assert False\n\nalways = [never]\n")
    refused(call("test", "--system", "db.py", "--checks", "checks.py"), "checks", "PYTHONOPTIMIZE")


def test_real_nodes_have_no_invariants_to_lose() -> None:
    assert plan.is_valid(RunSpec(env="process"))


ASSERTS = "def verify(operations):\n    assert not operations\n"
HISTORY = "{:process 0 :type :invoke :f :read}\n{:process 0 :type :ok :f :read :value nil}\n"
WITH_FILE = [
    ("test", "--env", "process", "--checker", "mine.py"),
    ("check", "history.edn", "--checker", "mine.py"),
]


@pytest.mark.parametrize("command", WITH_FILE, ids=lambda command: command[0])
@pytest.mark.parametrize("start", [ASSERTS, "from asserting_rules import verify\n"], ids=["own", "imported"])
def test_a_checker_file_with_assertions_is_refused(call: Call, command: tuple[str, ...], start: str) -> None:
    Path("history.edn").write_text(HISTORY)
    Path("asserting_rules.py").write_text(ASSERTS)
    Path("mine.py").write_text(f"{start}def check(operations):\n    verify(operations)\n")
    refused(call(*command), "mine.py" if start == ASSERTS else "asserting_rules.py", "PYTHONOPTIMIZE")


def test_a_checker_file_without_assertions_runs(call: Call) -> None:
    Path("history.edn").write_text(HISTORY)
    Path("mine.py").write_text("def check(operations):\n    yield 'odd', operations, 'no assert here'\n")
    assert call("check", "history.edn", "--checker", "mine.py").code == 1


def test_a_model_file_with_assertions_is_refused(call: Call) -> None:
    Path("history.edn").write_text(HISTORY)
    Path("model.py").write_text(f"from checkers.models import CAS_REGISTER as MODEL\n{ASSERTS}")
    refused(call("check", "history.edn", "--model", "model.py"), "model.py", "PYTHONOPTIMIZE")
