"""Takes the log of a node that has ended through the steps with which a run finds its cause."""

from types import SimpleNamespace

from checkers.liveness.startup import Startup
from harness.live.members.crash_stacks import stack_of_exit
from harness.live.members.inner_crashes import InnerCrashes
from harness.live.members.last_words import last_error
from tests.checkers.traces import judge


def cause_in(run, log, status):
    folder = run / "nodes" / "n0"
    folder.mkdir(parents=True, exist_ok=True)
    path = folder / "stderr.log"
    path.write_text(log)
    events = [("n0", "started", {}, 0)]
    runner = SimpleNamespace(name="n0", folder=folder, writes_log=True, log_sizes=[])
    InnerCrashes([runner], lambda node, kind, data, _: events.append((node, kind, data, 5000))).read_log("n0")
    words = last_error(path)
    exited = {"why": f"exited with status {status}: {words}", "exit_status": status}
    events.append(("n0", "panic", {**exited, "stack": stack_of_exit(path, words)}, 5000))
    [anomaly] = judge(Startup(), *events).anomalies
    return anomaly.facts.cause
