"""How many harmful pull requests does the gate stop, and does it pass the harmless ones?

    python benchmarks/gate.py [NAME...] [--minutes 3] [--seed 1] [--seeds 1] [--jobs N] [--at-once 1]
    python benchmarks/gate.py --race [NAME...]

Each file below benchmarks/pull_requests/ is a patch, after a header with its ``system``, its ``kind`` and, for a bug,
the ``functions`` that cause it. Language models that had not seen the gate wrote them. A patch is applied to a clone
of the last commit, and the gate runs there for that system.

``--race`` measures the CPU time to the first failure of each bug: of the gate's hunt, and of a plain hunt.
"""

from __future__ import annotations

import argparse
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from fnmatch import fnmatch
from pathlib import Path
from statistics import median
from typing import Any

import yaml

ROOT = Path(__file__).resolve().parents[1]
OUTCOMES = {0: "passed", 1: "stopped", 2: "inconclusive"}


@dataclass(frozen=True)
class PullRequest:
    path: Path
    system: str
    kind: str
    """``bug``, ``slowdown``, ``incompatibility`` or ``harmless``"""
    functions: list[str]


def read(path: Path) -> PullRequest:
    header = yaml.safe_load(path.read_text("utf-8").partition("\ndiff --git ")[0])
    return PullRequest(path, header["system"], header["kind"], header.get("functions", []))


@contextmanager
def applied(request: PullRequest) -> Iterator[Path]:
    """Yield a clone with the pull request in its working tree, and with this one's machine code."""
    with tempfile.TemporaryDirectory(prefix="splitbrain-gate-") as name:
        clone = Path(name) / "clone"
        subprocess.run(["git", "clone", "--quiet", str(ROOT), str(clone)], check=True)
        for compiled in (*ROOT.glob("harness/compiled-*/*.so"), *ROOT.glob("checkers/kernels/*.so")):
            (clone / compiled.relative_to(ROOT)).parent.mkdir(exist_ok=True)
            shutil.copy(compiled, clone / compiled.relative_to(ROOT))
        done = subprocess.run(
            ["git", "apply", "--3way", str(request.path)], cwd=clone, capture_output=True, check=False
        )
        if done.returncode:
            sys.exit(f"{request.path} no longer applies; update it")
        yield clone


def python(clone: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run Python with the clone's Splitbrain."""
    variables = {**os.environ, "PYTHONPATH": str(clone), "PYTHONDONTWRITEBYTECODE": ""}
    command = [sys.executable, *arguments]
    return subprocess.run(command, cwd=clone, env=variables, capture_output=True, text=True, check=False)


def gated(request: PullRequest, seed: int, given: argparse.Namespace) -> tuple[str, str]:
    """Run the gate. Return its outcome, and whether the cause that it named is ``right``, ``wrong`` or ``none``."""
    with applied(request) as clone:
        store = (given.store or clone / "store").resolve() / f"{request.path.stem}-{seed}"
        flags = {
            "system": request.system,
            "minutes": given.minutes,
            "seed": seed,
            "jobs": given.jobs,
            "store": store,
        }
        began = time.monotonic()
        done = python(
            clone, "-m", "splitbrain", "gate", "--base=HEAD", *(f"--{k}={v}" for k, v in flags.items())
        )
        if done.returncode not in OUTCOMES:
            print(f"{request.path.stem}: {done.stderr.strip()}", flush=True)
            return "error", "none"
        sections = json.loads((store / "gate/latest/gate.json").read_bytes())["sections"]
    failures = [
        (section["question"], finding)
        for section in sections
        for finding in section["answer"]["findings"]
        if finding["level"] == "failure"
    ]
    named = [function for _, finding in failures for function in finding["functions"]]
    naming = "none" if not named else "right" if set(named) <= set(request.functions) else "wrong"
    questions = " ".join(dict.fromkeys(question for question, _ in failures))
    cause = f" {naming}: {', '.join(named)}" if named and request.kind == "bug" else ""
    print(
        f"{request.path.stem:<40} {request.kind:<16} seed {seed:<8} {OUTCOMES[done.returncode]:<13}"
        f"{time.monotonic() - began:>4.0f} s  {questions}{cause}",
        flush=True,
    )
    return OUTCOMES[done.returncode], naming


def first_failure_s(system: str, seed: int, limit_s: float, *, directed: bool) -> float:
    """Hunt in this process, in a clone. Return the CPU time to the first failure, or infinity."""
    from harness.gating import correctness, untested  # noqa: PLC0415 (those of the clone)
    from harness.gating.answers import Inquiry  # noqa: PLC0415
    from harness.gating.change import Change, common_commit  # noqa: PLC0415
    from harness.hunting.orchestration import HuntObserver, HuntRequest, hunt  # noqa: PLC0415
    from harness.hunting.scheduler import Bounds  # noqa: PLC0415
    from harness.planning import versions  # noqa: PLC0415
    from harness.planning.spec import RunSpec  # noqa: PLC0415
    from harness.sim.probes import probing  # noqa: PLC0415
    from harness.storage.store import Store  # noqa: PLC0415

    root, spec, store = Path.cwd(), RunSpec(system=system), Store(Path(tempfile.mkdtemp(dir="..")))
    base = common_commit(root, "HEAD")
    change = Change(root, versions.tree_of(root, base))
    statements = untested.statements(change.edits(change.files_of(versions.source_of(spec))))
    began = time.process_time()
    if directed:
        inquiry = Inquiry(spec, base, seed, 1, store.root, time.monotonic() + limit_s, print)
        with probing(statements):  # without the runs that then check whether the base has the failure
            found = correctness.hunt(inquiry, store, base_is_complete=False).new is not None
    else:
        plain = RunSpec(system=system, seed=seed)
        bounds = Bounds(limit_s, first=True)
        request = HuntRequest(
            base=plain, stated=frozenset(), bounds=bounds, began=time.monotonic(), shrink=False
        )
        found = bool(hunt(request, store, HuntObserver()).failures)
    return time.process_time() - began if found else float("inf")


def raced(request: PullRequest, given: argparse.Namespace) -> list[float]:
    times = []
    with applied(request) as clone:
        for directed in (True, False):
            arguments = json.dumps([request.system, given.seed, given.minutes * 60, directed])
            done = python(clone, __file__, "--one", arguments)
            done.check_returncode()
            times.append(float(done.stdout.split()[-1]))
    print(f"{request.path.stem:<40} gate {times[0]:>6.1f} s   plain hunt {times[1]:>6.1f} s", flush=True)
    return times


def race(requests: list[PullRequest], given: argparse.Namespace) -> int:
    with ThreadPoolExecutor(given.at_once) as pool:
        times = list(pool.map(lambda one: raced(one, given), [one for one in requests if one.kind == "bug"]))
    gate, plain = map(median, zip(*times, strict=True))
    print(f"median CPU time to the first failure: gate {gate:.1f} s, plain hunt {plain:.1f} s")
    print(f"ratio: {gate / plain:.2f}")
    return 0


def score(requests: list[PullRequest], given: argparse.Namespace) -> int:
    # A hunt takes consecutive seeds, so those of two gates must be far apart.
    cases = [(one, given.seed + 1_000_000 * n) for one in requests for n in range(given.seeds)]
    with ThreadPoolExecutor(given.at_once) as pool:
        outcomes = pool.map(lambda case: gated(*case, given), cases)
        results: list[Any] = [(one.kind, *outcome) for (one, _), outcome in zip(cases, outcomes, strict=True)]
    harmful = [outcome for kind, outcome, _ in results if kind != "harmless"]
    harmless = [outcome for kind, outcome, _ in results if kind == "harmless"]
    namings = [naming for kind, _, naming in results if kind == "bug"]
    print(f"stopped {harmful.count('stopped')} of {len(harmful)} harmful changes")
    print(f"passed {harmless.count('passed')} of {len(harmless)} harmless changes")
    print(f"of {len(namings)} bugs, {namings.count('right')} named right and {namings.count('wrong')} wrong")
    return 0 if harmless.count("passed") == len(harmless) else 1


def main() -> int:
    if sys.argv[1:2] == ["--one"]:
        *arguments, directed = json.loads(sys.argv[2])
        print(first_failure_s(*arguments, directed=directed))
        return 0
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "names", nargs="*", default=[""], metavar="NAME", help="parts of paths, such as second/*-bug-"
    )
    parser.add_argument("--minutes", type=float, default=3.0)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--seeds", type=int, default=1, help="how many gates each pull request gets")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="the workers of each gate")
    parser.add_argument("--at-once", type=int, default=1, help="how many pull requests are tried at once")
    parser.add_argument("--store", type=Path, help="keep the gates' reports in this directory")
    parser.add_argument("--patches", type=Path, default=ROOT / "benchmarks/pull_requests", metavar="DIR")
    parser.add_argument("--race", action="store_true")
    given = parser.parse_args()
    paths = sorted(given.patches.resolve().rglob("*.patch"))
    requests = [
        read(path) for path in paths if any(fnmatch(path.as_posix(), f"*{name}*") for name in given.names)
    ]
    if not requests:
        parser.error("no pull request has such a name")
    return (race if given.race else score)(requests, given)


if __name__ == "__main__":
    sys.exit(main())
