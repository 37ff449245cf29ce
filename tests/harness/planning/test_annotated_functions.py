"""The annotations of a user's checks may have names that only a type checker imports."""

from __future__ import annotations

import sys

from harness.planning.functions import functions_of, with_functions
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test

CHECKS = """
def setup(stack: Stack): pass
def holds(stack: Stack, calls) -> Nothing: pass
always = [holds]
"""


def test_they_are_not_evaluated(tmp_path, monkeypatch):
    monkeypatch.setattr(sys, "path", [*sys.path])
    (file := tmp_path / "annotated.py").write_text(CHECKS)
    spec = with_functions(RunSpec(checks=str(file)), (), under_test(RunSpec()))
    assert list(functions_of(spec, "always")) == ["holds"]
