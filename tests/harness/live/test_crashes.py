"""Real nodes crash in each way. The run fails, says why, and so does a later check of its records."""

import asyncio
from pathlib import Path

import pytest

from harness.live.processes import child_polling
from harness.live.processes.child_crashes import ChildCrashes
from tests.text import mentions

NODE = """#!/usr/bin/env python3
import json, os, resource, signal, sys, threading, time
resource.setrlimit(resource.RLIMIT_CORE, (0, 0))

def child(number, after_s):
    if not (pid := os.fork()):
        time.sleep(after_s)
        os.kill(os.getpid(), number)
    os.waitpid(pid, 0)

for line in sys.stdin:
    message = json.loads(line)
    body = message["body"]
    reply = {**body, "type": body["type"] + "_ok", "in_reply_to": body["msg_id"]}
    print(json.dumps({"src": message["dest"], "dest": message["src"], "body": reply}), flush=True)
    if body["type"] == "echo" and not os.path.exists(mark := os.environ["SPLITBRAIN_DATA"] + "/done"):
        open(mark, "w").close()
        DEFECT
"""
THREAD = "threading.Thread(target=lambda: 1 / 0, name='compactor').start()"


def hears_of_processes():
    async def trial():
        children = ChildCrashes()
        is_open = children.open()
        children.close()
        return is_open

    return asyncio.run(trial())


@pytest.fixture
def run(call):
    def run(defect, *flags):
        node = Path("node.py")
        node.write_text(NODE.replace("DEFECT", defect))
        node.chmod(0o755)
        settings = ("--workload=echo", "--nodes=1", "--time-limit=0.5", "--rate=50")
        return call("test", "--bin=./node.py", *settings, *flags)

    return run


def test_a_dead_thread_fails_the_run_and_its_check_without_the_log(run, call):
    done = run(THREAD)
    assert done.code == 1
    assert mentions(done.out, "thread", "n0", "compactor", "ZeroDivisionError", "panics_by_design")
    (done.directory / "nodes" / "n0" / "stderr.log").unlink()
    assert call("check", str(done.directory), "--checker=startup").code == 1


def test_the_promise_covers_it(run, call):
    done = run(THREAD, "--promise=panics_by_design=true")
    assert done.code == 0
    assert call("check", str(done.directory), "--checker=startup").code == 0


@pytest.mark.external
@pytest.mark.parametrize(("signal", "code"), [("SIGSEGV", 1), ("SIGKILL", 0)])
@pytest.mark.parametrize("lives_s", [pytest.param(0, marks=pytest.mark.needs("root")), 0.6])
def test_a_child_that_dies_silently_counts_unless_it_was_ended(run, signal, code, lives_s):
    if not (child_polling.is_supported() if lives_s else hears_of_processes()):
        pytest.skip("the kernel does not tell how processes end")
    done = run(f"child(signal.{signal}, {lives_s})", "--promise=panics_by_design=true", "--time-limit=1")
    assert done.code == code
    assert mentions(done.out, "child", "SIGSEGV") == bool(code)


@pytest.mark.nightly
@pytest.mark.parametrize(("act", "code"), [("os.abort()", 1), ("os._exit(1)", 0)])
def test_an_abort_during_a_graceful_stop_counts(run, act, code):
    handler = f"signal.signal(signal.SIGTERM, lambda *_: {act})"
    done = run(handler, "--nemesis=restart", "--time-limit=3", "--interval=1")
    assert done.code == code
    assert mentions(done.out, "being stopped", "SIGABRT") == bool(code)
