"""``make fleet-demo``: demonstrates the board, a replicated store of notes and tasks for agents.

Four agents write notes, first to a third-party MCP memory server for comparison, then to the board. Next, six workers
run 40 tasks on a three-node cluster while one worker is killed, another is paused until its lease expires, and the
leader is killed. The demo passes if the board loses no note, completes each task once, and rejects the paused
worker's result.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections import Counter
from collections.abc import Callable
from contextlib import chdir
from pathlib import Path

from fleet.cli.status import show
from fleet.client import Fleet
from fleet.folder import FLEET_VARIABLE
from fleet.local import Local
from fleet.overview import Overview, fetch_overview, poll_overviews
from harness.checking.verdicts import STYLES
from harness.cli import main as splitbrain
from harness.cli.common import DEFAULT_STORE, say
from harness.errors import INVALID, OK
from nodes.daemon import Daemon, end, start

MEMORY = "@modelcontextprotocol/server-memory@2026.8.31"
ADAPTERS = Path(__file__).parents[2] / "examples" / "notes"
"""the directory of the client files for MCP servers"""
FOLDER = Path(DEFAULT_STORE) / "fleet-demo"
"""where the demo installs the third-party server"""
RUN = "--env process --nodes 1 --concurrency 4 --rate 40 --time-limit 40 --op-timeout 14 --option init_timeout_s=60"
"""options of ``splitbrain test``; ``init_timeout_s`` is long because the servers of four agents may start slowly"""
TASKS = 40
WORKERS = 6
LEASE_S = 3
TIMEOUT_S = 120.0
CHANGES_MAX = 10_000


class Scenario:
    """Workers on a running fleet, and faults to inject meanwhile: methods that are retried until they return True."""

    def __init__(self, folder: Path) -> None:
        self.local = Local(folder)
        self.fleet = self.local.client()
        self.workers = {name: self._start_worker(name) for name in (f"w{i + 1}" for i in range(WORKERS))}
        self.frozen = ""
        """the task of the frozen worker"""
        self._pending_faults: list[Callable[[Overview], bool]] = [
            self._kill_worker,
            self._freeze,
            self._kill_leader,
            self._thaw,
        ]

    def _start_worker(self, name: str) -> Daemon:
        command = [
            *(sys.executable, "-P", "-m", "harness.cli", "fleet", "work"),
            *(
                "--name",
                name,
                "--lease",
                str(LEASE_S),
                "--until-done",
                "--",
                "sh",
                "-c",
                'touch "$0"; sleep 1; rm "$0"; echo $FLEET_TOKEN',
                str(self._busy_file(name)),
            ),
        ]
        own = {"PYTHONPATH": str(Path(__file__).parents[2]), FLEET_VARIABLE: str(self.local.root)}
        return start(command, self.local.root / f"{name}.log", {**os.environ, **own})

    def _busy_file(self, name: str) -> Path:
        """Return the file that exists while a worker's command runs."""
        return self.local.root / f"{name}.busy"

    def add_tasks(self) -> None:
        """Add tasks. Every third one can begin only after two earlier ones are done."""
        for i in range(TASKS):
            after = [f"t{i - 2}", f"t{i // 2}"] if i % 3 == 2 else []
            self.fleet.add(f"t{i}", f"task {i} of {TASKS}", after=after)

    def run(self) -> Overview:
        """Inject the faults in order, wait for the workers to exit, and return the fleet's final state."""
        for overview in poll_overviews(self.fleet, self.local.saved_members, TIMEOUT_S):
            if self._pending_faults and not overview.trouble and self._pending_faults[0](overview):
                del self._pending_faults[0]
            if not any(worker.up for worker in self.workers.values()):
                break
        return fetch_overview(self.fleet, self.local.saved_members)

    def _task_of(self, overview: Overview, name: str) -> str:
        return next((work.name for work in overview.work if work.holder == name), "")

    def _kill_worker(self, overview: Overview) -> bool:
        if task := self._task_of(overview, "w1"):
            os.kill(self.workers["w1"].pid, signal.SIGKILL)
            say(f"   killing w1 while it works on {task}")
        return bool(task)

    def _freeze(self, _: Overview) -> bool:
        os.kill(self.workers["w2"].pid, signal.SIGSTOP)
        # The board also lists a task whose claim has not reached the worker, or whose result is on its way.
        is_busy = self._busy_file("w2").exists()
        self.frozen = self._task_of(fetch_overview(self.fleet, {}), "w2") if is_busy else ""
        # The demo needs worker w2 paused in the middle of a task. If it was idle, resume it and retry later.
        if self.frozen:
            say(f"   pausing w2 while it works on {self.frozen}")
        else:
            os.kill(self.workers["w2"].pid, signal.SIGCONT)
        return bool(self.frozen)

    def _kill_leader(self, overview: Overview) -> bool:
        leader = next((member.name for member in overview.members if member.role == "leader"), "")
        if leader:
            os.kill(self.local.processes[leader].pid, signal.SIGKILL)
            say(f"   killing the leader, {leader}")
        return bool(leader)

    def _thaw(self, overview: Overview) -> bool:
        if overview.tasks["done"] < TASKS:
            return False
        os.kill(self.workers["w2"].pid, signal.SIGCONT)
        say(f"   all tasks are done; resuming w2, which now submits a late result for {self.frozen}")
        return True

    def close(self) -> None:
        end(self.workers.values())
        self.fleet.close()
        self.local.stop()


def finished(fleet: Fleet) -> Counter[str]:
    """Count how often each task was finished."""
    changes = fleet.since(0, limit=CHANGES_MAX).changes
    return Counter(c["name"] for c in changes if c["kind"] == "task" and c["state"] == "done")


def work() -> bool:
    """Run the scenario with workers and faults in a temporary directory, and return whether it passed."""
    folder = Path(tempfile.mkdtemp(prefix="fleet-demo-"))
    try:
        with chdir(folder):
            if splitbrain(["fleet", "up", "--members", "3"]):
                return False
        scenario = Scenario(folder)
        try:
            scenario.add_tasks()
            overview = scenario.run()
            once = sum(times == 1 for times in finished(scenario.fleet).values())
        finally:
            scenario.close()
    finally:
        shutil.rmtree(folder)
    show(overview)
    late = [f"{one.name} by {one.holder}" for one in overview.late]
    passed = once == TASKS and late == [f"{scenario.frozen} by w2"]
    say(
        f"{once} of {TASKS} tasks were completed exactly once; late results rejected: {', '.join(late) or 'none'}",
        STYLES["valid" if passed else "invalid"],
    )
    return passed


def check_server(name: str) -> int:
    """Test an MCP server for lost writes with the adapter ``name``. Return the exit code."""
    adapter = os.path.relpath(ADAPTERS / name)  # the run's directory is named after it
    return splitbrain(["test", "--system", adapter, "--workload", "g-set", *RUN.split()])


def install() -> bool:
    """Install the third-party MCP memory server and add it to PATH. Return whether that succeeded."""
    command = ["npm", "install", "--silent", "--no-audit", "--no-fund", "--prefix", str(FOLDER), MEMORY]
    if shutil.which("npm") is None or subprocess.run(command, check=False).returncode:
        return False
    os.environ["PATH"] = f"{FOLDER.absolute() / 'node_modules' / '.bin'}:{os.environ['PATH']}"
    return True


def main() -> int:
    """Run the three parts of the demo and return the exit code."""
    os.environ["PATH"] = f"{Path(sys.executable).parent}:{os.environ['PATH']}"
    FOLDER.mkdir(parents=True, exist_ok=True)
    say(f"1. Four agents write notes to {MEMORY}: are any of them lost?", "bold")
    if install():
        check_server("memory.py")
    else:
        say("   skipped: npm could not install the server")
    say("\n2. The same test with splitbrain-mcp", "bold")
    kept = check_server("board.py") == OK
    say(
        "\n3. Six workers, 40 tasks, three nodes: one worker is killed, one is paused, and the leader is killed",
        "bold",
    )
    return OK if work() and kept else INVALID


if __name__ == "__main__":
    sys.exit(main())
