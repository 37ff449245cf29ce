"""Commands run only while their leases last, dead clients get nothing, and an agent's result is not dropped."""

from __future__ import annotations

import json
import os
import signal
import subprocess
import sys
import threading
import time
from contextlib import contextmanager, suppress
from functools import partial
from pathlib import Path
from unittest.mock import Mock

import pytest

from fleet import agent, client, watchdog
from fleet.client import Claim, Fleet, Refused, Unknown
from fleet.lease_renewal import LeaseRenewer
from fleet.leased import LeasedCommand
from fleet.mcp import Server
from fleet.worker import Worker
from nodes.daemon import start_time
from tests.command_line import refused
from tests.fleet.mock import member
from tests.fleet.processes import ROOT, until
from tests.fleet.running import running
from tests.nodes.tcp.processes import metric

LOST = {"type": "error", "code": 22, "text": "b has it", "holder": "b"}
MARKER = f"SPLITBRAIN_LEASE_{os.urandom(8).hex()}"
STUBBORN = "(trap '' TERM; exec setsid sleep 1000) & echo $! > new; mv new pid; wait"
"""a command whose child leaves its session and ignores SIGTERM"""
WORKER = """
import sys
from fleet.client import Fleet
from fleet.worker import Worker

Worker(lambda s: Fleet(patience_s=s), ["sh", "-c", sys.argv[1]], {}, print, name="w", lease_s=1).run(until_done=False)
"""
FOR_THE_COMMAND = """
subprocess.Popen = lambda *a, popen=subprocess.Popen, **k: (start if "preexec_fn" in k else popen)(*a, **k)
"""
"""makes ``start`` start a worker's command, but not its watchdog"""


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    with running(tmp_path_factory.mktemp("fleet")) as (node,):
        yield node


@pytest.fixture
def board(node, monkeypatch, tmp_path):
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("SPLITBRAIN_FLEET", str(node.folder.parent))
    with Fleet() as board:
        yield board
        node.process.send_signal(signal.SIGCONT)
        for task in board.find(("ready", "claimed")).items:
            board.cancel(task["name"])
        board.purge(failed=True)
    with suppress(FileNotFoundError, ProcessLookupError):
        if is_running():
            os.kill(int(Path("pid").read_text()), signal.SIGKILL)


@pytest.fixture
def worker(board):
    del board
    command = [sys.executable, "-c", WORKER, STUBBORN]
    with subprocess.Popen(command, env={**os.environ, "PYTHONPATH": str(ROOT)}) as process:
        yield process
        process.kill()


def await_end_under(command):
    """Run a worker until the process that it notes in the file ``pid`` has ended."""
    with subprocess.Popen(command, env={**os.environ, "PYTHONPATH": str(ROOT)}) as process:
        try:
            until(Path("pid").exists)
            until(lambda: not is_running())
        finally:
            process.kill()


def is_running():
    return bool(start_time(int(Path("pid").read_text())))


@pytest.mark.nightly_except("cut off")
@pytest.mark.parametrize("fault", ["cut off", "frozen", "killed"])
def test_a_command_ends_with_its_lease_whatever_happens_to_its_worker(node, board, worker, fault):
    board.add("t")
    until(Path("pid").exists)
    victim = node.process if fault == "cut off" else worker
    victim.send_signal(signal.SIGKILL if fault == "killed" else signal.SIGSTOP)
    until(lambda: not is_running())


def test_a_command_ends_with_its_lease_if_its_worker_freezes_while_starting_it(board):
    """The worker records the process id: on a busy machine, the lease may end before the command gets to run."""
    freeze = (
        "import os, pathlib, signal, subprocess\n"
        "def start(*words, popen=subprocess.Popen, **options):\n"
        "    pathlib.Path('new').write_text(str(popen(*words, **options).pid))\n"
        "    os.rename('new', 'pid')\n"
        "    os.kill(os.getpid(), signal.SIGSTOP)\n" + FOR_THE_COMMAND
    )
    board.add("t")
    command = [sys.executable, "-c", freeze + WORKER, "trap '' TERM; exec env -i sleep 1000"]
    await_end_under(command)


def test_a_command_ends_if_its_worker_is_killed_before_the_exec(board):
    """Until the exec, a process lacks the marker. The worker's sockets are closed by then, as in ``Popen``."""
    die = (
        "import os, pathlib, signal, subprocess\n"
        "def start(*words, popen=subprocess.Popen, preexec_fn=int, **options):\n"
        "    def stall():\n"
        "        preexec_fn()\n"
        "        pathlib.Path('new').write_text(str(os.getpid()))\n"
        "        os.rename('new', 'pid')\n"
        "        os.kill(os.getppid(), signal.SIGKILL)\n"
        "        os.closerange(3, 1000)\n"
        "        signal.pause()\n"
        "    return popen(*words, preexec_fn=stall, **options)\n" + FOR_THE_COMMAND
    )
    board.add("t")
    command = [sys.executable, "-c", die + WORKER.replace("lease_s=1", "lease_s=600"), "exec sleep 1000"]
    await_end_under(command)


@contextmanager
def marked(*command, **options):
    """Yield a process that has ``MARKER`` in its environment."""
    with subprocess.Popen(command, env={**os.environ, MARKER: "1"}, **options) as process:
        try:
            yield process
        finally:
            process.kill()


def test_the_watchdog_forgets_the_process_id_of_a_command_that_could_not_be_executed(monkeypatch):
    """Another process may get that id while the worker reports the failure."""
    with subprocess.Popen(["sleep", "60"]) as other:
        with monkeypatch.context() as patch, LeasedCommand(Mock(), Mock(), 600) as command:
            patch.setattr(os, "getpid", lambda: other.pid)
            with pytest.raises(FileNotFoundError):
                command.start(["/no/such/program"], {})
        other.kill()
    assert other.returncode == -signal.SIGKILL


def test_the_watchdog_waits_for_a_command_that_starts_late_and_reports_its_end():
    words = [sys.executable, "-I", "-S", watchdog.__file__, MARKER]
    with subprocess.Popen(words, stdin=subprocess.PIPE, stdout=subprocess.PIPE, bufsize=0) as dog:
        with suppress(subprocess.TimeoutExpired):
            dog.wait(0.3)
        with marked("sleep", "60") as command:
            # The worker froze before the fork, and the lease is over.
            dog.stdin.write(b"%d 0 0\n" % command.pid)
            assert (command.wait(), dog.stdout.read()) == (-signal.SIGKILL, b"stopped\n")


def test_a_process_is_found_while_it_executes_another_program(monkeypatch):
    monkeypatch.setattr(watchdog, "KILL_AFTER_S", 60)
    script = '[ "$1" -lt 20000 ] && exec sh -c "$0" "$0" $(($1 + 1)); exec sleep 60'
    with marked("sh", "-c", script, script, "0"):
        assert all(watchdog.processes(MARKER, 0, set(), os.getsid(0)) for _ in range(30))


def test_a_process_is_found_that_starts_during_the_search(monkeypatch):
    listings = [[str(os.getpid())]]
    with marked("sleep", "60") as process, monkeypatch.context() as patch:
        patch.setattr(watchdog, "KILL_AFTER_S", 60)
        patch.setattr(os, "listdir", lambda _: listings.pop() if listings else [str(process.pid)])
        assert watchdog.processes(MARKER, 0, set()) == {process.pid}


def test_a_process_is_ended_whose_main_thread_has_exited():
    script = (
        "import ctypes, threading, time\n"
        "threading.Thread(target=time.sleep, args=[60]).start()\n"
        "ctypes.CDLL(None).pthread_exit(None)"
    )
    with marked(sys.executable, "-I", "-S", "-c", script) as process:
        until(lambda: watchdog.status(process.pid)[0] == b"Z")
        watchdog.end(MARKER, 0, 0, set())
        assert process.wait() == -signal.SIGKILL


def test_a_process_is_killed_although_the_machine_was_suspended_after_sigterm(monkeypatch):
    clock = [0]
    with marked("sh", "-c", "trap '' TERM; echo; exec sleep 60", stdout=subprocess.PIPE) as process:
        process.stdout.readline()
        monkeypatch.setattr(watchdog, "now", lambda: clock[-1])
        monkeypatch.setattr(watchdog, "time", Mock(sleep=lambda _: clock.append(3600)))
        watchdog.end(MARKER, process.pid, 10, {process.pid})
        assert process.wait() == -signal.SIGKILL


def test_a_child_that_is_forked_just_before_a_late_sigkill_is_killed_too(monkeypatch):
    clock, searches, kill = [0], [{11}, {11}, {12}, set()], Mock()
    monkeypatch.setattr(watchdog, "now", lambda: clock[-1])
    monkeypatch.setattr(watchdog, "time", Mock(sleep=lambda _: clock.append(3600)))
    monkeypatch.setattr(watchdog, "os", Mock(kill=kill))
    monkeypatch.setattr(watchdog, "processes", lambda *_: searches.pop(0))
    watchdog.end(MARKER, 11, 10, {11})
    kill.assert_called_with(12, signal.SIGKILL)


def test_the_watchdog_gives_up_on_a_process_that_cannot_be_killed(monkeypatch):
    kill = Mock(side_effect=PermissionError)
    monkeypatch.setattr(watchdog, "now", iter(range(100)).__next__)
    monkeypatch.setattr(watchdog, "os", Mock(kill=kill))
    monkeypatch.setattr(watchdog, "processes", lambda *_: {11})
    watchdog.end(MARKER, 11, 10, {11})
    kill.assert_called_with(11, signal.SIGKILL)


def test_a_session_that_began_outside_the_pid_namespace_does_not_include_daemons():
    """Its id is 0."""
    with marked("sleep", "60", start_new_session=True):
        assert not watchdog.processes(MARKER, 0, set(), 0)


def test_a_worker_does_not_start_a_task_whose_grant_has_ended(board, monkeypatch):
    monkeypatch.setattr(client, "STALE_S", 600)  # else the client drops a grant that was slow to arrive
    board.add("t")
    stale = board.claim(holder="w", lease_s=0.001)
    board.done(board.claim(holder="other", wait_s=30))
    worker = Worker(lambda s: Fleet(patience_s=s), ["touch", "ran"], os.environ, print, name="w")
    worker.work(stale)
    assert not Path("ran").exists()


@pytest.mark.parametrize("name", [None, "lock"])
def test_a_client_does_not_return_a_late_grant_that_has_ended(monkeypatch, name):
    def answer(body):
        time.sleep(0.01)
        return LOST if body["type"] == "renew" else {"type": "claim_ok", "name": "t", "token": 1, "until": 2}

    monkeypatch.setattr(client, "STALE_S", 0, raising=False)
    with member(answer) as (port, _), Fleet(f"127.0.0.1:{port}") as fleet, suppress(Refused):
        assert fleet.claim(name, holder="w", lease_s=0.003) is None


def test_a_late_grant_that_cannot_be_confirmed_may_still_be_held(monkeypatch):
    def answer(body):
        time.sleep(0.01)
        if body["type"] == "renew":
            return {"type": "error", "code": 11, "text": "no leader is known"}
        return {"type": "claim_ok", "name": "t", "token": 1, "until": 2}

    monkeypatch.setattr(client, "STALE_S", 0)
    with (
        member(answer) as (port, _),
        Fleet(f"127.0.0.1:{port}", patience_s=0.2) as fleet,
        pytest.raises(Unknown),
    ):
        fleet.claim(holder="w", lease_s=0.003)


def test_a_dead_worker_gets_no_task(node, board, request):
    until(lambda: not metric(node, "requests_under_way"))
    worker = request.getfixturevalue("worker")
    until(lambda: all(time.sleep(0.03) or metric(node, "requests_under_way") for _ in range(3)))
    worker.kill()
    worker.wait()
    board.add("t", max_deaths=1)
    assert board.claim(holder="alive", wait_s=30).name == "t"


def test_a_client_waits_at_a_node_of_an_earlier_release_as_before():
    def answer(body):
        if body["type"] == "turn":
            return {"type": "error", "code": 10, "text": "unknown request type"}
        if body["wait_ms"]:
            return {"type": "claim_ok", "name": "t", "token": 1, "until": 2}
        return {"type": "error", "code": 20, "text": "no task is ready"}

    with member(answer) as (port, _), Fleet(f"127.0.0.1:{port}") as fleet:
        assert fleet.claim(holder="w", wait_s=30).name == "t"


def test_a_lost_lock_ends_all_processes_of_its_command(board, call, monkeypatch):
    monkeypatch.setattr("fleet.leased.RENEW_S", 0.1)
    monkeypatch.setattr(watchdog, "KILL_AFTER_S", 0.2)

    def take_away():
        until(Path("pid").exists)
        board.release(Claim("main", board.locks()[0]["token"], until=0))

    threading.Thread(target=take_away).start()
    refused(call("fleet", "lock", "main", "--lease", "600", "--", "sh", "-c", STUBBORN), "'main'")
    until(lambda: not is_running())


@pytest.mark.nightly_except("")
@pytest.mark.usefixtures("board")
@pytest.mark.parametrize("daemon", ["", "setsid"])
def test_only_a_daemon_outlives_a_command_that_exits(call, daemon, monkeypatch):
    """The daemon needs the CPU for longer than ``DETACH_S`` before it detaches, as on a busy machine."""
    monkeypatch.setattr("fleet.leased.DETACH_S", 0.05)
    monkeypatch.setattr("fleet.leased.KILL_AFTER_S", 60)
    script = f"(i=0; while [ $i -lt 150000 ]; do i=$((i+1)); done; exec {daemon} sleep 1000) & echo $! > pid"
    assert call("fleet", "lock", "main", "--lease", "600", "--", "sh", "-c", script).code == 0
    assert is_running() == bool(daemon)


@pytest.mark.usefixtures("board")
def test_a_command_runs_on_a_python_whose_posix_spawn_lacks_setsid(call, monkeypatch):
    """That of conda-forge does."""
    monkeypatch.setattr(os, "posix_spawn", Mock(side_effect=NotImplementedError))
    assert call("fleet", "lock", "main", "--lease", "600", "--", "touch", "ran").code == 0
    assert Path("ran").exists()


@pytest.mark.parametrize(("tool", "state"), [("task_complete", "done"), ("task_fail", "ready")])
def test_an_outcome_that_the_board_missed_is_sent_later_and_can_be_confirmed(board, monkeypatch, tool, state):
    monkeypatch.setattr(agent, "LeaseRenewer", partial(LeaseRenewer, lease_s=0.3))
    monkeypatch.setattr(agent, "PATIENCE_S", 60)
    server = Server(None)
    run = partial(server._run_tool, tool, {"name": "t", "result" if state == "done" else "reason": "r"})
    renew = server.agent.fleet.renew  # the renewer must act often, but the lease must not end
    monkeypatch.setattr(server.agent.fleet, "renew", lambda claim, **_: renew(claim, lease_s=600))
    board.add("t")
    server.agent.claim(0)

    def unavailable(*_, **__):
        raise Refused(11, "no leader")

    with monkeypatch.context() as outage:
        for method in ("done", "fail"):
            outage.setattr(server.agent.fleet, method, unavailable)
        assert run()[0]["retry"]
    until(lambda: board.task("t")["state"] == state)
    assert run()[0]["success"]
    assert "late" not in json.dumps(board.since(board.task("t")["added"]).changes)
    server.agent.close()


SIGNALLED_AT_FORK = """
import os, runpy, signal
os.register_at_fork(after_in_parent=lambda: signal.raise_signal(signal.SIGTERM))
runpy.run_module("harness.cli", run_name="__main__")
"""


@pytest.mark.nightly
@pytest.mark.parametrize("words", [["work"], ["lock", "branch"]], ids=["work", "lock"])
def test_a_signal_that_arrives_during_the_fork_of_a_command_stops_its_holder(board, words):
    board.add("t")
    command = [sys.executable, "-c", SIGNALLED_AT_FORK, "fleet", *words, "--", "sleep", "1000"]
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    done = subprocess.run(command, env=environment, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == (0 if words == ["work"] else 130)
    assert "Traceback" not in done.stderr
    assert board.task("t")["state"] == "ready"
    assert not board.locks()
