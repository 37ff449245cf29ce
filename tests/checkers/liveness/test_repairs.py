"""A pass lists the crashes that it survived and the harness's repairs, each with its node, time and error."""

from pathlib import Path
from unittest.mock import Mock

import pytest

from checkers.liveness.startup import Startup
from harness.executing.entries.workload_totals import CheckedScope, WorkloadTotals
from harness.gating.answers import Answer
from harness.gating.change_hunt import tolerated_by
from harness.gating.output import reports
from harness.gating.results.decision import CORRECT, Section
from harness.running.verdict.startup_log_redaction import EXAMPLE_MAX, with_safe_examples
from tests.checkers.histories import History
from tests.checkers.traces import judge
from tests.text import mentions


def restarted(kind, data, **options):
    """Check a node that ends at 1.5 s, and works again later."""
    works = {"role": "follower", "term": 1}
    before = [("n0", "started", {}, 0), ("n0", "role", works, 5)]
    after = [("n0", "started", {}, 3000), ("n0", "role", works, 3005)]
    return judge(Startup(), *before, ("n0", kind, data, 1500), *after, **options)


def disk_fault(target, **seen):
    h = History()
    h.nemesis("disk", {"fault": 0, "phase": "start", "targets": [target]}, at_ms=1000)
    evidence = {"nodes": {target: seen}}
    h.nemesis("disk", {"fault": 0, "phase": "stop", "targets": [target], "evidence": evidence}, at_ms=2900)
    return h.ops


@pytest.mark.parametrize(
    ("kind", "data", "ops", "listed"),
    [
        ("panic", {}, disk_fault("n1"), "promised-panic"),
        ("panic", {"supervised": True}, disk_fault("n1"), "supervised-exit"),
        ("panic", {}, disk_fault("n0"), "exit-in-fault"),
        ("panic", {}, disk_fault("n0", damaged=1, up=True), "exit-in-fault"),
        ("panic", {}, disk_fault("n0", damaged=1, up=False), "restored-data"),
        ("killed", {"repair": "restart-after-disk-error"}, disk_fault("n0"), "restart-after-disk-error"),
        ("killed", {"repair": "restart-by-hook"}, [], "restart-by-hook"),
    ],
)
def test_each_kind_is_listed_with_its_node_time_and_error(kind, data, ops, listed):
    result = restarted(kind, {"why": "bad page", **data}, ops=ops, panics_by_design=True)
    [one] = result.tolerated
    assert (result.verdict, one.type, one.count) == ("valid", listed, 1)
    assert mentions(one.example, "n0", "1.50 s", "bad page")


@pytest.mark.parametrize("status", [-9, -15, 0, 137, 143, None])
def test_the_kill_or_stop_of_a_fault_is_not_listed(status):
    assert not restarted("killed", {"exit_status": status}).tolerated


def test_a_quoted_error_is_short_and_has_no_secret(monkeypatch):
    monkeypatch.setenv("DB_PASSWORD", "x7-Tq93-zzKp")
    result = restarted("panic", {"why": "x7-Tq93-zzKp is wrong" + " again" * 1000}, panics_by_design=True)
    [one] = with_safe_examples(result, Path("run"), ["n0"]).tolerated
    assert "Tq93" not in one.example
    assert "is wrong" in one.example
    assert len(one.example) == EXAMPLE_MAX


def test_the_gate_lists_what_its_hunt_tolerated():
    covered = CheckedScope.of([restarted("panic", {"why": "bad page"}, panics_by_design=True)])
    tried = Mock(by_workload={"register": WorkloadTotals.of_run(1, 1, covered, is_valid=True)})
    answer = Answer(summary="All were valid.", tolerated=tolerated_by(tried))
    *_, line = reports.console_lines(Section(protocol="db", question=CORRECT, answer=answer, seconds=0))
    assert mentions(line, "tolerated", "1 run", "n0", "bad page")
