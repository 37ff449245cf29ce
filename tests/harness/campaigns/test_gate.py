"""The gate: each demand has something it accepts and, minimally different, something it rejects."""

from __future__ import annotations

import re
from pathlib import Path
from typing import Any

import msgspec
import pytest

from harness.campaigns.criteria.expected_bugs import expected_failure_results
from harness.campaigns.criteria.pass_criteria import Gate, judge
from harness.campaigns.defining.campaign import load
from harness.campaigns.output.display import run_line
from harness.errors import UsageError
from harness.executing.entries.journal_entry import Entry
from tests.command_line import Call
from tests.harness.campaigns.entries import entry
from tests.text import mentions

NO_ORDER = "linearizability:nonlinearizable"
NOT_DURABLE = "raft-invariants:CommittedIsDurable"

DEMANDS: list[tuple[dict[str, Any], list[dict[str, Any]], list[dict[str, Any]], int]] = [
    # gate, runs that meet it, runs that do not, exit code then
    ({}, [{}], [{"verdict": "invalid"}], 1),
    ({}, [{}], [{"verdict": "unknown"}], 2),
    ({}, [{}], [{"verdict": "unknown"}, {"verdict": "invalid"}], 1),
    ({}, [{}], [{"verdict": "unknown", "failed": True}], 255),
    ({}, [{}], [], 2),
    ({"invalid": 1}, [{"verdict": "invalid"}], [{"verdict": "invalid"}, {"verdict": "invalid"}], 1),
    ({"unknown": 1}, [{"verdict": "unknown"}], [{"verdict": "unknown"}, {"verdict": "unknown"}], 2),
    ({"min_ok_fraction": 0.9}, [{"ok": 90}], [{"ok": 89}], 2),
    ({"min_ok_fraction": 0.0}, [{"ok": 0}], [], 2),
    ({"max_recovery_s": 1.5}, [{"max_recovery_s": 1.5}], [{"max_recovery_s": 1.501}], 1),
    ({"max_convergence_s": 3}, [{}, {"max_convergence_s": 3.0}], [{"max_convergence_s": 3.1}, {}], 1),
    ({"min_leader_changes": 1}, [{"leader_changes": 1}], [{"leader_changes": 5}, {"leader_changes": 0}], 2),
    ({"min_leader_changes": 1}, [{"leader_changes": 1}], [{"leader_changes": None}], 2),
    ({"max_leader_changes": 2}, [{"leader_changes": 2}], [{"leader_changes": 0}, {"leader_changes": 3}], 1),
    ({"max_outage_fraction": 0.5}, [{"outage_fraction": 0.5}], [{}, {"outage_fraction": 0.51}], 1),
    ({"min_ok_fraction": 0.6}, [{"outage_fraction": 0.4}], [{"outage_fraction": 0.41}], 2),
    ({"min_ok_fraction": 0.6, "max_outage_fraction": 1}, [{"outage_fraction": 0.95}], [{}], 2),
    # limits that no run measured
    ({"max_recovery_s": 9}, [{}, {"max_recovery_s": None}], [{"max_recovery_s": None}], 2),
    ({"max_convergence_s": 9}, [{"compared": True}], [{}], 2),
    ({"max_leader_changes": 0}, [{"leader_changes": 0}], [{"leader_changes": None}], 2),
    ({"min_effective": 0.5}, [{}], [{"fault_effects": {}}], 2),
    ({"max_recovery_s": 9}, [{}], [{"expect": "invalid", "verdict": "invalid", "caught": True}], 2),
    (
        {"identify_byzantine": True},
        [{"shapes": {"byzantine:mute": {}}, "byzantine": ["n1"], "identified": ["n1"]}],
        [{}],
        2,
    ),
    ({"min_effective": 0.75}, [{}], [{}, {"fault_effects": {"kill": {"bit": 0, "did_not_bite": 1}}}], 2),
    ({"min_effective": {"kill": 0.75}}, [{}], [{"fault_effects": {}}], 2),
    (
        {"min_effective": {"pause": 0.5}},
        [{"fault_effects": {"pause": {"bit": 1}}}],
        [{"fault_effects": {"pause": {"unfired": 1}}}],
        2,
    ),
]


@pytest.mark.parametrize(("gate", "accepted", "rejected", "code"), DEMANDS)
def test_demands(
    gate: dict[str, Any], accepted: list[dict[str, Any]], rejected: list[dict[str, Any]], code: int
) -> None:
    def runs(fields: list[dict[str, Any]]) -> list[Entry]:
        made = [entry(n, **f) for n, f in enumerate(fields)]
        return [msgspec.convert(msgspec.to_builtins(e), Entry) for e in made]

    held = msgspec.convert(gate, Gate)
    good = judge(held, runs(accepted), [], 0)
    assert (good.passed, good.code) == (True, 0), good
    bad = judge(held, runs(rejected), [], 0)
    assert (bad.passed, bad.code) == (False, code), bad
    assert any(line.startswith("NOT MET: ") for line in bad.lines)
    assert all(line.startswith("met: ") for line in good.lines)


def test_reads_that_are_too_old_are_told_where_no_trace_measures_them() -> None:
    gate = Gate(max_convergence_s=3)
    old = entry(1, compared=True, verdict="invalid", anomalies=["convergence:too-late"])
    assert any(
        re.match(r"met: .* 3 s .*: 0 ", line) for line in judge(gate, [entry(compared=True)], [], 0).lines
    )
    assert any(
        re.match(r"NOT MET: .* 3 s .*: 1 ", line)
        for line in judge(gate, [entry(compared=True), old], [], 0).lines
    )


def test_the_console_names_all_checkers_that_found_something() -> None:
    found = ["set-full:lost", "set-full:stale", "fresh:too-old"]
    line = run_line(entry(verdict="invalid", anomalies=found, sign="set-full:lost", why="set-full: gone"))
    assert line.splitlines()[1:3] == [
        "         set-full: gone",
        "         also: set-full:stale, fresh:too-old",
    ]


PAUSED = """
name: paused
baseline: false
defaults:
  nodes: 3
  time_limit: 12
  rate: 30
  op_timeout: {timeout}
  faults: [{{start_ms: 800, stop_ms: 12000, family: pause, shape: explicit, target: [n0, n1, n2]}}]
gate: {gate}
"""


@pytest.mark.parametrize(
    ("gate", "timeout", "code"),
    [("{min_ok_fraction: 0.6}", 60, 2), ("{max_outage_fraction: 0.5}", 1, 1), ("{}", 1, 0)],
)
def test_a_cluster_that_is_mostly_paused_is_remarked(call: Call, gate: str, timeout: int, code: int) -> None:
    Path("c.yaml").write_text(PAUSED.format(gate=gate, timeout=timeout))
    called = call("run", "c.yaml", "--jobs", "1", "--seeds", "1", "--no-shrink")
    assert called.code == code, called
    assert mentions(called.out, *(["without service"] if code == 1 else ["warning", "no request was served"]))


def test_limits_that_nothing_measured_are_named(call: Call) -> None:
    gate = "gate: {max_convergence_s: 5, max_recovery_s: 5}"
    Path("c.yaml").write_text(f"name: c\nbaseline: false\ndefaults: {{time_limit: 1, nodes: 1}}\n{gate}\n")
    called = call("run", "c.yaml", "--jobs", "1", "--seeds", "1")
    assert called.code == 2, called
    assert mentions(called.out, "remove `max_convergence_s`", "remove `max_recovery_s`")


def test_limits_for_groups_that_were_left_out_do_not_apply(call: Call) -> None:
    groups = "runs: [{name: calm}, {name: kills, defaults: {nemesis: [kill]}}]\ngate: {min_effective: 0.5}"
    Path("c.yaml").write_text(f"name: c\nbaseline: false\ndefaults: {{time_limit: 1, nodes: 1}}\n{groups}\n")
    called = call("run", "c.yaml", "--jobs", "1", "--seeds", "1", "--group", "calm")
    assert called.code == 0, called


def test_a_missing_run_is_never_green() -> None:
    assert judge(Gate(), [entry()], [], 0).code == 0
    assert judge(Gate(), [entry()], [], 1).code == 255


def test_the_baseline_must_be_valid() -> None:
    assert judge(Gate(), [entry()], [entry(-1)], 0).code == 0
    assert judge(Gate(), [entry()], [entry(-1, verdict="invalid")], 0).code == 1
    assert judge(Gate(), [entry()], [entry(-1, verdict="unknown")], 0).code == 2


def test_what_must_be_caught() -> None:
    hunt: dict[str, Any] = {"expect": "invalid", "bug": "no-sessions", "wanted": [NO_ORDER]}
    missed = entry(0, **hunt)
    by_another = entry(1, **hunt, verdict="invalid", anomalies=["stats:nothing-succeeded"])
    caught = entry(1, **hunt, verdict="invalid", anomalies=[NO_ORDER], caught=True, caught_by=[NO_ORDER])
    assert judge(Gate(), [missed, caught], [], 0).code == 0
    assert judge(Gate(), [missed, by_another], [], 0).code == 1
    assert judge(Gate(), [missed], [], 0).code == 1
    # a bug caught in one cell does not count for another cell
    other = entry(2, cell=2, expect="invalid", bug="always-truncates", wanted=[NOT_DURABLE])
    assert judge(Gate(), [missed, caught, other], [], 0).code == 1


def test_all_that_is_wanted_of_a_bug_must_be_seen() -> None:
    hunt: dict[str, Any] = {"expect": "invalid", "verdict": "invalid", "wanted": [NO_ORDER, NOT_DURABLE]}
    by_trace = entry(0, **hunt, caught=True, caught_by=[NOT_DURABLE])
    by_history = entry(1, **hunt, caught=True, caught_by=[NO_ORDER])
    both = judge(Gate(), [by_trace, by_history], [], 0)
    assert both.code == 0
    assert re.fullmatch(
        f"met: raft .*{NO_ORDER}.* seed 2.*{NOT_DURABLE}.* seed 1.*2 runs", "\n".join(both.lines)
    )
    half = judge(Gate(), [by_trace, entry(1, **hunt, caught=True, caught_by=[NOT_DURABLE])], [], 0)
    assert half.code == 1
    assert re.fullmatch(
        f"NOT MET: raft: {NO_ORDER} not found.*2 runs.*{NOT_DURABLE}.* seed 1.", "\n".join(half.lines)
    )
    (hunted,) = expected_failure_results([by_history, by_trace])
    assert hunted.caught
    assert hunted.seeds == {NO_ORDER: 2, NOT_DURABLE: 1}


def test_unknown_runs_on_the_way_to_a_catch_do_not_count() -> None:
    on_the_way = entry(0, expect="invalid", verdict="unknown")
    caught = entry(1, expect="invalid", verdict="invalid", caught=True)
    assert judge(Gate(), [on_the_way, caught], [], 0).code == 0


def test_a_campaign_file_may_use_the_released_name_min_bite(tmp_path: Path) -> None:
    path = tmp_path / "c.yaml"
    path.write_text("name: c\ngate: {min_bite: {kill: 0.5}}\n")
    assert load(path).criteria.min_effective == {"kill": 0.5}
    path.write_text("name: c\ngate: {min_bite: 0.5, min_effective: 0.9}\n")
    with pytest.raises(UsageError, match="min_bite"):
        load(path)


def test_the_line_of_a_failed_run_gives_times_in_milliseconds():
    line = run_line(entry(verdict="invalid", why="invariants: Steps failed at 27.079993 s"))
    assert "27.079 s" in line
