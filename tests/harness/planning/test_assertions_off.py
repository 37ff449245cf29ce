"""A run whose checks are ``assert`` statements does not start if Python ignores those."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from harness.planning import plan
from harness.planning.spec import RunSpec
from tests.command_line import Call, refused
from tests.harness.hunting.scripted_hunts import CLIENT


@pytest.fixture(autouse=True)
def _optimized(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(plan, "sys", SimpleNamespace(flags=SimpleNamespace(optimize=1)))


@pytest.mark.parametrize("command", [("test",), ("hunt", "--runs", "1", "--jobs", "1")])
def test_invariants_are_refused(call: Call, command: tuple[str, ...]) -> None:
    refused(call(*command, "--system", "bft"), "invariants", "PYTHONOPTIMIZE")


def test_checks_are_refused(call: Call) -> None:
    Path("db.py").write_text(CLIENT)
    Path("checks.py").write_text("def never(stack, calls):\n    assert False\n\nalways = [never]\n")
    refused(call("test", "--system", "db.py", "--checks", "checks.py"), "checks", "PYTHONOPTIMIZE")


def test_real_nodes_have_no_invariants_to_lose() -> None:
    assert plan.is_valid(RunSpec(env="process"))
