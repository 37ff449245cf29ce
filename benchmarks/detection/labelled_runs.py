"""Collects failed runs for ``grouping.py``, in one directory for each bug: ``SYSTEM/BUG/``."""

from __future__ import annotations

import json
import shlex
import subprocess
import sys
import time
from collections.abc import Iterator
from pathlib import Path
from runpy import run_path

from benchmarks.detection import published_bugs
from benchmarks.earlier import ROOT
from harness.errors import INVALID, OK
from harness.hunting.preparing.preparation import prepare
from harness.hunting.recipes.rare_behaviours import Corpus
from harness.hunting.simulating.execute_short_runs import batch
from harness.planning.spec import RunSpec
from harness.running.run import execute
from nodes.systems import SYSTEMS

PROTOCOLS = ("raft", "gossip", "bft", "fleet", "fleet-bft", "hybrid")
EXAMPLES = ("examples/caspaxos.py", "examples/viewstamped.py")
PUBLISHED = {
    "redis-sentinel": "--workload g-set --nemesis partition:isolated-leader --time-limit 12 --quiet 14",
    "etcd-3.4.16": "--workload g-set --nemesis power-loss --interval 1 --time-limit 8 --rate 200",
    "leveldb-plyvel-1.5.1": "--workload g-set --nemesis disk:full,kill --interval 1 --time-limit 8",
    "persist-queue-1.1.0": "--workload queue --nemesis power-loss --interval 1 --time-limit 4",
}
"""These bugs of ``benchmarks/published/bugs.yaml`` show in a plain test with these options."""
UNSAFE_SETTINGS = {
    "redis/everysec": "--system redis --nodes 1 --workload g-set --nemesis power-loss --interval 1 --time-limit 5 "
    "--option 'config={appendfsync: everysec}'",
    "beanstalkd/no-sync": "--system examples/beanstalkd.py --nodes 1 --workload g-set --nemesis power-loss "
    "--interval 1 --time-limit 4 --option 'config={flags: -s10485760 -F}'",
    "etcd/serializable": "--system etcd --nodes 3 --workload register --nemesis partition --interval 2 "
    "--time-limit 6 --option 'config={serializable: true}'",
    "etcd/failed-sync": "--system etcd --nodes 1 --rate 30 --time-limit 18 --option value_bytes=30000 "
    "--schedule examples/etcd_failed_sync.yaml",
}
"""the options of a test for bugs in ``examples/``"""


def planted_bugs() -> Iterator[tuple[str, str]]:
    yield from ((system, bug) for system in PROTOCOLS for bug in SYSTEMS[system].bugs)
    yield from ((file, bug) for file in EXAMPLES for bug in run_path(str(ROOT / file))["BUGS"])


def collect_planted(system: str, bug: str, directory: Path, runs: int, cpu_s: float) -> None:
    """Store the failed ones among the short runs of a hunt."""
    space = prepare(RunSpec(system=system, bug=bug, seed=1)).space
    corpus, failed, seed = Corpus(), [], 1
    until = time.process_time() + cpu_s
    while len(failed) < runs and time.process_time() < until:
        failed += [run.spec for run, _ in batch(space, range(seed, seed + 1), corpus).failed]
        seed += 1
    for number, spec in enumerate(failed):
        execute(spec, directory / str(number), report=False)


def collect_published(name: str, directory: Path, runs: int) -> None:
    bug, programs = published_bugs.read_bugs()[name], published_bugs.DIRECTORY
    environment = published_bugs.installed(bug, bug.buggy, programs)
    python, config = published_bugs.python_and_config(bug, bug.buggy, ROOT, programs)
    options = [f"--system={bug.system}", *bug.flags, *shlex.split(PUBLISHED[name])]
    options += [f"--option=config={json.dumps(config)}"] if config else []
    collect_real(options, directory, runs, python, environment)


def collect_real(
    options: list[str],
    directory: Path,
    runs: int,
    python: Path = Path(sys.executable),
    environment: dict[str, str] | None = None,
) -> None:
    """Store so many runs of a test. Those that pass are ignored later."""
    for seed in range(1, runs + 1):
        command = [
            str(python),
            "-m",
            "splitbrain",
            "test",
            *options,
            f"--seed={seed}",
            f"--store={directory}",
        ]
        done = subprocess.run(command, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)
        if done.returncode not in (OK, INVALID):
            print(f"{directory.name}, seed {seed}: {(done.stderr or done.stdout).strip()[-300:]}", flush=True)
