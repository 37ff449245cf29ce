"""The demonstration: ``make demo``.

It simulates the campaign ``protocols`` and prints its table. The same campaign searches a Raft with a planted bug for
a stale read, which is then minimized and replayed. ``--bug none`` removes the bug, which must make the demo fail.
"""

from __future__ import annotations

import argparse
import os
import shutil
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from harness.campaigns.defining.campaign import Campaign, Group, Overrides, load, plan, ready
from harness.campaigns.output.display import CampaignProgress, run_line, show_table, surprising
from harness.campaigns.output.fault_table import fault_table
from harness.campaigns.output.html_report import campaign_report
from harness.campaigns.runner import CampaignRunner
from harness.checking.verdicts import STYLES
from harness.cli.common import console, open_store, say, say_error
from harness.cli.replay import describe
from harness.cli.run import check_plan
from harness.cli.shrink import progress_reporter
from harness.diagnosis.console import run_headline
from harness.errors import FAILED, INTERRUPTED, INVALID, OK, USAGE, HarnessError, UsageError, nearest
from harness.executing.entries.journal_entry import Entry
from harness.inspecting.inspection import STEPS_VARIABLE
from harness.report import run_report
from harness.running.replay import replay
from harness.shrinking.search import shrink
from harness.storage.store import Store
from nodes.raft.bugs import BUGS

BUG = "short-read-quorum"
PLANTED = "planted-bug"
"""the name of the group of runs that searches for the bug"""
SEEDS_MAX = 60
"""The maximum number of seeds tried to expose the planted bug, which only shows with the right timing."""
SEED_BOUND = 1 << 63
TRIES_MAX = 100
"""how many runs may be tried to shrink the failing run of the broken build"""

FAULTS = ["partition", "kill", "pause"]


def command() -> str:
    """Return the command to print for ``splitbrain``: its name if it is on PATH, otherwise the executable's path."""
    if shutil.which("splitbrain"):
        return "splitbrain"
    path = Path(sys.executable).with_name("splitbrain")
    here = Path.cwd()
    return str(path.relative_to(here) if path.is_relative_to(here) else path)


def _parse_seed(text: str) -> int:
    seed = int(text)
    if not 0 <= seed < SEED_BOUND:
        raise ValueError
    return seed


def main(argv: Sequence[str] | None = None) -> int:
    """Run the demonstration and return the exit code."""
    parser = argparse.ArgumentParser(
        prog="python -m harness.demos.cluster", description="Run the Splitbrain demo."
    )
    parser.add_argument("--seed", default="7", help="seed for the faults and operations")
    parser.add_argument("--bug", default=BUG, help="bug to enable in the buggy build, or `none`")
    parser.add_argument("--store", type=Path, default=Path("store"))
    parser.add_argument(
        "--process-s", type=float, default=0.0, help="also run Raft as real processes for this many seconds"
    )
    given = parser.parse_args(argv)
    try:
        seed = _parse_seed(given.seed)
    except ValueError:
        say_error(f"SEED: expected a number from 0 to {SEED_BOUND - 1}, got {given.seed!r}")
        return USAGE
    if given.bug != "none" and given.bug not in BUGS:
        say_error(f"BUG: unknown bug {given.bug!r}{nearest(given.bug, [*BUGS, 'none'])}")
        return USAGE
    try:
        return Demo(open_store(given.store), seed).play(
            None if given.bug == "none" else given.bug, given.process_s
        )
    except UsageError as e:
        say_error(str(e))
        return USAGE
    except HarnessError as e:
        say_error(f"{e}: this is a bug in splitbrain")
        return FAILED
    except KeyboardInterrupt:
        say_error("interrupted; the results so far are kept in the store")
        return INTERRUPTED


@contextmanager
def _without_diagrams() -> Iterator[None]:
    """Skip the replays for sequence diagrams, which take longer than the runs, unless the user asks for steps."""
    if STEPS_VARIABLE in os.environ:
        yield
        return
    os.environ[STEPS_VARIABLE] = "0"
    try:
        yield
    finally:
        del os.environ[STEPS_VARIABLE]


class _Progress(CampaignProgress):
    """Prints a short line for each run. It shows no total, because the search for the bug ends at its first find."""

    def waiting(self) -> None:
        self._show(f"running: {', '.join(self._under_way)}")

    def finished(self, entry: Entry, remaining: int) -> None:
        del remaining
        self.note("", entry.folder)
        if surprising(entry):
            say(f"  {run_line(entry)}")
            return
        expected = ", as expected" if entry.caught else ""
        say(f"  {entry.group} ({', '.join(entry.fault_effects)}): {entry.verdict}{expected}")


class Demo:
    """The demonstration. ``failures`` collects a message for each unexpected result."""

    def __init__(self, store: Store, seed: int) -> None:
        self.store = store
        self.seed = seed
        self.failures: list[str] = []

    def play(self, bug: str | None, process_s: float = 0.0) -> int:
        """Run the demonstration and return the exit code. ``process_s`` adds a run of Raft as real processes."""
        say(f"seed {self.seed}; again: make demo SEED={self.seed}")
        say("\nSimulating Raft, gossip and BFT clusters under faults", "bold")
        campaign = self._campaign(bug, process_s)
        planned = plan(campaign, Overrides(), "demo")
        check_plan(planned, "demo")
        runner = CampaignRunner(campaign, planned, "demo", self.store, _Progress())
        runner.open(resume=False)
        with _without_diagrams():  # the minimized run gets one
            judgement = runner.run(os.cpu_count() or 1)
        self.failures += [line for line in judgement.lines if line.startswith("NOT")]
        say("")
        if table := fault_table(runner.state.runs):
            show_table(console(), table, runner.folder, brief=True)
        caught = next((run for run in runner.state.runs if run.group == PLANTED and run.caught), None)
        if bug and caught:
            say(f"\nA bug planted in Raft: {BUGS[bug].defect}", "bold")
            self._explain(runner.folder / caught.folder)
        say("")
        say(f"Open the report: {campaign_report(runner.folder)}", "bold")
        say(f"Run the same clusters in Docker: {command()} run protocols", "bold")
        for failure in self.failures:
            say(f"UNEXPECTED: {failure}", STYLES["invalid"])
        return INVALID if self.failures else OK

    def _campaign(self, bug: str | None, process_s: float) -> Campaign:
        """Return the campaign ``protocols`` in simulation, with the demonstration's own groups of runs."""
        campaign = load(ready()["protocols"])
        campaign.name, campaign.seeds = "demo", [self.seed]
        campaign.defaults["env"] = "sim"
        campaign.runs = [*(campaign.runs or ()), self._search(bug)]
        if process_s:
            live = {"env": "process", "nemesis": FAULTS, "time_limit": process_s, "interval": process_s / 3}
            campaign.runs.append(Group(name="raft-processes", defaults=live, table={}))
        return campaign

    def _search(self, bug: str | None) -> Group:
        """Return the runs that search for ``bug``. The default one counts only if a client observes it."""
        settings: dict[str, Any] = {"bug": bug, "rate": 100, "op_timeout": 1}
        if bug in (BUG, None):
            settings |= {"nemesis": ["partition:isolated-leader"], "time_limit": 5, "interval": 2}
            signs = ["linearizability:nonlinearizable"]
        else:
            settings |= {"nemesis": FAULTS, "nodes": 5, "rate": 200, "time_limit": 10, "interval": 1}
            signs = []
        seeds = [(self.seed + attempt) % SEED_BOUND for attempt in range(SEEDS_MAX)]
        return Group(name=PLANTED, defaults=settings, seeds=seeds, expect="invalid", signs=signs, table={})

    def _explain(self, folder: Path) -> None:
        """Minimize the failed run in ``folder``, print its diagnosis, and check that it replays exactly."""
        say("  found; looking for the smallest run that fails in the same way")
        with progress_reporter() as on_progress:
            smallest, _ = shrink(folder, os.cpu_count() or 1, on_progress, tries=TRIES_MAX)
        run_report(folder)
        for line in run_headline(folder):
            say(f"  {line}")
        if smallest is None:
            self.failures.append(f"found no smaller run than {folder}")
        result = replay(smallest or folder, self.store)
        if result.identical:
            say("  A replay repeated it byte for byte.")
            return
        for line in describe(result.difference) if result.difference else ():
            say(f"  {line}")
        self.failures.append(f"the replay of {smallest or folder} differs from the original")


if __name__ == "__main__":
    sys.exit(main())
