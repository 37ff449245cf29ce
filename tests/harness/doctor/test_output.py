"""The doctor prints what it knows at once, and gives only the advice and the evidence that apply."""

from pathlib import Path

import pytest

from checkers.history import Op
from harness.doctor import checkup
from harness.executing import executor
from harness.executing.jobs import JobError
from harness.live.members.start_failures import error_lines
from harness.running.verdict.client_mistakes import never_served
from splitbrain_io.console import say
from tests.harness.doctor.test_doctor import TWO_NODES, doctor, rows
from tests.harness.gating import projects
from tests.text import mentions

UNAVAILABLE = ('sys.argv[1] != "n0"', "True")
SHARED_DATA = ("port, place.folder", 'port, "."')


def logging_on_n1(line):
    return "    lock = thr", f'    sys.argv[1] == "n1" and print({line!r}, file=sys.stderr)\n    lock = thr'


def test_an_error_of_ours_keeps_the_earlier_rows_and_its_traceback(call, monkeypatch):
    attempt = executor.attempt

    def failing(job):
        return JobError("KeyError: 7", "Traceback: 7") if job.name == "partition" else attempt(job)

    monkeypatch.setattr(executor, "attempt", failing)
    Path("protocol.py").write_text(projects.CORRECT)
    called = call("doctor", "--system=protocol.py", "--nemesis=kill,partition", "--time-limit=3")
    assert called.code == 255
    working = dict(rows(called, "ok"))
    assert "workloads" in working
    assert working["faults"] == "kill"
    [stored] = Path().rglob(checkup.TRACEBACK_FILE)
    assert stored.read_text() == "Traceback: 7"
    assert mentions(called.err, "partition", stored.name, "KeyError")


def test_a_row_is_printed_before_the_next_step(call, monkeypatch):
    attempt = executor.attempt

    def announcing(job):
        say(f"running {job.name}")
        return attempt(job)

    monkeypatch.setattr(executor, "attempt", announcing)
    Path("protocol.py").write_text(projects.CORRECT)
    called = call("doctor", "--system=protocol.py", "--nemesis=kill", "--time-limit=3")
    assert called.out.index("workloads") < called.out.index("running kill")


@pytest.mark.parametrize("nodes", [["n0"], ["n0", "n1"]])
@pytest.mark.parametrize("error", ["timeout", [11, "temporarily unavailable"]])
def test_advice_speaks_of_several_nodes_only_if_there_are_some(nodes, error):
    history = [
        Op(0, 0, process, kind, "write", node=node, error=error)
        for process, node in enumerate(nodes)
        for kind in ("invoke", "info")
    ]
    assert ("nodes" in never_served(history)) == (len(nodes) > 1)


def test_only_errors_are_quoted_from_a_log():
    telling = [
        "12:00 E | rafthttp: no such member",
        "ValueError: 7",
        "another process holds the file lock",
    ]  # data
    usual = ["# WARNING a background save may fail under low memory", "became candidate at term 27"]  # data
    assert error_lines("\n".join([usual[0], *telling, usual[1]])) == telling


@pytest.mark.nightly
def test_shared_data_are_named_although_no_request_succeeds(call):
    called = doctor(call, TWO_NODES, UNAVAILABLE, SHARED_DATA, logging_on_n1("n0 holds the file lock"))
    (first, shared), (second, unserved) = rows(called, "problem")
    assert (first, second) == ("data", "requests")
    assert mentions(shared, "n0", "n1", "journal")
    assert mentions(unserved, "n1", "file lock", "place.folder")


@pytest.mark.nightly
def test_the_errors_of_every_node_are_quoted_if_the_cause_is_unknown(call):
    called = doctor(call, TWO_NODES, UNAVAILABLE, logging_on_n1("error: no quorum"))
    assert [part for part, _ in rows(called, "problem")] == ["requests"]
    assert "data" not in dict(rows(called, "ok"))
    assert "n1| error: no quorum" in called.out


@pytest.mark.nightly
def test_a_known_cause_comes_without_the_log_and_without_advice_to_wait(call):
    chatty = ("    lock = thr", '    print("welcome", file=sys.stderr)\n    lock = thr')
    other_port = ("place.address, port,", "place.address, 9001,")
    called = doctor(call, chatty, other_port, flags=["--option=init_timeout_s=3"])
    assert "9001" in dict(rows(called, "problem"))["start"]
    assert "init_timeout_s" not in called.out
    assert "welcome" not in called.out


@pytest.mark.nightly
def test_one_flag_leaves_out_all_faults_under_which_the_system_failed(call):
    forgetful = ("dict(map(json.loads, journal))", "{}")
    called = doctor(
        call, forgetful, flags=["--nemesis=kill,restart", "--promise=skip_faults=clock", "--clusters=2"]
    )
    assert called.code == 0, called
    [(part, text)] = rows(called, "warning")
    assert part == "faults"
    assert "skip_faults=clock,kill,restart" in text
    assert "\u2026" not in called.out
    assert "build" not in called.out


@pytest.mark.nightly
def test_nodes_without_data_are_not_said_to_keep_them_well(call):
    in_memory = ('Path(sys.argv[4], "journal")', 'Path("/dev/null")')
    called = doctor(call, in_memory, flags=["--nemesis=pause"])
    assert called.code == 0, called
    assert "data" not in dict(rows(called, "ok"))
