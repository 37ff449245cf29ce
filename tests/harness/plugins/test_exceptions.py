"""An exception in a protocol makes the run invalid, and its traceback is shown."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from checkers.result import Result
from harness.checking.verdicts import say_results
from harness.planning.spec import RunSpec
from harness.running.run import Outcome, execute
from nodes.systems import SYSTEMS
from tests.harness.plugins.fragile import SYSTEM
from tests.harness.plugins.installed import as_processes

FILE = "tests/harness/plugins/fragile.py"
EFFECTS = ("message", "held-message", "record", "reply", "trace", "no-effect", "no-list")


@pytest.fixture(autouse=True)
def installed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(SYSTEMS, SYSTEM.name, SYSTEM)


def run(folder: Path, defect: str, *, report: bool = False, **checker: Any) -> Outcome:
    options = {"config": {"defect": defect}, "checker": checker}
    spec = RunSpec(system="fragile", nodes=2, time_limit=1.0, seed=1, options=options)
    return execute(spec, folder, report=report)


def startup(outcome: Outcome) -> Result:
    return next(result for result in outcome.results if result.checker == "startup")


def test_a_protocol_without_monitors_is_checked_for_exceptions_only(tmp_path: Path) -> None:
    assert startup(run(tmp_path, "")).verdict == "valid"


@pytest.mark.nightly_except("message", "os-error")
@pytest.mark.parametrize("defect", [*EFFECTS, "build", "recursion", "os-error"])
def test_any_exception_makes_the_run_invalid(tmp_path: Path, defect: str) -> None:
    outcome = run(tmp_path, defect)
    (anomaly,) = startup(outcome).anomalies
    assert (outcome.verdict, anomaly.type) == ("invalid", "exception")
    assert all(frame.startswith(FILE) for frame in anomaly.data["traceback"] if defect != "record")
    trace = (tmp_path / "trace.jsonl").read_text()
    assert str(Path(__file__).parent) not in trace
    assert " at 0x" not in trace


def test_the_console_and_the_report_show_the_traceback(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    outcome = run(tmp_path, "comprehension", report=True)
    outer, inner = startup(outcome).anomalies[0].data["traceback"]
    assert outer.endswith("in handle: return self.fail(event)")
    assert inner.endswith("in fail: 1 // count  # the line that fails")
    say_results(outcome.verdict, outcome.results)
    assert outer in " ".join(capsys.readouterr().out.split())
    assert f"<pre>{outer}\n{inner}</pre>" in (tmp_path / "report.html").read_text()


def test_the_promise_to_panic_covers_exceptions(tmp_path: Path) -> None:
    assert startup(run(tmp_path, "message", panics_by_design=True)).verdict == "valid"


@pytest.mark.nightly
@pytest.mark.parametrize(
    "defect",
    ["build", "held-message", "os-error"],
)
def test_the_same_as_processes(tmp_path: Path, defect: str) -> None:
    flags = (
        "--nodes",
        "2",
        "--time-limit",
        "1",
        "--quiet",
        "0",
        "--option",
        f'config={{"defect": "{defect}"}}',
    )
    flags += ("--op-timeout", "0.1", "--option", 'checker={"max_recovery_s": 0.2}')
    code, results = as_processes(
        tmp_path, "fragile", *flags, systems="fragile = tests.harness.plugins.fragile:SYSTEM"
    )
    (anomaly,) = results["startup"].anomalies
    assert (code, anomaly.type) == (1, "exception")
    assert bool(anomaly.data["traceback"]) == (defect != "held-message")
