"""The hunt's short runs per CPU-second, as a ratio to an earlier commit.

    python benchmarks/short_runs.py [--commit 5b4ad9f3 | --checkout DIR] [--runs 300] [SYSTEM ...]

The systems are the protocols in ``benchmarks/protocols/`` and ``examples/`` by default. Each version has a process of
its own, and the two take turns at batches of runs. There are two comparisons:

- *own hunt*: each version generates, executes and checks the runs that its hunt would choose.
- *same runs*: both plan, execute and check the runs that the earlier hunt chose. Histories and verdicts are compared.

Each line shows the earlier figure, then the present one. Events are the simulator's steps. ``--commit`` compiles that
commit first; ``--checkout`` names a directory in which it is compiled.
"""

from __future__ import annotations

import argparse
import os
import pickle
import subprocess
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from contextlib import contextmanager, nullcontext
from hashlib import sha256
from pathlib import Path
from runpy import run_path
from statistics import geometric_mean
from typing import Any, NamedTuple

import msgspec

import splitbrain
from benchmarks.earlier import ROOT, checkout
from harness.hunting import execute_short_runs
from harness.hunting.preparation import prepare
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording
from harness.sim import node
from harness.sim.environment import seldom_collecting

BATCH = 10
WARM_UP = range(10**6, 10**6 + 2 * BATCH)
OWN, SAME = "own hunt", "same runs"


class Version:
    """The side of the benchmark that runs in each version's process. It notes every run that gets checked."""

    def __init__(self) -> None:
        if not hasattr(splitbrain, "regressions"):
            present = run_path(str(Path(__file__).parents[1] / "nodes/description.py"))
            vars(splitbrain).update({name: present[name] for name in ("regressions", "builder", "Draws")})
        self._totals: Counter[str] = Counter()
        self._runs: list[tuple[bytes, bytes]] = []
        check = Recording.results

        def noted(recording: Recording) -> Any:
            results = check(recording)
            began = time.process_time()
            self._note(recording, results)
            self._totals["cpu_s"] -= time.process_time() - began
            return results

        Recording.results = noted

    def _note(self, recording: Recording, results: Any) -> None:
        history = list(recording.history)
        verdicts = [(r.checker, r.verdict, [a.type for a in r.anomalies]) for r in results]
        spec, world = recording._planned.spec, recording._world  # noqa: SLF001
        self._runs.append(
            (msgspec.json.encode(spec), sha256(msgspec.json.encode((history, verdicts))).digest())
        )
        self._totals.update(
            runs=1, operations=sum(op.type == "invoke" for op in history), events=world["steps"]
        )

    def is_compiled(self) -> bool:
        return not node.__file__.endswith(".py")

    def begin(self, system: str) -> None:
        self._space, self._corpus = prepare(RunSpec(system=system)).space, None
        self.hunt(WARM_UP)
        self._corpus = None

    def hunt(self, seeds: range) -> None:
        stated = () if hasattr(self._space, "stated") else (frozenset(),)  # an argument before 0.7.0
        made = execute_short_runs.batch(self._space, *stated, seeds, self._corpus)
        self._corpus = made.corpus if hasattr(made, "corpus") else made.frontier  # its name until 0.7.0

    def repeat(self, specs: list[bytes]) -> None:
        with seldom_collecting():
            for spec in specs:
                self._execute(msgspec.json.decode(spec, type=RunSpec))

    def _execute(self, spec: RunSpec) -> None:
        recording = Recording(make_plan(spec), None)
        recording.make(None)
        recording.results()

    def serve(self) -> None:
        """Answer calls from the standard input until it ends."""
        while sys.stdin.buffer.peek(1):
            method, arguments = pickle.load(sys.stdin.buffer)
            self._totals, self._runs, began = Counter(), [], time.process_time()
            value = getattr(self, method)(*arguments)
            self._totals["cpu_s"] += time.process_time() - began
            pickle.dump((value, self._totals, self._runs), sys.stdout.buffer)
            sys.stdout.flush()


class Answer(NamedTuple):
    value: Any
    totals: Counter[str]
    runs: list[tuple[bytes, bytes]]
    """the specification of each run, and a hash of its history and verdicts"""


@contextmanager
def version(root: Path) -> Iterator[Callable[..., Answer]]:
    """Yield a function that calls a method of ``Version`` in a process with the packages in ``root``."""
    command, pipe = [sys.executable, "-P", __file__, "--serve"], subprocess.PIPE
    with subprocess.Popen(
        command, stdin=pipe, stdout=pipe, env={**os.environ, "PYTHONPATH": str(root)}
    ) as process:

        def call(method: str, *arguments: object) -> Answer:
            pickle.dump((method, arguments), process.stdin)
            process.stdin.flush()
            return Answer(*pickle.load(process.stdout))

        yield call


def compare(system: str, runs: int, versions: list[Callable[..., Answer]]) -> dict[str, float]:
    """Print both comparisons for a system, and return their ratios."""
    totals: dict[str, list[Counter[str]]] = {way: [Counter(), Counter()] for way in (OWN, SAME)}
    equal = 0
    for call in versions:
        call("begin", system)
    for first in range(0, runs, BATCH):
        hunted = [call("hunt", range(first, min(runs, first + BATCH))) for call in versions]
        repeated = [call("repeat", [spec for spec, _ in hunted[0].runs]) for call in versions]
        equal += sum(a[1] == b[1] for a, b in zip(repeated[0].runs, repeated[1].runs, strict=True))
        for way, answers in ((OWN, hunted), (SAME, repeated)):
            for total, answer in zip(totals[way], answers, strict=True):
                total.update(answer.totals)
    ratios = {}
    for way, both in totals.items():
        before, now = (total["runs"] / total["cpu_s"] for total in both)
        sizes = (
            f"{both[0][name] / both[0]['runs']:5.0f} {both[1][name] / both[1]['runs']:5.0f} {name}"
            for name in ("operations", "events")
        )
        ratios[way] = now / before
        print(
            f"{Path(system).stem:18} {way:9} {ratios[way]:5.2f} times {before:6.1f} {now:6.1f} runs/CPU-s",
            *sizes,
            f"a run, {equal} of {both[0]['runs']} identical" if way == SAME else "a run",
            flush=True,
        )
    return ratios


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("systems", nargs="*")
    parser.add_argument("--commit", default="5b4ad9f3")
    parser.add_argument("--checkout", type=Path)
    parser.add_argument("--runs", type=int, default=300)
    parser.add_argument("--serve", action="store_true", help=argparse.SUPPRESS)
    args = parser.parse_args()
    if args.serve:
        Version().serve()
        return
    files = sorted([*ROOT.glob("benchmarks/protocols/*.py"), *ROOT.glob("examples/*.py")])
    systems = args.systems or [str(file) for file in files if "regressions(" in file.read_text()]
    earlier = nullcontext(args.checkout) if args.checkout else checkout(args.commit, compiled=True)
    with earlier as folder, version(folder.resolve()) as before, version(ROOT) as now:
        if not now("is_compiled").value:
            print("the simulator is not compiled; run `make setup`")
        ratios = [compare(system, args.runs, [before, now]) for system in systems]
    for way in (OWN, SAME):
        print(f"geometric mean, {way}: {geometric_mean(ratio[way] for ratio in ratios):.2f} times")


if __name__ == "__main__":
    main()
