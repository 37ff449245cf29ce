"""The CPU time that a default hunt takes to its first failure, beside that of an earlier release.

    python -m benchmarks.detection.first_failure [CASE ...] [--commit 5ff703be | --checkout DIR]
                                                 [--seconds 30] [--seeds 3]

A case is a patch as in ``benchmarks/pull_requests/``, or a planted bug as ``SYSTEM:BUG``. The default is the patches
in ``benchmarks/unseen_bugs/second/``. ``--checkout`` names a compiled copy of the earlier release.

``--versions`` chooses among ``earlier``, ``present`` and ``declared``, which is the present code with the
declarations in ``benchmarks/declarations.py``. Each is compared with the first.

Each hunt is a call of ``splitbrain.hunt``, which returns at its first failure. Start-up is given separately: the
imports, those of every checker too. A version's time for a bug is the median over the seeds, so a bug counts as found
if most seeds find it.
"""

from __future__ import annotations

import argparse
import json
import math
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext
from functools import partial
from pathlib import Path
from statistics import median
from typing import Any

from benchmarks.detection.gate import python, read
from benchmarks.earlier import ROOT, checkout

Hunts = list[dict[str, Any]]
"""what ``timed_hunt.py`` prints for each seed"""
VERSIONS = ("earlier", "present", "declared")
NOT_SOURCE = shutil.ignore_patterns(".*", "build", "store", "tests")


@contextmanager
def patched(tree: Path, patch: Path) -> Iterator[Path]:
    with tempfile.TemporaryDirectory() as name:
        copy = shutil.copytree(tree, Path(name, "tree"), ignore=NOT_SOURCE)
        subprocess.run(["git", "apply", "-C1", str(patch.resolve())], cwd=copy, check=True)
        yield copy


def hunts(tree: Path, case: str, given: argparse.Namespace, *flags: str) -> Hunts:
    is_patch = case.endswith(".patch")
    system, bug = (read(Path(case)).system, "") if is_patch else case.split(":")
    # A hunt takes consecutive seeds, so those of two hunts must be far apart.
    seeds = [str(given.seed + 1_000_000 * n) for n in range(given.seeds)]
    with patched(tree, Path(case)) if is_patch else nullcontext(tree) as directory:
        script = str(Path(__file__).with_name("timed_hunt.py"))
        done = python(directory, "-P", script, *flags, system, bug, str(given.seconds), *seeds)
    if done.returncode:
        raise SystemExit(f"{case}: {done.stderr}")
    return [json.loads(line) for line in done.stdout.splitlines()]


def time_s(of_bug: Hunts) -> float:
    return median(one["cpu_s"] for one in of_bug)


def compared(earlier: Path, given: argparse.Namespace, case: str) -> list[Hunts]:
    versions = []
    for name in given.versions:
        flags = ["--declared"] if name == "declared" else []
        versions.append(hunts(earlier if name == "earlier" else ROOT, case, given, *flags))
    times = (" ".join(f"{one['cpu_s']:6.2f}" for one in version) for version in versions)
    signs = ", ".join(sorted({one["sign"] for one in versions[-1] if one["sign"]}))
    print(f"{Path(case).name.removesuffix('.patch'):<48}", "  ->".join(times), "", signs, flush=True)
    return versions


def summarize(names: list[str], results: list[list[Hunts]]) -> None:
    for name, version in zip(names, zip(*results, strict=True), strict=True):
        bugs = sum(math.isfinite(time_s(of_bug)) for of_bug in version)
        each = [one for of_bug in version for one in of_bug]
        finds = sum(math.isfinite(one["cpu_s"]) for one in each)
        start_s = median(one["start_s"] for one in each)
        print(
            f"{name}: {bugs} of {len(version)} bugs, {finds} of {len(each)} hunts; start-up {start_s:.1f} s"
        )
        print(f"  median time, with a miss as infinite: {median(map(time_s, version)):.2f} s")
        pairs = [(time_s(of_bug[0]), time_s(new)) for of_bug, new in zip(results, version, strict=True)]
        ratios = [new / old for old, new in pairs if math.isfinite(old + new)]
        if ratios and name != names[0]:
            print(
                f"  median ratio for the {len(ratios)} bugs that {names[0]} finds too: {median(ratios):.2f}"
            )


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("cases", nargs="*", metavar="CASE")
    parser.add_argument("--commit", default="5ff703be")
    parser.add_argument("--checkout", type=Path)
    parser.add_argument("--versions", nargs="+", choices=VERSIONS, default=VERSIONS[:2])
    parser.add_argument("--seconds", type=float, default=30)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--seeds", type=int, default=3)
    parser.add_argument("--jobs", type=int, default=2, help="how many cases are tried at once")
    given = parser.parse_args()
    cases = given.cases or sorted(map(str, ROOT.glob("benchmarks/unseen_bugs/second/*.patch")))
    tree = nullcontext(given.checkout.resolve()) if given.checkout else checkout(given.commit, compiled=True)
    with (
        tree if "earlier" in given.versions else nullcontext(ROOT) as earlier,
        ThreadPoolExecutor(given.jobs) as pool,
    ):
        summarize(given.versions, list(pool.map(partial(compared, earlier, given), cases)))


if __name__ == "__main__":
    main()
