"""Do the runs of one bug get one failure, and those of two bugs different ones?

    python -m benchmarks.detection.grouping collect DIR [--runs 10] [--cpu-seconds 2.5] [--real-runs 3] [PATTERN...]
    python -m benchmarks.detection.grouping measure DIR [--earlier PYTHON] [--needs-seconds 20] [PATTERN...]

``collect`` stores failed runs in DIR/SYSTEM/BUG: short runs of a hunt for each planted bug of the protocols and the
examples, and tests of the unsafe settings and published bugs in ``labelled_runs.py``. Those need root, FUSE,
`micromamba` and the servers of Redis, etcd and beanstalkd. A PATTERN selects bugs by SYSTEM/BUG.

``measure`` reads all runs in that layout, so others can be added. It groups the runs of each bug, and the pooled runs
of each pair of bugs in one system, in several random orders. ``--earlier`` is the Python of release 0.9.0.

If two simulated bugs share a failure, it finds what each needs, as `known accept` does, and keeps that in DIR. One
bug is then accepted, and the runs of the other are assigned. The exit code is 1 if the order matters, if the median
bug has more than two failures, or if bugs with different crashes or invariants share one.
"""

from __future__ import annotations

import argparse
import json
import shlex
import subprocess
import sys
import tempfile
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from fnmatch import fnmatch
from functools import partial
from itertools import batched, combinations
from pathlib import Path
from statistics import median
from typing import NamedTuple

import msgspec
import numpy as np

from benchmarks.detection import labelled_runs
from harness.campaigns.failures.distinct_failures import distinct
from harness.diagnosis.identity import Identity
from harness.executing.entries.journal_entry import Entry
from harness.executing.executor import Executor
from harness.failures.known import Known
from harness.failures.needs import NeedsSearch
from harness.failures.record import Record
from harness.failures.repeating import Trials
from harness.failures.sightings import Sightings
from harness.planning.spec import RunSpec
from harness.running.replay import load_spec
from harness.running.verdict.failures import failures_of
from harness.storage import run_reader
from harness.storage.trace_file import TraceFile

ORDERS = 5
FAILURES_MAX = 2
"""The median bug may have this many failures."""
POOLED = "system"
"""All runs count as runs of the system with this name."""


class Run(NamedTuple):
    directory: Path
    spec: RunSpec
    failures: list[Identity]


class Bug(NamedTuple):
    directory: Path
    runs: list[Run]

    def __str__(self) -> str:
        return f"{self.directory.parent.name}/{self.directory.name}"

    @property
    def keys(self) -> Counter[str]:
        return Counter(failure.key for run in self.runs for failure in run.failures)

    @property
    def names(self) -> set[str]:
        """The crashes and invariants of its runs."""
        failures = [failure for run in self.runs for failure in run.failures]
        return {name for one in failures for name in ([one.key] if one.crash else one.invariants)}


Groups = list[list[str]]
"""the directories of each failure's runs"""
Grouping = Callable[[list[list[Run]]], list[Groups]]


def read_bug(directory: Path) -> Bug:
    """Identify the failures of a bug's runs anew, from their results."""
    runs = []
    for file in sorted(directory.rglob("results.json")):
        run = run_reader.read(file.parent)
        if failures := failures_of(run.results, run.history, TraceFile(file.with_name("trace.jsonl"))):
            runs.append(Run(file.parent, load_spec(file.parent)[0], failures))
    return Bug(directory, runs)


def _entry(run: Run, known: Known) -> Entry:
    return Entry(
        number=0,
        cell=0,
        group="",
        expect="valid",
        folder=str(run.directory),
        seed=run.spec.seed,
        system=POOLED,
        bug=None,
        workload=run.spec.workload,
        nemesis=[],
        env=run.spec.env,
        verdict="invalid",
        identities=known.identified(POOLED, run.failures),
    )


def present_groups(pools: list[list[Run]]) -> list[Groups]:
    failures = (distinct(_entry(run, Known()) for run in pool) for pool in pools)
    return [[[entry.folder for entry in failure.runs] for failure in of_pool] for of_pool in failures]


def earlier_groups(python: Path, pools: list[list[Run]]) -> list[Groups]:
    directories = json.dumps([[str(run.directory) for run in pool] for pool in pools])
    command = [str(python), "-P", str(Path(__file__).with_name("earlier_groups.py"))]
    return json.loads(subprocess.check_output(command, input=directories, text=True, cwd=python.parent))


def pairs_of(bugs: Sequence[Bug]) -> list[tuple[Bug, Bug]]:
    return [(a, b) for a, b in combinations(bugs, 2) if a.directory.parent == b.directory.parent]


def report(name: str, grouping: Grouping, bugs: Sequence[Bug]) -> bool:
    """Print how a release groups the runs while no needs are known. Return whether that meets the targets."""
    pairs, random = pairs_of(bugs), np.random.default_rng(1)
    pools = [*(bug.runs for bug in bugs), *(a.runs + b.runs for a, b in pairs)]
    shuffled = [[pool[n] for n in random.permutation(len(pool))] for pool in pools for _ in range(ORDERS)]
    orders = list(batched(grouping(shuffled), ORDERS, strict=True))
    unstable = sum(any(_sorted(groups) != _sorted(of_pool[0]) for groups in of_pool) for of_pool in orders)
    counts = [len(of_pool[0]) for of_pool in orders[: len(bugs)]]
    sharing = [
        pair for pair, of_pool in zip(pairs, orders[len(bugs) :], strict=True) if _mix(pair, of_pool[0])
    ]
    unrelated = [(a, b) for a, b in sharing if a.names and b.names and a.names.isdisjoint(b.names)]
    by_count = ", ".join(f"{bugs} with {failures}" for failures, bugs in sorted(Counter(counts).items()))
    print(f"{name}:\n  failures of a bug: median {median(counts):g} ({by_count})")
    print(
        f"  {len(sharing)} of {len(pairs)} pairs share one; {len(unrelated)} have different crashes or invariants"
    )
    print(f"  the order changes the groups of {unstable} of {len(pools)} bugs and pairs", flush=True)
    return not unstable and not unrelated and median(counts) <= FAILURES_MAX


def _sorted(groups: Groups) -> Groups:
    return sorted(map(sorted, groups))


def _mix(pair: tuple[Bug, Bug], groups: Groups) -> bool:
    first = {str(run.directory) for run in pair[0].runs}
    return any(len({directory in first for directory in group}) > 1 for group in groups)


def accepted(bug: Bug, key: str, seconds: float) -> Record:
    """Return a failure as it is after a hunt that had the bug's runs, and after `known accept`."""
    known = Known()
    sightings, directories = Sightings(known), {}
    for run in bug.runs:
        failures = known.identified(POOLED, [failure for failure in run.failures if failure.key == key])
        sightings.add(POOLED, run.spec, failures)
        directories = {failure.id: run.directory for failure in failures} | directories
    file = bug.directory / f"accepted-{next(iter(directories))}.json"
    if not file.exists():
        sightings.remember(directories, bug.directory, None)
        [record] = known.records.values()
        assert record.reproducer is not None
        with tempfile.TemporaryDirectory() as directory, Executor(1) as executor:
            trials = Trials(known, record, executor, Path(directory), time.monotonic() + seconds)
            NeedsSearch(trials, record.reproducer.spec).run()
        record.state = "accepted"
        file.write_bytes(msgspec.json.encode(record))
    return msgspec.json.decode(file.read_bytes(), type=Record)


def shared_failures(bugs: Sequence[Bug]) -> Iterator[tuple[Bug, Bug, str]]:
    for a, b in pairs_of([bug for bug in bugs if bug.runs[0].spec.simulated]):
        yield from ((a, b, key) for key in a.keys if key in b.keys)


def report_needs(bugs: Sequence[Bug], seconds: float) -> None:
    """Print how often an accepted failure takes, and wholly covers, the runs of another bug with the same key."""
    totals = {"the same": Counter[str](), "different": Counter[str]()}
    for a, b, key in shared_failures(bugs):
        records = accepted(a, key, seconds), accepted(b, key, seconds)
        is_same = sorted(records[0].needs or []) == sorted(records[1].needs or [])
        for bug, record, other in ((a, records[0], b), (b, records[1], a)):
            runs = [Known([record]).identified(POOLED, run.failures) for run in other.runs]
            taken = sum(any(failure.is_accepted for failure in run) for run in runs)
            covered = sum(all(failure.is_accepted for failure in run) for run in runs)
            totals["the same" if is_same else "different"].update(
                cases=1, shared=taken > 0, hidden=covered == len(runs), covered=covered, runs=len(runs)
            )
            print(
                f"  {bug} ({key}; needs {record.needs_in_words}) covers {covered} of {len(runs)} runs of {other}"
            )
    for needs, total in totals.items():
        print(
            f"One of two bugs with one key and {needs} needs is accepted, in {total['cases']} cases. "
            f"The other shares its failure in {total['shared']}, and is hidden in {total['hidden']}. "
            f"{total['covered']} of its {total['runs']} runs are covered."
        )


def measure(given: argparse.Namespace) -> int:
    directories = sorted(path for path in given.directory.resolve().glob("*/*") if path.is_dir())
    found = [read_bug(path) for path in directories if _is_chosen(f"{path.parent.name}/{path.name}", given)]
    bugs = [bug for bug in found if bug.runs]
    if not bugs:
        raise SystemExit(f"{given.directory} has no failed runs of such bugs")
    for bug in bugs:
        print(f"{bug!s:<42}", "; ".join(f"{runs} {key[:70]}" for key, runs in bug.keys.most_common()))
    print(f"{len(bugs)} bugs, {sum(len(bug.runs) for bug in bugs)} runs")
    print("without a failed run:", ", ".join(str(bug) for bug in found if not bug.runs) or "none")
    has_passed = report("this release", present_groups, bugs)
    if given.earlier:
        report("the earlier release", partial(earlier_groups, given.earlier.absolute()), bugs)
    if given.needs_seconds:
        report_needs(bugs, given.needs_seconds)
    return int(not has_passed)


def _is_chosen(name: str, given: argparse.Namespace) -> bool:
    return any(fnmatch(name, pattern) for pattern in given.patterns)


def collect(given: argparse.Namespace) -> int:
    cases: dict[str, Callable[[Path], None]] = {}
    for system, bug in labelled_runs.planted_bugs():
        cases[f"{Path(system).stem}/{bug}"] = partial(
            labelled_runs.collect_planted, system, bug, runs=given.runs, cpu_s=given.cpu_seconds
        )
    for name, options in labelled_runs.UNSAFE_SETTINGS.items():
        cases[name] = partial(labelled_runs.collect_real, shlex.split(options), runs=given.real_runs)
    for name in labelled_runs.PUBLISHED:
        cases[f"{name.partition('-')[0]}/{name}"] = partial(
            labelled_runs.collect_published, name, runs=given.real_runs
        )
    for name, collect_into in cases.items():
        directory = given.directory.resolve() / name
        if _is_chosen(name, given) and not directory.exists():
            print(name, flush=True)
            directory.mkdir(parents=True)
            collect_into(directory)
    return 0


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("step", choices=["collect", "measure"])
    parser.add_argument("directory", type=Path, metavar="DIR")
    parser.add_argument("patterns", nargs="*", default=["*"], metavar="PATTERN")
    parser.add_argument("--runs", type=int, default=10, help="the most failed runs of a planted bug")
    parser.add_argument("--cpu-seconds", type=float, default=2.5, help="to find them")
    parser.add_argument("--real-runs", type=int, default=3, help="of each bug on a real cluster")
    parser.add_argument("--earlier", type=Path, metavar="PYTHON")
    parser.add_argument("--needs-seconds", type=float, default=20, help="for each search; 0 omits them")
    given = parser.parse_intermixed_args()
    return collect(given) if given.step == "collect" else measure(given)


if __name__ == "__main__":
    sys.exit(main())
