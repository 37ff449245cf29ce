"""The demonstration: ``make demo``.

It runs five scenarios: simulated Raft, Raft as real processes, Raft with a planted bug, gossip, and consensus with a
Byzantine node. It passes if the correct systems are valid, the bug and the Byzantine node are detected,
and every simulated run replays byte for byte. ``--bug none`` removes the planted bug, which must make the demo fail.
"""

from __future__ import annotations

import argparse
import os
import shutil
import sys
from collections.abc import Sequence
from pathlib import Path

from msgspec.structs import replace

from harness.cli.common import STYLES, say, say_error
from harness.cli.replay import describe
from harness.diagnosis.console import run_headline
from harness.errors import FAILED, INTERRUPTED, INVALID, OK, USAGE, HarnessError, UsageError, nearest
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.report import run_report
from harness.running.replay import replay
from harness.running.run import Outcome, execute
from harness.shrinking.search import shrink
from harness.storage.store import Store
from nodes.bugs import BUGS

BUG = "no-sessions"
SEEDS_MAX = 60
"""The maximum number of seeds tried to expose the planted bug, which only shows with the right timing."""
STRIDE = 1_000_003
"""The step between the seeds of successive attempts. It is large so that demos with nearby seeds share no runs."""
SEED_BOUND = 1 << 63
TRIES_MAX = 300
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
        "--process-s", type=float, default=15.0, help="duration of the run on real processes, in seconds"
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
        return Demo(Store(given.store), seed).play(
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


class Demo:
    """The five scenarios of the demonstration. ``failures`` collects a message for each unexpected result."""

    def __init__(self, store: Store, seed: int) -> None:
        self.store = store
        self.seed = seed
        self.failures: list[str] = []
        self.commands: list[str] = []
        self.pages: list[str] = []
        self.caught: Path | None = None

    def play(self, bug: str | None, process_s: float) -> int:
        say(f"seed {self.seed}; again: make demo SEED={self.seed}")
        sound = RunSpec(name="demo-sound", nemesis=FAULTS, seed=self.seed)
        say(
            "\n1. A correct build: five simulated Raft nodes under partitions, kills and pauses for 10 s",
            "bold",
        )
        self._expect_valid(sound)
        say(f"\n2. The same build, running as five real processes for {process_s:g} s", "bold")
        live = replace(sound, name="demo-processes", env="process", time_limit=process_s, interval=3.0)
        self._expect_valid(live)
        what = f"{bug}: {BUGS[bug].defect}" if bug else "no bug enabled: using the correct build"
        say(f"\n3. A buggy build in simulation ({what})", "bold")
        self._expect_invalid(bug)
        say(
            "\n4. Gossip: ten leaderless nodes accept writes on both sides of a partition, and converge "
            "after it heals",
            "bold",
        )
        self._expect_valid(
            RunSpec(
                name="demo-gossip",
                system="gossip",
                workload="g-set",
                nemesis=["partition"],
                nodes=10,
                time_limit=5.0,
                seed=self.seed,
            )
        )
        say("\n5. Byzantine consensus: one of four nodes sends conflicting votes", "bold")
        self._expect_liar(
            RunSpec(
                name="demo-liar",
                system="bft",
                nemesis=["byzantine:equivocate", "partition"],
                nodes=4,
                time_limit=5.0,
                seed=self.seed,
            )
        )
        say("")
        if self.caught is not None:
            say(f"diagnosis of the buggy build: {self.caught}", "bold")
        for page in self.pages:
            say(f"report: {page}")
        for command in self.commands:
            say(f"replay: {command}")
        for failure in self.failures:
            say(f"UNEXPECTED: {failure}", STYLES["invalid"])
        if not self.failures:
            say(
                "The correct builds passed, the bug was caught, the Byzantine node was identified, and the "
                "replays were identical.",
                STYLES["valid"],
            )
        return INVALID if self.failures else OK

    def _run(self, spec: RunSpec) -> tuple[Outcome, Path]:
        planned = make_plan(spec)
        folder = self.store.new(spec.name, spec.seed)
        say(f"   seed {spec.seed}; again: {command()} replay {folder}")
        outcome = execute(planned, folder)
        figures = outcome.summary
        counts = f"{figures.get('ok', 0):,} of {figures.get('operations', 0):,} operations succeeded"
        bite = ", ".join(
            f"{n.get('bit', 0)} {family}" for family, n in sorted(figures.get("bite", {}).items())
        )
        say(
            f"   {outcome.verdict}: {counts}; faults that took effect: {bite or 'none'}",
            STYLES[outcome.verdict],
        )
        return outcome, folder

    def _list_and_replay(self, folder: Path, spec: RunSpec) -> None:
        self.pages.append(str(folder / "report.html"))
        self.commands.append(f"{command()} replay {folder}")
        if not spec.simulated:
            return
        result = replay(folder, self.store)
        if result.identical:
            say(f"   replayed: identical (SHA-256 {result.sums.get('history.jsonl', '')})")
            return
        for line in describe(result.difference) if result.difference else ():
            say(f"   {line}")
        self.failures.append(f"the replay of {folder} differs from the original")

    def _expect_valid(self, spec: RunSpec) -> Outcome:
        outcome, folder = self._run(spec)
        if outcome.verdict != "valid":
            for result in outcome.results:
                if result.verdict != "valid":
                    say(f"   {result.verdict} {result.checker}: {result.why}")
            self.failures.append(
                f"{spec.system} in {spec.env}: expected the verdict `valid`, got {outcome.verdict}"
            )
        self._list_and_replay(folder, spec)
        return outcome

    def _expect_liar(self, spec: RunSpec) -> None:
        """Run ``spec``, and check that the run is valid and that its Byzantine member is identified."""
        outcome = self._expect_valid(spec)
        judged = next(result for result in outcome.results if result.checker == "accountability")
        say(f"   {judged.why}")
        if not judged.coverage.get("guilty"):
            self.failures.append("no node was proved to be Byzantine")

    def _expect_invalid(self, bug: str | None) -> None:
        for attempt in range(SEEDS_MAX):
            seed = (self.seed + attempt * STRIDE) % SEED_BOUND
            spec = RunSpec(name="demo-broken", bug=bug, nemesis=FAULTS, seed=seed)
            outcome, folder = self._run(spec)
            if outcome.verdict == "invalid":
                self._list_and_replay(folder, spec)
                self._explain(folder)
                return
        self.failures.append(f"the bug was not caught with {SEEDS_MAX} seeds")

    def _explain(self, folder: Path) -> None:
        """Shrink the failed run in ``folder``, rewrite its report, and print the summary."""
        say("   looking for the smallest run that fails in the same way")
        shrink(folder, os.cpu_count() or 1, lambda *_: None, tries=TRIES_MAX)
        self.caught = run_report(folder)
        for line in run_headline(folder):
            say(f"   {line}")


if __name__ == "__main__":
    sys.exit(main())
