"""CONTRIBUTING.md: the checker, the fault and the recipe that it adds."""

from __future__ import annotations

import runpy
import subprocess
import sys
from pathlib import Path

import pytest

from checkers.record import Record
from harness.hunting.recipes.simulated import recipe_chances
from harness.hunting.search_space.space import search_space
from harness.hunting.simulating import execute_short_runs
from harness.planning.spec import RunSpec
from tests.checkers.histories import History
from tests.docs import pages

WITH_FAULT = """
import pathlib, sys, nemeses.types
nemeses.types.__path__.append(sys.argv[1])
from harness.planning.spec import RunSpec
from harness.running.run import execute
spec = RunSpec(nemesis=["watchdog"], nodes=3, rate=30, time_limit=4, interval=1)
outcome = execute(spec, pathlib.Path(sys.argv[2]), report=False)
print(outcome.verdict, outcome.summary["bite"]["watchdog"]["bit"] > 0)
"""


def test_the_checker_reads_its_option(tmp_path: Path) -> None:
    pages.write("../CONTRIBUTING.md", tmp_path)
    latency = runpy.run_path(str(tmp_path / "checkers/liveness/latency.py"))["Latency"]
    history = History()
    assert latency().check(Record(history.ops)).verdict == "unknown"
    history.done(0, "read")
    assert history.judge(latency()).verdict == "valid"
    assert history.judge(latency(), max_latency_ms=0).verdict == "invalid"


def test_the_checker_gets_its_headline_from_one_file(call, tmp_path: Path) -> None:
    pages.write("../CONTRIBUTING.md", tmp_path)
    flags = ("--checker", "checkers/liveness/latency.py", "--option", "checker={max_latency_ms: 1}")
    done = call("test", "--time-limit", "0.5", "--seed", "1", *flags)
    assert done.code == 1
    assert "Slow response: an operation" in done.out


@pytest.mark.nightly
def test_the_fault_registers_itself_and_takes_effect(tmp_path: Path) -> None:
    pages.write("../CONTRIBUTING.md", tmp_path)
    command = [sys.executable, "-c", WITH_FAULT, str(tmp_path / "nemeses/types"), str(tmp_path / "run")]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.stdout.split() == ["valid", "True"], done.stderr


def test_the_recipe_needs_one_file(tmp_path, monkeypatch):
    section = pages.text("../CONTRIBUTING.md").partition("### A recipe")[2]
    code = section.partition("```python")[2].partition("```")[0]
    source = Path(recipe_chances.__file__).read_text().replace("\nRECIPES = (", f"{code}\nRECIPES = (CROWD,")
    (tmp_path / "edited.py").write_text(source)
    crowd, *others = runpy.run_path(str(tmp_path / "edited.py"))["RECIPES"]
    monkeypatch.setattr(execute_short_runs, "RECIPES", (crowd._replace(share_ppm=None), *others))
    made = execute_short_runs.batch(search_space(RunSpec(), ["register"]), range(3))
    assert (made.totals.recipes, made.failed) == ({"crowd": 3}, [])
