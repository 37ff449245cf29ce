"""Which modules of the built-in protocols' rules about design choices are needed to find a defect?

    python -m benchmarks.detection.invariants [SYSTEM ...] [--seconds 5] [--mutants 100] [--seed 2] [--only PATTERN]

The defects are the planted bugs, the harmful patches in ``benchmarks/``, and the mutants that ``splitbrain mutate``
chooses with this seed. Each gets short runs in which those rules only take note, until a requirement or a checker
fails. A module is *needed* if it notices a defect that everything else misses, or finds after three times as many
runs. The last line lists the modules that none of these defects needs, as candidates for deletion.
"""

from __future__ import annotations

import argparse
import json
import os
import re
import resource
import subprocess
import sys
import tempfile
import time
import traceback
from collections import Counter
from collections.abc import Iterator
from fnmatch import fnmatch
from itertools import count
from pathlib import Path
from shutil import copytree
from unittest.mock import patch

from msgspec.structs import replace

from benchmarks.detection.gate import read
from benchmarks.earlier import ROOT
from harness.gating.mutation import survey
from harness.hunting.execute_short_runs import batch
from harness.hunting.preparation import prepare
from harness.hunting.space import SearchSpace
from harness.planning.spec import RunSpec
from harness.sim import invariants
from nodes.design_choices import DEPARTED, Policy

OTHERS = "others"
"""stands for the requirements and the checkers"""
LATER = 3
HELPERS = ("design_choices", "violation", "observed")
"""modules that only report for others"""
PATCHES = ("unseen_bugs/first", "unseen_bugs/second", "pull_requests/*")
MEMORY_BYTES = 2 << 30


def defects(space: SearchSpace, given: argparse.Namespace, scratch: Path) -> Iterator[tuple[str, RunSpec]]:
    """Yield the name of each defect, and a run that has it until the next one is yielded."""
    base = space.base
    for bug in space.system.bugs:
        yield f"planted {bug}", replace(base, bug=bug)
    changed = replace(base, version=str(scratch))
    for file in sorted(f for one in PATCHES for f in ROOT.glob(f"benchmarks/{one}/{base.system}-*.patch")):
        if read(file).kind in ("bug", "growth"):
            copytree(ROOT / "nodes", scratch / "nodes", dirs_exist_ok=True)
            subprocess.run(["git", "apply", "-C1", "--include=nodes/*", str(file)], cwd=scratch, check=True)
            yield f"patch {file.stem}", changed
    for mutant, *_ in survey.shuffled(base, [], given.seed)[: given.mutants]:
        copytree(ROOT / "nodes", scratch / "nodes", dirs_exist_ok=True)
        (scratch / Path(mutant.trigger.file).relative_to(ROOT)).write_bytes(mutant.source())
        yield f"mutant {mutant.function}:{mutant.line}", changed


def hunt(space: SearchSpace, seconds: float) -> dict[str, int]:
    """Return the number of the first run in which each module, and anything else, has noticed a defect."""
    first: dict[str, int] = {}

    def note(kind: str, _why: str) -> None:
        modules = (Path(frame.f_code.co_filename).stem for frame, _ in traceback.walk_stack(sys._getframe(1)))  # noqa: SLF001
        if kind == DEPARTED:
            first.setdefault(next(module for module in modules if module not in HELPERS), run)

    with patch.object(invariants, "Policy", lambda *_: Policy(is_strict=False, warn=note)):
        for run in count(1):
            if batch(space, range(run, run + 1)).failed:
                first[OTHERS] = run
            is_decided = len(first) > 1 or OTHERS in first
            if is_decided or time.process_time() > seconds * (LATER if first else 1):
                break
    return first


def in_child(space: SearchSpace, seconds: float) -> dict[str, int]:
    """Hunt in a process of its own. A defect that hangs or exhausts memory needs no rule."""
    with tempfile.TemporaryFile("w+") as result:
        if not os.fork():
            try:
                resource.setrlimit(resource.RLIMIT_CPU, (round(LATER * seconds) + 5,) * 2)
                resource.setrlimit(resource.RLIMIT_DATA, (MEMORY_BYTES,) * 2)
                print(json.dumps(hunt(space, seconds)), file=result, flush=True)
            finally:
                os._exit(0)
        os.wait()
        result.seek(0)
        return json.loads(result.read() or json.dumps({OTHERS: 0}))


def needed(first: dict[str, int]) -> list[str]:
    """Return the module without which a defect is missed or found much later, if there is one."""
    return [
        module
        for module, run in first.items()
        if module != OTHERS and all(later >= LATER * run for other, later in first.items() if other != module)
    ]


def main() -> None:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("systems", nargs="*", metavar="SYSTEM", default=["raft", "gossip", "bft"])
    parser.add_argument("--seconds", type=float, default=5)
    parser.add_argument("--mutants", type=int, default=100)
    parser.add_argument("--seed", type=int, default=2)
    parser.add_argument("--only", default="*", metavar="PATTERN", help="such as 'planted *'")
    given = parser.parse_args()
    idle = []
    for system in given.systems:
        space = prepare(RunSpec(system=system)).space
        batch(space, range(10))  # so that no child has to import the checkers
        needs: Counter[str] = Counter()
        with tempfile.TemporaryDirectory() as scratch:
            for name, spec in defects(space, given, Path(scratch).resolve()):
                if fnmatch(name, given.only):
                    first = in_child(replace(space, base=spec), given.seconds)
                    needs.update(needed(first))
                    print(f"{system:<7}{name:<56}{first or 'missed'}", flush=True)
        print(f"{system}: defects that need each module: {dict(needs.most_common())}")
        files = sorted(ROOT.glob(f"nodes/{system}/invariants/*.py"))
        modules = [
            file.stem for file in files if re.search(r"(departs|by_design|expect)\(", file.read_text())
        ]
        idle += [f"{system}/{module}" for module in modules if module not in (*needs, *HELPERS)]
    if idle:
        print(f"needed for no defect: {', '.join(idle)}")


if __name__ == "__main__":
    main()
