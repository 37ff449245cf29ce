"""A fault is credited with an expected failure only if the run does not fail without it."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.campaigns.defining.campaign import Overrides, load, plan
from harness.campaigns.output.fault_table import fault_table
from harness.campaigns.runner import read_state
from harness.errors import UsageError
from harness.executing.entries.journal_entry import CONTROL
from tests.harness.campaigns.fakes import install
from tests.text import mentions

LATEST = Path("store/c/latest")
HEAD = "name: c\nexpect: invalid\nbaseline: false\ntable: {Slow: 'disk:slow'}\n"
SLOW = "nemesis: 'disk:slow', time_limit: 4, rate: 30"
STALE, LOST = ("linearizability", "nonlinearizable"), ("set", "lost")


def run(call, text):
    Path("c.yaml").write_text(text)
    called = call("run", "c.yaml", "--jobs=1", "--no-shrink")
    state = read_state(LATEST)
    return called, state, fault_table(state.runs).rows["Slow"][0]


@pytest.mark.parametrize(
    ("faults", "workload"),
    [
        ("nemesis: kill", "g-set"),
        ("faults: [{start_ms: 1, stop_ms: 9, family: kill, shape: one, target: one}]", "g-set"),  # data
        ("nemesis: none", "g-set"),
        ("nemesis: none, exact: true", "register"),
    ],
)
def test_the_expectation_does_not_change_the_workload(tmp_path, faults, workload):
    file = tmp_path / "c.yaml"
    file.write_text(f"name: c\nexpect: invalid\ndefaults: {{system: gossip, {faults}}}")
    assert [run.spec.workload for run in plan(load(file), Overrides(), "c")] == [workload]


def test_a_failure_that_needs_no_fault_passes_but_credits_none(call):
    called, state, cell = run(call, f"{HEAD}defaults: {{system: gossip, workload: register, {SLOW}}}")
    assert called.code == 0, called
    assert cell.tone == "unknown"
    assert state.hunts[0].needs_no_fault
    control = f"{state.runs[0].folder}/{CONTROL}"
    for text in (called.out, *((LATEST / name).read_text() for name in ("summary.md", "report.html"))):
        assert mentions(text, cell.result, control)
        assert "fails as expected" not in text
    assert control in (LATEST / "junit.xml").read_text()
    assert call("replay", str(LATEST / control)).code == 1


def refuse():
    raise UsageError("no cluster")


@pytest.mark.parametrize(
    ("signs", "control", "sign", "needs_no_fault", "is_open"),
    [
        ("", lambda: "valid", STALE, False, False),
        ("", lambda: "invalid", LOST, True, False),
        ("signs: ['linearizability:nonlinearizable']\n", lambda: "invalid", STALE, True, False),
        ("signs: ['linearizability:nonlinearizable']\n", lambda: "invalid", LOST, False, False),
        ("", lambda: "unknown", STALE, False, True),
        ("", refuse, STALE, False, True),
    ],
)
def test_the_control_keeps_the_seed_and_decides_the_credit(
    call, monkeypatch, signs, control, sign, needs_no_fault, is_open
):
    made = install(
        monkeypatch,
        lambda spec: ("invalid" if spec.seed == 2 else "valid") if spec.nemesis else control(),
        lambda spec: STALE if spec.nemesis else sign,
    )
    called, state, cell = run(call, f"{HEAD}{signs}seeds: 3\ndefaults: {{{SLOW}}}")
    assert called.code == 0, called
    assert [spec.seed for spec in made if not spec.nemesis] == ([] if control is refuse else [2])
    missed, caught = state.runs
    assert missed.control is None
    assert (caught.needs_no_fault, caught.has_open_cause) == (needs_no_fault, is_open)
    assert cell.result.startswith("fails") == (needs_no_fault or is_open)  # a fake fault has no effect
    assert (caught.folder in called.out) == (needs_no_fault or is_open)


def test_the_control_keeps_a_planted_bug(call, monkeypatch):
    made = install(monkeypatch, lambda spec: "invalid" if spec.nemesis else "valid")
    run(call, f"{HEAD}defaults: {{bug: no-sessions, {SLOW}}}")
    assert [(spec.bug, spec.nemesis) for spec in made] == [
        ("no-sessions", ["disk:slow"]),
        ("no-sessions", []),
    ]
    assert not list(LATEST.glob(f"runs/*/{CONTROL}"))
