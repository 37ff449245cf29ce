"""A crash is a failure, whoever restarts the node. Each rule has a case on either side."""

import pytest

from checkers.liveness.startup import Startup
from checkers.registry import describe
from tests.checkers.histories import History, types
from tests.checkers.traces import judge, trace
from tests.text import mentions


def exited(status, **more):
    return "panic", {"why": f"exited with status {status}", "exit_status": status, **more}


def stopped(status):
    return "killed", {"exit_status": status}


def inner(**data):
    return "inner_crash", data


EXIT, ABORT, BUS_ERROR, SEGFAULT = (exited(status, supervised=True) for status in (1, -6, -7, -11))
THREAD = inner(line="Exception in thread compactor: KeyError: 7")
EXCEPTION = "panic", {"why": "AssertionError", "cause": "exception"}
GLIBC_ASSERT = inner(line="node: src/log.c:87: append: Assertion `rv == 0' failed.")
MUSL_ASSERT = exited(-6, why="exited with status -6: Assertion failed: rv == 0 (log.c: append: 87)")


def fault(family, target="n0", start_ms=4000, stop_ms=6000, since_ms=None, shape="", **seen):
    h = History()
    start = {"fault": 0, "phase": "start", "targets": [target], "detail": {"shape": shape}}
    h.nemesis(family, start | ({"since": since_ms * 10**6} if since_ms else {}), at_ms=start_ms)
    h.nemesis(family, {"fault": 0, "phase": "stop", "evidence": {"nodes": {target: seen}}}, at_ms=stop_ms)
    return h.ops


def checked(*crash, at_ms=5000, ops=(), **options):
    """Check a node that has these events, and is then restarted."""
    events = [("n0", kind, data, at_ms) for kind, data in crash]
    again = [("n0", "started", {}, at_ms + 100), ("n0", "role", {"role": "leader", "term": 1}, at_ms + 101)]
    return judge(Startup(), ("n0", "started", {}, 0), *events, *again, ops=list(ops), **options)


@pytest.mark.parametrize("options", [{}, {"exceptions_only": True}, {"panics_max": 1}, {"panics_max": 9}])
@pytest.mark.parametrize(
    ("crash", "found"),
    [
        (SEGFAULT, ["crash"]),
        (ABORT, ["crash"]),
        (exited(139), ["crash"]),
        (THREAD, ["crash"]),
        (inner(signal="SIGSEGV"), ["crash"]),
        (stopped(-6), ["crash"]),
        (stopped(139), ["crash"]),
        (EXCEPTION, ["exception"]),
        (EXIT, ["panic"]),
        (exited(0, supervised=True), ["panic"]),
        (exited(-9, supervised=True), ["panic"]),
        (exited(0, job=True), []),
        *((stopped(status), []) for status in (0, 1, -9, -15, 137, 143, None)),
    ],
)
def test_a_restart_excuses_nothing(crash, found, options):
    assert types(checked(crash, **options)) == found


@pytest.mark.parametrize(
    ("crash", "at_ms", "found"),
    [
        (EXIT, 3900, ["panic"]),
        (EXIT, 5000, []),
        (EXIT, 8900, []),
        (EXIT, 9100, ["panic"]),
        (exited(1), 5000, ["panic"]),
        (exited(1, joining=True), 5000, []),
        (inner(line="Process Worker-1: OSError", exits=True), 5000, []),
        (inner(line="Process Worker-1: OSError", exits=True), 9100, ["panic"]),
        (ABORT, 5000, ["crash"]),
        (THREAD, 5000, ["crash"]),
    ],
)
def test_a_supervisor_covers_an_ordinary_exit_during_or_just_after_a_fault(crash, at_ms, found):
    assert types(checked(crash, at_ms=at_ms, ops=fault("kill", "db"), allowance_s=3)) == found


@pytest.mark.parametrize(("crash", "found"), [(EXIT, []), (ABORT, ["crash"])])
@pytest.mark.parametrize("at_ms", [0, 500])
def test_a_supervised_node_may_exit_until_it_has_found_its_peers(crash, at_ms, found):
    assert types(checked(crash, at_ms=at_ms)) == found


def test_a_node_that_has_served_is_not_starting():
    h = History()
    h.invoke(1, "read", at_ms=100)
    h.ok(1, "read", 1, node="n0", at_ms=200)
    assert types(checked(EXIT, at_ms=500, ops=h.ops)) == ["panic"]


@pytest.mark.parametrize("family", ["disk", "resource"])
@pytest.mark.parametrize(
    ("crash", "found"),
    [
        *((crash, []) for crash in (exited(1), exited(-9), ABORT, BUS_ERROR, THREAD, stopped(-6))),
        (inner(signal="SIGABRT"), []),
        (SEGFAULT, ["crash"]),
        (inner(signal="SIGSEGV"), ["crash"]),
        (EXCEPTION, ["exception"]),
        (GLIBC_ASSERT, ["crash"]),
        (MUSL_ASSERT, ["crash"]),
        (inner(line="Assertion 'r >= 0' failed at src/x.c:12, function f(). Aborting."), []),  # data
        (inner(line="F0102 log.cc:87] Check failed: status.ok()"), []),
    ],
)
def test_a_disk_or_resource_fault_excuses_only_what_may_be_error_handling(family, crash, found):
    assert types(checked(crash, ops=fault(family))) == found


@pytest.mark.parametrize(
    ("ops", "at_ms", "found"),
    [
        (fault("disk"), 3900, ["crash"]),
        (fault("disk", since_ms=3800), 3900, []),
        (fault("disk"), 7900, []),
        (fault("disk"), 8100, ["crash"]),
        (fault("disk", "n1"), 5000, ["crash"]),
        (fault("step"), 5000, ["crash"]),
        (fault("disk", shape="bit-flip", damaged=1, up=True), 20_000, []),
        (fault("disk", shape="bit-flip", damaged=1, up=False), 20_000, ["crash"]),
        (fault("disk", shape="lost", damaged=1, up=True), 20_000, ["crash"]),
    ],
)
def test_that_excuse_covers_only_the_node_and_the_time_of_the_fault(ops, at_ms, found):
    assert types(checked(ABORT, at_ms=at_ms, ops=ops)) == found


@pytest.mark.parametrize(
    ("before", "shape", "found"),
    [("killed", "memory", []), ("started", "memory", ["crash"]), ("killed", "slow-cpu", ["crash"])],
)
def test_a_program_may_fail_to_load_under_a_memory_limit(before, shape, found):
    assert types(checked((before, {}), SEGFAULT, ops=fault("resource", shape=shape))) == found


@pytest.mark.parametrize(("ops", "found"), [(fault("disk"), []), (fault("power-loss"), ["panic"])])
def test_a_protocol_finds_a_corrupt_log_only_after_a_disk_fault(ops, found):
    corrupt = "panic", {"why": "bad checksum", "cause": "corrupt-log"}
    assert types(checked(corrupt, at_ms=20_000, ops=ops)) == found


@pytest.mark.parametrize(
    ("crash", "found"),
    [
        *(([crash], []) for crash in (EXIT, ABORT, THREAD, EXCEPTION, GLIBC_ASSERT, stopped(-6))),
        *(([crash], ["crash"]) for crash in (SEGFAULT, BUS_ERROR, stopped(-11), inner(signal="SIGSEGV"))),
        ([inner(line="panic: no quorum"), exited(2)], []),
        ([inner(line="panic: nil pointer dereference", signal="SIGSEGV"), exited(2)], ["crash"]),
        ([inner(line="# SIGSEGV (0xb)", signal="SIGSEGV"), ABORT], ["crash"]),
    ],
)
def test_the_promise_never_covers_a_segfault(crash, found):
    assert types(checked(*crash, panics_by_design=True)) == found


def test_a_logged_panic_makes_an_exit_a_crash_and_is_reported_once():
    ops = fault("kill", "db")
    assert types(checked(exited(2, supervised=True), ops=ops)) == []
    [anomaly] = checked(inner(line="panic: no quorum"), exited(2, supervised=True), ops=ops).anomalies
    assert (anomaly.type, anomaly.facts.node, anomaly.facts.line) == ("crash", "n0", "panic: no quorum")
    assert "panics_by_design" in anomaly.facts.assumption


def test_an_anomaly_has_the_gravest_signal_and_suggests_no_promise_in_vain():
    [anomaly] = checked(inner(line="# SIGSEGV (0xb)", signal="SIGSEGV"), ABORT).anomalies
    assert (anomaly.facts.signal, anomaly.facts.assumption) == ("SIGSEGV", "")
    [anomaly] = judge(Startup(), ("n0", "started", {}, 0), ("n0", *ABORT, 5000)).anomalies
    assert mentions(anomaly.explanation, "never came back")
    assert not anomaly.facts.assumption


def test_an_excused_crash_hides_no_later_one():
    events = [("n0", "started", {}, 0), ("n0", *THREAD, 5000), ("n0", *THREAD, 9000), ("n0", *THREAD, 12_000)]
    [anomaly] = judge(Startup(), *events, ops=fault("disk")).anomalies
    assert (anomaly.trace_indexes, anomaly.data["count"]) == ([2], 2)


def test_a_slow_machine_excuses_no_crash():
    assert [one.is_timing for one in describe("startup").anomalies if one.name == "crash"] == [False]


@pytest.mark.parametrize(
    ("crash", "is_certain"), [(SEGFAULT, True), (EXCEPTION, True), (GLIBC_ASSERT, True), (ABORT, False)]
)
def test_a_run_may_stop_only_for_what_no_fault_can_excuse(crash, is_certain):
    online = Startup()
    for event in trace(("n0", "started", {}), ("n0", *crash, 5000)):
        online.observe_trace(event)
    assert online.violated() == is_certain


@pytest.mark.parametrize(("status", "found"), [(1, []), (-11, ["crash"])])
def test_the_supervised_run_of_an_earlier_release_is_understood(status, found):
    crash = "panic", {"why": f"exited with status {status}: no database"}
    assert types(checked(crash, ops=fault("kill", "db"), panics_max=1_000_000)) == found


def causes(*crashes):
    """Check nodes that crash in this order, each as ``(node, events...)``, and are restarted."""
    events = [(node, "started", {}, 0) for node in ("n0", "n1")]
    for number, (node, *parts) in enumerate(crashes, 1):
        events += [(node, kind, data, number * 5000) for kind, data in (*parts, ("started", {}))]
    result = judge(Startup(), *events, exceptions_only=True)
    return [(anomaly.facts.cause, anomaly.data["count"]) for anomaly in result.anomalies]


def test_each_cause_is_one_anomaly_and_the_earliest_comes_first():
    header, body = (inner(signal="SIGSEGV", stack=[name]) for name in ("header", "body"))
    found = causes(("n1", EXIT), ("n0", header, SEGFAULT), ("n0", body, SEGFAULT), ("n1", header))
    assert found == [("exit status 1", 1), ("SIGSEGV in header", 2), ("SIGSEGV in body", 1)]


def test_a_child_whose_report_was_thinned_out_has_the_cause_of_the_others():
    reported = inner(signal="SIGSEGV", stack=["header"])
    assert causes(("n0", reported), ("n0", inner(signal="SIGSEGV"))) == [("SIGSEGV in header", 2)]


@pytest.mark.parametrize(
    ("why", "cause"),
    [
        ("exited with status -11: ERROR: a peer is slow", "SIGSEGV"),
        ("exited with status -11: 7:M 01:02 # ==> a.c:3 'n > 0' is not true", 'assertion "n > 0" failed'),
        ("exited with status 1: KeyError: 'k7'", "KeyError"),
    ],
)
def test_the_crashes_of_earlier_releases_have_causes(why, cause):
    assert causes(("n0", ("panic", {"why": why}))) == [(cause, 1)]


@pytest.mark.parametrize(
    ("why", "code", "cause"),
    [
        ("KeyError: ('n1', 7)", "entries[index]", "KeyError in apply"),
        ("AssertionError: 7", 'assert index > 0, f"{index}"', 'assertion "index > 0" failed in apply'),
    ],
)
def test_the_cause_of_an_exception_in_a_protocol(why, code, cause):
    frame = {"file": "core.py", "line": 7, "function": "apply", "code": code}
    assert causes(("n0", ("panic", {"why": why, "cause": "exception", "traceback": [frame]}))) == [(cause, 1)]


def test_a_failed_start_has_the_cause_of_its_exit():
    failed = "node n0 exited immediately with status -11; it logged: loading | done"
    events = [
        inner(signal="SIGSEGV", stack=["load"]),
        SEGFAULT,
        ("panic", {"why": failed, "failed_start": True}),
    ]
    result = judge(Startup(), *(("n0", kind, data, 5000) for kind, data in events))
    assert [anomaly.facts.cause for anomaly in result.anomalies] == ["SIGSEGV in load"]


@pytest.mark.parametrize(
    ("report", "end", "expected"),
    [
        (inner(signal="SIGSEGV", stack=["put"]), SEGFAULT, ["SIGSEGV in put"]),
        (inner(signal="SIGBUS", stack=["put"]), SEGFAULT, ["SIGBUS in put", "SIGSEGV"]),
        (
            inner(line="PANIC: torn", stack=["put"]),
            exited(-6, why="exited with status -6: PANIC: torn"),
            ["panic: torn in put"],
        ),
    ],
)
def test_a_slow_end_has_the_cause_of_its_report(report, end, expected):
    result = judge(Startup(), ("n0", "started", {}, 0), ("n0", *report, 5000), ("n0", *end, 11000))
    assert [anomaly.facts.cause for anomaly in result.anomalies] == expected
