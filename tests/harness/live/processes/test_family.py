"""Finding a node's processes, without examining those of other clusters again and again."""

import os
import signal
import subprocess
from contextlib import ExitStack

from harness.live.processes import family
from harness.live.processes.family import NodeProcesses

MARK = "SPLITBRAIN_DATA"


def started(stack, script, data):
    """Start a shell in its own session. Return its pid, and that of the process which the script prints."""
    variables = {**os.environ, MARK: data}
    shell = subprocess.Popen(
        ["sh", "-c", f"{script}; read _"],
        env=variables,
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
        start_new_session=True,
    )
    stack.enter_context(shell)
    pid = int(shell.stdout.readline())
    stack.callback(os.kill, pid, signal.SIGKILL)
    return shell.pid, pid


def test_a_daemon_is_found_and_another_nodes_process_is_examined_once(tmp_path, monkeypatch):
    processes, examined, stat_of = NodeProcesses(f"{MARK}={tmp_path}", ""), [], family.stat_of
    monkeypatch.setattr(family, "stat_of", lambda pid: examined.append(pid) or stat_of(pid))
    with ExitStack() as stack:
        leader, daemon = started(stack, "(setsid sh -c 'echo $$; kill -STOP $$' &)", str(tmp_path))
        _, stranger = started(stack, "sh -c 'echo $$; kill -STOP $$' & true", f"{tmp_path}-other")
        for _ in range(3):
            assert {leader, daemon} <= set(processes.find(leader))
            assert stranger not in processes.find(leader)
    assert examined.count(stranger) == 1


def test_a_daemon_that_was_executing_a_new_program_is_examined_again(tmp_path, monkeypatch):
    processes = NodeProcesses(f"{MARK}={tmp_path}", "")
    with ExitStack() as stack:
        leader, daemon = started(stack, "(setsid sh -c 'echo $$; kill -STOP $$' &)", str(tmp_path))
        with monkeypatch.context() as executing:
            executing.setattr(family, "is_stray", lambda *_: False)
            executing.setattr(family, "read_proc", lambda *_: b"")
            processes.find(leader)
        assert daemon in processes.find(leader)
