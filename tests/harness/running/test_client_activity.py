"""A run does not pass silently if its clients could not open, or only took turns."""

import pytest

from checkers.history import NEMESIS, Op
from checkers.result import Result
from harness.diagnosis.run_summary import warned
from harness.planning.spec import RunSpec
from harness.running.verdict.client_activity import with_client_activity
from harness.systems.port import UNSERVED
from splitbrain_io.client_errors import CANNOT_OPEN


def checked(script, clients=2):
    """``.`` is a request, ``2`` two at once, ``x`` a failed open, ``y`` one at another node, and ``[]`` a kill."""
    ops = []
    for step in script:
        node = "n1" if step == "y" else "n0"
        processes = range(2 if step == "2" else 1)
        error = [UNSERVED, f"{CANNOT_OPEN}locked"] if step in "xy" else None
        if step in "[]":
            ops.append(
                (NEMESIS, "info", "kill", None, {"fault": 0, "phase": "start" if step == "[" else "stop"})
            )
            continue
        ops += [(process, "invoke", "read", 0, None, node) for process in processes]
        ops += [(process, "fail" if error else "ok", "read", 0, None, node, error) for process in processes]
    history = [Op(index, index * 30_000_000, *op) for index, op in enumerate(ops)]
    return with_client_activity(Result("valid", "stats"), history, RunSpec(concurrency=clients))


@pytest.mark.parametrize("script", [".x" * 10, "." * 50 + "[x]" + ".x" * 10])
def test_opens_that_keep_failing_make_the_run_unknown(script):
    result = checked(script)
    assert result.verdict == "unknown"
    assert "locked" in result.why


@pytest.mark.parametrize("script", [f"[{'.x' * 10}].", f".{'x' * 20}.", ".y" * 10, ".x" * 10 + "." * 50])
def test_opens_may_fail_in_a_fault_a_restart_on_a_standby_or_at_first(script):
    assert checked(script).verdict == "valid"


def test_only_several_clients_that_never_overlap_get_a_warning():
    assert warned([checked("." * 30)])
    assert not warned([checked("." * 30 + "2"), checked("." * 30, clients=1), checked("...")])
