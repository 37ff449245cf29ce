"""The patches in benchmarks/rule_cases/ still fit the protocols. The nightly step ``invariants`` hunts them."""

import subprocess

import pytest

from benchmarks.detection.gate import read
from benchmarks.detection.invariants import CASES
from benchmarks.earlier import ROOT


@pytest.mark.needs("git")
@pytest.mark.parametrize("file", sorted(CASES.glob("*.patch")), ids=lambda file: file.stem)
def test_a_case_is_named_after_its_system_and_applies(file):
    assert file.name.startswith(f"{read(file).system}-")
    subprocess.run(["git", "apply", "--check", "-C1", str(file)], cwd=ROOT, check=True)
