"""How many harmful pull requests does the gate stop, and does it pass the harmless ones?

    python benchmarks/gate.py [NAME...] [--minutes M] [--seed 1] [--seeds 1] [--jobs N] [--at-once 1] [--checkout DIR]

Each file below benchmarks/pull_requests/ is a patch, after a header with its ``system``, its ``kind`` and the
``functions`` that do the harm. Language models that had not seen the gate wrote them. A patch is applied to a clone
of the last commit, and the gate runs there for that system. If the system is a directory of benchmarks/projects/,
the patch is for that library instead: its ``sources.sh`` gets the code, and its ``ci/gate.sh`` gates it as root.

``--checkout`` names a compiled clone of an earlier release, whose gate and protocols are used instead.
"""

from __future__ import annotations

import argparse
import ast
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
from typing import Any, NamedTuple

import yaml

ROOT = Path(__file__).resolve().parents[1]
PROJECTS = ROOT / "benchmarks/projects"
OUTCOMES = {0: "passed", 1: "stopped", 2: "inconclusive"}
KINDS = ("bug", "relaxation", "slowdown", "growth", "incompatibility", "harmless")
LAUNCHER = """#!{python}
import runpy, sys
sys.path[0] = {root!r}
runpy.run_module("splitbrain", run_name="__main__")
"""


@dataclass(frozen=True)
class PullRequest:
    path: Path
    system: str
    kind: str
    functions: list[str]

    @property
    def project(self) -> Path | None:
        """The directory of the outside library that it changes, if it changes one."""
        return PROJECTS / self.system if (PROJECTS / self.system).is_dir() else None


class Result(NamedTuple):
    """What one gate has decided. Only a pass has the last three fields."""

    outcome: str
    naming: str = "none"
    """whether the cause that it named is ``right``, ``wrong`` or ``none``"""
    is_weak: bool = False
    warnings: int = 0
    warns_at_harm: bool = False


def read(path: Path) -> PullRequest:
    header = yaml.safe_load(path.read_text("utf-8").partition("\ndiff --git ")[0])
    if header["kind"] not in KINDS:
        sys.exit(f"{path}: expected one of the kinds {', '.join(KINDS)}")
    return PullRequest(path, header["system"], header["kind"], header.get("functions", []))


@contextmanager
def compiled_clone(checkout: Path) -> Iterator[Path]:
    """Yield a clone of a checkout's last commit, with its machine code and with bytecode."""
    with tempfile.TemporaryDirectory(prefix="splitbrain-gate-") as name:
        clone = Path(name) / "clone"
        subprocess.run(["git", "clone", "--quiet", "--shared", str(checkout), str(clone)], check=True)
        for compiled in (*checkout.glob("harness/compiled-*/*.so"), *checkout.glob("checkers/kernels/*.so")):
            (clone / compiled.relative_to(checkout)).parent.mkdir(exist_ok=True)
            shutil.copy(compiled, clone / compiled.relative_to(checkout))
        python(clone, "-m", "compileall", "-x", "tests/", "--invalidation-mode=checked-hash", ".")
        yield clone


def commit_all(directory: Path) -> None:
    """Make a directory a repository whose branch ``main`` has its files."""
    git = ["git", "-c", "user.name=benchmark", "-c", "user.email=benchmark@example.invalid"]
    for arguments in (["init", "-q", "-b", "main"], ["add", "."], ["commit", "-q", "-m", "Base"]):
        subprocess.run([*git, *arguments], cwd=directory, check=True)


def create_repository(project: Path, directory: Path) -> None:
    shutil.copytree(project, directory)
    subprocess.run(["sh", "-eu", "sources.sh"], cwd=directory, check=True)
    commit_all(directory)


def is_applied(request: PullRequest, clone: Path) -> bool:
    """Try to apply a pull request. In another release than its own, the lines around an edit may differ."""
    subprocess.run(["git", "update-index", "-q", "--refresh"], cwd=clone, check=True)
    commands = (["git", "apply", way, str(request.path)] for way in ("-C1", "--3way"))
    return any(not subprocess.call(command, cwd=clone, stderr=subprocess.DEVNULL) for command in commands)


def python(clone: Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    """Run Python with the clone's Splitbrain."""
    variables = {**os.environ, "PYTHONPATH": str(clone), "PYTHONDONTWRITEBYTECODE": ""}
    command = [sys.executable, *arguments]
    return subprocess.run(command, cwd=clone, env=variables, capture_output=True, text=True, check=False)


def run_gate(
    request: PullRequest, clone: Path, splitbrain: Path, **options: object
) -> subprocess.CompletedProcess[str]:
    """Gate the change in ``clone``. A library is gated by the checkout ``splitbrain``."""
    flags = [f"--{name}={value}" for name, value in options.items() if value is not None]
    if not request.project:
        return python(clone, "-m", "splitbrain", "gate", "--base=HEAD", f"--system={request.system}", *flags)
    with tempfile.TemporaryDirectory() as programs:
        program = Path(programs, "splitbrain")
        program.write_text(LAUNCHER.format(python=sys.executable, root=str(splitbrain)))
        program.chmod(0o755)
        variables = {**os.environ, "PATH": f"{programs}{os.pathsep}{os.environ['PATH']}"}
        command = ["sh", "ci/gate.sh", *flags]
        return subprocess.run(command, cwd=clone, env=variables, capture_output=True, text=True, check=False)


def gated(request: PullRequest, seed: int, original: Path, given: argparse.Namespace) -> Result:
    """Run the gate in a copy of the clone ``original`` or of a library, and print its result."""
    with tempfile.TemporaryDirectory(prefix="splitbrain-gate-") as name:
        clone = Path(name, "clone")
        if request.project:
            create_repository(request.project, clone)
        else:
            shutil.copytree(original, clone, symlinks=True)
        if not is_applied(request, clone):
            print(f"{request.path.stem}: the patch does not apply", flush=True)
            return Result("error")
        store = (given.store or clone / "store").resolve() / f"{request.path.stem}-{seed}"
        began = time.monotonic()
        done = run_gate(
            request, clone, original, minutes=given.minutes, seed=seed, jobs=given.jobs, store=store
        )
        if done.returncode not in OUTCOMES:
            print(f"{request.path.stem}: {done.stderr.strip()}", flush=True)
            return Result("error")
        sections = json.loads((store / "gate/latest/gate.json").read_bytes())["sections"]
        if done.returncode:
            result, remarks = not_passed(request, sections, OUTCOMES[done.returncode])
        else:
            result, remarks = passed(request, sections, clone)
    print(
        f"{request.path.stem:<40} {request.kind:<16} seed {seed:<8} {result.outcome:<13}"
        f"{time.monotonic() - began:>4.0f} s  {remarks}",
        flush=True,
    )
    return result


def findings(sections: list[Any], level: str) -> list[Any]:
    return [one for section in sections for one in section["answer"]["findings"] if one["level"] == level]


def not_passed(request: PullRequest, sections: list[Any], outcome: str) -> tuple[Result, str]:
    named = [function for finding in findings(sections, "failure") for function in finding["functions"]]
    naming = "none" if not named else "right" if set(named) <= set(request.functions) else "wrong"
    questions = " ".join(one["question"] for one in sections if findings([one], "failure"))
    cause = f" {naming}: {', '.join(named)}" if named and request.functions else ""
    undecided = "; ".join(filter(None, (one["answer"]["undecided"] for one in sections)))
    return Result(outcome, naming), questions + cause or undecided


def passed(request: PullRequest, sections: list[Any], clone: Path) -> tuple[Result, str]:
    warnings = findings(sections, "warning")
    is_weak = any(section["answer"].get("weak") for section in sections)
    places = [place for one in warnings for place in one["places"] if is_harmful(place, request, clone)]
    remarks = f"{'weak' if is_weak else 'not weak'}; warnings: {len(warnings)}"
    if request.functions:
        lines = ", ".join(f"{place['file']}:{place['first']}" for place in places)
        remarks += f"; in a harmful function: {lines or 'none'}"
    return Result("passed", is_weak=is_weak, warnings=len(warnings), warns_at_harm=bool(places)), remarks


def is_harmful(place: dict[str, Any], request: PullRequest, clone: Path) -> bool:
    """Return whether a finding's place begins in one of the pull request's ``functions``."""
    file = clone / place["file"]
    if file.suffix != ".py" or not file.is_file():
        return False
    return any(name in request.functions for name in names_at(ast.parse(file.read_bytes()), place["first"]))


def names_at(scope: ast.AST, line: int, prefix: str = "") -> Iterator[str]:
    """Yield the qualified names of the classes, functions and constants around a line."""
    for node in getattr(scope, "body", ()):
        if node.lineno <= line <= node.end_lineno:
            match node:
                case ast.FunctionDef(name=name) | ast.ClassDef(name=name):
                    yield prefix + name
                    yield from names_at(node, line, f"{prefix}{name}.")
                case ast.Assign(targets=[target]) | ast.AnnAssign(target=target):
                    yield from (prefix + one.id for one in ast.walk(target) if isinstance(one, ast.Name))


def score(requests: list[PullRequest], given: argparse.Namespace) -> int:
    # A hunt takes consecutive seeds, so those of two gates must be far apart.
    cases = [(one, given.seed + 1_000_000 * n) for one in requests for n in range(given.seeds)]
    by_kind: dict[str, list[Result]] = {kind: [] for kind in KINDS}
    with compiled_clone(given.checkout.resolve()) as clone, ThreadPoolExecutor(given.at_once) as pool:
        results = list(pool.map(lambda case: gated(*case, clone, given), cases))
    for (request, _), result in zip(cases, results, strict=True):
        by_kind[request.kind].append(result)
    harmless = by_kind.pop("harmless")
    print_totals("harmful", [one for some in by_kind.values() for one in some])
    print_totals("harmless", harmless)
    namings = [one.naming for one in by_kind["bug"]]
    print(f"of {len(namings)} bugs, {namings.count('right')} named right and {namings.count('wrong')} wrong")
    return int(any(one.outcome != "passed" for one in harmless) or Result("error") in results)


def print_totals(kind: str, results: list[Result]) -> None:
    outcomes = [one.outcome for one in results]
    counts = ", ".join(f"{outcomes.count(name)} {name}" for name in (*OUTCOMES.values(), "error"))
    weak, warned = sum(one.is_weak for one in results), sum(one.warnings > 0 for one in results)
    at_harm = f" ({sum(one.warns_at_harm for one in results)} in a harmful function)" * (kind == "harmful")
    print(f"{len(results)} {kind} changes: {counts}; passes: {weak} weak, {warned} with a warning{at_harm}")


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument(
        "names", nargs="*", default=[""], metavar="NAME", help="parts of paths, such as /second/*-bug-"
    )
    parser.add_argument("--minutes", type=float, help="instead of the gate's own default")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--seeds", type=int, default=1, help="how many gates each pull request gets")
    parser.add_argument("--jobs", type=int, default=os.cpu_count(), help="the workers of each gate")
    parser.add_argument("--at-once", type=int, default=1, help="how many pull requests are tried at once")
    parser.add_argument("--store", type=Path, help="keep the gates' reports in this directory")
    parser.add_argument("--patches", type=Path, default=ROOT / "benchmarks/pull_requests", metavar="DIR")
    parser.add_argument("--checkout", type=Path, default=ROOT, metavar="DIR")
    given = parser.parse_args()
    paths = sorted(given.patches.resolve().rglob("*.patch"))
    requests = [
        read(path) for path in paths if any(fnmatch(path.as_posix(), f"*{name}*") for name in given.names)
    ]
    if not requests:
        parser.error("no pull request has such a name")
    return score(requests, given)


if __name__ == "__main__":
    sys.exit(main())
