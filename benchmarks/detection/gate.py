"""How many harmful pull requests does the gate stop, and does it pass the harmless ones?

    python -m benchmarks.detection.gate [NAME...] [--minutes M] [--seed 1] [--seeds 1] [--jobs N]
                                        [--clusters N] [--at-once 1] [--checkout DIR] [--beside DIR]
                                        [--hunt-first MINUTES]

Each file below benchmarks/pull_requests/ is a patch, after a header with its ``system``, its ``kind`` and the
``functions`` that do the harm. Language models that had not seen the gate wrote them. A patch is applied to a clone
of the last commit, and the gate runs there for that system. If the system is a directory of benchmarks/projects/,
the patch is for that library instead: its ``sources.sh`` gets the code, and its ``ci/gate.sh`` gates it as root.

The libraries have bugs of their own. For the set ``real/blind``, each is therefore hunted once, and the failures that
this finds are accepted in the base. ``--hunt-first 0`` leaves that out. ``--store`` keeps the accepted failures, and
a later call with that store uses them instead of hunting again.

``--checkout`` names a compiled clone of an earlier release, whose gate and protocols are used instead. With
``--beside``, that clone gates each pull request too, directly before this one, and the totals compare the two.
"""

from __future__ import annotations

import argparse
import ast
import json
import math
import os
import shlex
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from fnmatch import fnmatch
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

import yaml

from benchmarks.earlier import ROOT
from harness.failures.committed_records import DIRECTORY as KNOWN
from harness.gating.versions.acceptance import OF_A_SYNC

PROJECTS = ROOT / "benchmarks/projects"
OUTCOMES = {0: "passed", 1: "stopped", 2: "inconclusive"}
UNBLOCKED = ("passed", "not tested")
"""the results in ``gate.json`` that have the exit code 0"""
BESIDE = "beside"
BLIND_HUNT_MINUTES = 10.0
KINDS = ("bug", "relaxation", "slowdown", "growth", "incompatibility", "harmless")
LAUNCHER = """#!{python}
import runpy, sys
sys.path[0] = {root!r}
runpy.run_module({module!r}, run_name="__main__")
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
    """What one gate has decided. Only the exit code 0 has the fields from ``amber_rows`` to ``warns_at_harm``."""

    outcome: str
    naming: str = "none"
    """whether the cause that it named is ``right``, ``wrong`` or ``none``"""
    seconds: float = 0.0
    amber_rows: int = 0
    warnings: int = 0
    warns_at_harm: bool = False


def read(path: Path) -> PullRequest:
    header = yaml.safe_load(path.read_text("utf-8").partition("\ndiff --git ")[0])
    if header["kind"] not in KINDS:
        sys.exit(f"{path}: expected one of the kinds {', '.join(KINDS)}")
    return PullRequest(path, header["system"], header["kind"], header.get("functions", []))


def pull_requests(directory: Path, names: list[str]) -> list[PullRequest]:
    """Return the pull requests below a directory whose paths contain one of these patterns."""
    paths = sorted(directory.resolve().rglob("*.patch"))
    return [read(path) for path in paths if any(fnmatch(path.as_posix(), f"*{name}*") for name in names)]


@contextmanager
def compiled_clone(checkout: Path) -> Iterator[Path]:
    """Yield a clone of a checkout's last commit, with its machine code and with bytecode."""
    with tempfile.TemporaryDirectory(prefix="splitbrain-gate-") as name:
        clone = Path(name) / "clone"
        subprocess.run(
            [
                "git",
                "-c",
                "advice.detachedHead=false",
                "clone",
                "--quiet",
                "--shared",
                str(checkout),
                str(clone),
            ],
            check=True,
        )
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


def create_repository(project: Path, directory: Path, accepted: Path | None = None) -> None:
    """Commit a library's code, and the directory of its ``accepted`` failures if there is one."""
    shutil.copytree(project, directory)
    if accepted and accepted.is_dir():
        shutil.copytree(accepted, directory / KNOWN)
    variables = {**os.environ, "PROJECTS": str(PROJECTS)}
    subprocess.run(["sh", "-eu", "sources.sh"], cwd=directory, env=variables, check=True)
    commit_all(directory)


def accept_failures(project: Path, directory: Path, splitbrain: Path, minutes: float, seed: int) -> Path:
    """Hunt a library with its gate's flags, accept all failures, and return the directory of their files."""
    create_repository(project, directory)
    words = shlex.split((project / "ci/gate.sh").read_text("utf-8").splitlines()[-1])
    flags = words[words.index("--base") + 2 : -1]

    def call(*arguments: str) -> str:
        command = [sys.executable, "-m", "splitbrain", *arguments]
        variables = {**os.environ, "PYTHONPATH": str(splitbrain)}
        done = subprocess.run(
            command, cwd=directory, env=variables, capture_output=True, text=True, check=False
        )
        if done.returncode not in OUTCOMES:
            sys.exit(f"{project.name}: {done.stderr.strip()}")
        return done.stdout

    call("hunt", *flags, f"--minutes={minutes}", f"--seed={seed}")
    # Accepting a failure may split off another, whose runs lacked what the first one needs.
    while names := [
        failure["id"] for failure in json.loads(call("known", "--json")) if failure["state"] == "open"
    ]:
        call("known", "accept", *names, "--because=a hunt of the base has found it")
    print(f"{project.name}:\n{call('known')}", flush=True)
    return directory / KNOWN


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
    request: PullRequest, clone: Path, splitbrain: Path, module: str = "splitbrain", **options: object
) -> subprocess.CompletedProcess[str]:
    """Gate the change in ``clone``. A library is gated by a ``module`` of the checkout ``splitbrain``."""
    flags = [f"--{name}={value}" for name, value in options.items() if value is not None]
    if not request.project:
        return python(clone, "-m", "splitbrain", "gate", "--base=HEAD", f"--system={request.system}", *flags)
    with tempfile.TemporaryDirectory() as programs:
        program = Path(programs, "splitbrain")
        program.write_text(LAUNCHER.format(python=sys.executable, root=str(splitbrain), module=module))
        program.chmod(0o755)
        variables = {**os.environ, "PATH": f"{programs}{os.pathsep}{os.environ['PATH']}"}
        command = ["sh", "ci/gate.sh", *flags]
        return subprocess.run(command, cwd=clone, env=variables, capture_output=True, text=True, check=False)


def gated(request: PullRequest, seed: int, original: Path, given: argparse.Namespace, label: str) -> Result:
    """Run the gate in a copy of the clone ``original`` or of a library, and print its result."""
    with tempfile.TemporaryDirectory(prefix="splitbrain-gate-") as name:
        clone = Path(name, "clone")
        if request.project:
            create_repository(request.project, clone, given.accepted.get(request.path))
        else:
            shutil.copytree(original, clone, symlinks=True)
        if not is_applied(request, clone):
            print(f"{request.path.stem}: the patch does not apply", flush=True)
            return Result("error")
        store = (given.store or clone / "store").resolve() / label / f"{request.path.stem}-{seed}"
        began = time.monotonic()
        done = run_gate(
            request,
            clone,
            original,
            minutes=given.minutes,
            seed=seed,
            jobs=given.jobs,
            clusters=given.clusters,
            store=store,
        )
        seconds = time.monotonic() - began
        if done.returncode not in OUTCOMES:
            print(f"{request.path.stem}: {done.stderr.strip()}", flush=True)
            return Result("error")
        decision = json.loads((store / "gate/latest/gate.json").read_bytes())
        sections = decision["sections"]
        if done.returncode:
            result, remarks = not_passed(request, sections, OUTCOMES[done.returncode])
        else:
            result, remarks = passed(request, sections, clone)
            amber = amber_rows((store / "gate/latest/summary.md").read_text("utf-8"))
            result = result._replace(amber_rows=len(amber), outcome=decision.get("result", "passed"))
            remarks += f"; amber: {', '.join(amber) or 'none'}"
        if syncs := vanished_syncs(sections):
            remarks += f"; vanished syncs: {', '.join(syncs)}"
    print(
        f"{request.path.stem:<40} {request.kind:<16} seed {seed:<8} {result.outcome:<13}"
        f"{seconds:>4.0f} s  {label:<8}{remarks}",
        flush=True,
    )
    return result._replace(seconds=seconds)


def amber_rows(summary: str) -> list[str]:
    """Return the names of the rows that a Markdown summary marks with a warning sign."""
    rows = (line.partition("| ⚠") for line in summary.splitlines())
    return [before.rpartition("|")[2].strip() for before, sign, _ in rows if sign]


def findings(sections: list[Any], level: str) -> list[Any]:
    return [one for section in sections for one in section["answer"]["findings"] if one["level"] == level]


def vanished_syncs(sections: list[Any]) -> list[str]:
    """Return the files and directories whose syncs have vanished."""
    keys = (one["key"] for one in findings(sections, "failure"))
    return [key.removeprefix(OF_A_SYNC) for key in keys if key.startswith(OF_A_SYNC)]


def not_passed(request: PullRequest, sections: list[Any], outcome: str) -> tuple[Result, str]:
    named = [function for finding in findings(sections, "failure") for function in finding["functions"]]
    naming = "none" if not named else "right" if set(named) <= set(request.functions) else "wrong"
    questions = " ".join(one["question"] for one in sections if findings([one], "failure"))
    cause = f" {naming}: {', '.join(named)}" if named and request.functions else ""
    if request.project and (failures := findings(sections, "failure")):
        cause += f" first: {failures[0]['symptom'] or failures[0]['text']} {failures[0]['proof']}"
    undecided = "; ".join(filter(None, (one["answer"]["undecided"] for one in sections)))
    return Result(outcome, naming), questions + cause or undecided


def passed(request: PullRequest, sections: list[Any], clone: Path) -> tuple[Result, str]:
    warnings = findings(sections, "warning")
    places = [place for one in warnings for place in one["places"] if is_harmful(place, request, clone)]
    limitations = (one for section in sections for one in section["answer"].get("limitations", ()))
    warned = len(warnings) + sum(one["effect"] == "warning" for one in limitations)
    remarks = f"warnings: {warned}"
    if request.functions:
        lines = ", ".join(f"{place['file']}:{place['first']}" for place in places)
        remarks += f"; in a harmful function: {lines or 'none'}"
    return Result("passed", warnings=warned, warns_at_harm=bool(places)), remarks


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


def hunted_bases(
    requests: list[PullRequest], splitbrain: Path, directory: Path, given: argparse.Namespace
) -> dict[Path, Path]:
    """Map the file of each pull request whose base is hunted first to the directory of its accepted failures."""
    accepted = {}
    for request in requests:
        usual = BLIND_HUNT_MINUTES * (request.path.parent.name == "blind")
        minutes = usual if given.hunt_first is None else given.hunt_first
        if request.project and minutes:
            kept = (given.store or directory).resolve() / "accepted" / request.system
            if not kept.exists():
                # The gates must not repeat the hunt's runs.
                place, seed = directory / request.system, given.seed + 500_000
                known = accept_failures(request.project, place, splitbrain, minutes, seed)
                known.mkdir(exist_ok=True)
                shutil.copytree(known, kept)
            accepted[request.path] = kept
    return accepted


def score(requests: list[PullRequest], given: argparse.Namespace) -> int:
    # A hunt takes consecutive seeds, so those of two gates must be far apart.
    cases = [(one, given.seed + 1_000_000 * n) for one in requests for n in range(given.seeds)]
    checkouts = {BESIDE: given.beside, "": given.checkout} if given.beside else {"": given.checkout}
    with ExitStack() as closing:
        clones = {
            label: closing.enter_context(compiled_clone(path.resolve())) for label, path in checkouts.items()
        }
        given.accepted = hunted_bases(
            requests, clones[""], Path(closing.enter_context(tempfile.TemporaryDirectory())), given
        )

        def in_each(case: tuple[PullRequest, int]) -> dict[str, Result]:
            return {label: gated(*case, clone, given, label) for label, clone in clones.items()}

        with ThreadPoolExecutor(given.at_once) as pool:
            results = list(zip((request for request, _ in cases), pool.map(in_each, cases), strict=True))
    for label, path in checkouts.items():
        print(f"\n{path}")
        print_scores([(request.kind, each[label]) for request, each in results])
    if given.beside:
        print_comparison([(request, each[BESIDE], each[""]) for request, each in results])
    outcomes = [(request.kind, each[""].outcome) for request, each in results]
    return int(any(one == "error" or (kind == "harmless" and one not in UNBLOCKED) for kind, one in outcomes))


def print_scores(results: list[tuple[str, Result]]) -> None:
    print_totals("harmful", [one for kind, one in results if kind != "harmless"])
    print_totals("harmless", [one for kind, one in results if kind == "harmless"])
    if bugs := [one for kind, one in results if kind == "bug" and one.outcome != "error"]:
        namings = [one.naming for one in bugs]
        print(f"of {len(bugs)} bugs, {namings.count('right')} named right and {namings.count('wrong')} wrong")
        print(f"median time to stop a bug: {time_to_stop(bugs):.1f} s")


def time_to_stop(results: list[Result]) -> float:
    """Return the median time until the gate has ended. A change that it has not stopped counts as never."""
    return median(one.seconds if one.outcome == "stopped" else math.inf for one in results)


def print_comparison(results: list[tuple[PullRequest, Result, Result]]) -> None:
    """Compare the earlier release with this one, on the harmful changes that both could gate."""
    harmful = [
        (request, old, new)
        for request, old, new in results
        if request.kind != "harmless" and "error" not in (old.outcome, new.outcome)
    ]
    print()
    if bugs := [(old, new) for request, old, new in harmful if request.kind == "bug"]:
        before, now = time_to_stop([old for old, _ in bugs]), time_to_stop([new for _, new in bugs])
        print(
            f"median time to stop {len(bugs)} bugs: {now:.1f} s, beside {before:.1f} s; ratio {now / before:.2f}"
        )
    passing = [(request.path.stem, old, new) for request, old, new in harmful if new.outcome in UNBLOCKED]
    missed = [name for name, old, _ in passing if old.outcome not in UNBLOCKED]
    green = [name for name, old, new in passing if old.amber_rows and not new.amber_rows]
    print(f"harmful changes that pass only now: {', '.join(missed) or 'none'}")
    print(f"harmful changes that had an amber row, and now have none: {', '.join(green) or 'none'}")


def print_totals(kind: str, results: list[Result]) -> None:
    outcomes = [one.outcome for one in results]
    counts = ", ".join(
        f"{outcomes.count(name)} {name}" for name in (*UNBLOCKED, "stopped", "inconclusive", "error")
    )
    warned = sum(one.warnings > 0 for one in results)
    at_harm = f" ({sum(one.warns_at_harm for one in results)} in a harmful function)" * (kind == "harmful")
    print(f"{len(results)} {kind} changes: {counts}; {warned} unblocked with a warning{at_harm}")
    green = sum(one.outcome == "passed" and not one.amber_rows for one in results)
    print(
        f"  {green} passed without an amber row; amber rows in all: {sum(one.amber_rows for one in results)}"
    )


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
    parser.add_argument("--clusters", type=int, help="the most real clusters of each gate")
    parser.add_argument("--at-once", type=int, default=1, help="how many pull requests are tried at once")
    parser.add_argument("--store", type=Path, help="keep the gates' reports in this directory")
    parser.add_argument("--patches", type=Path, default=ROOT / "benchmarks/pull_requests", metavar="DIR")
    parser.add_argument("--checkout", type=Path, default=ROOT, metavar="DIR")
    parser.add_argument(
        "--hunt-first", type=float, metavar="MINUTES", help="hunt each library, and accept its failures"
    )
    parser.add_argument("--beside", type=Path, metavar="DIR")
    given = parser.parse_args()
    requests = pull_requests(given.patches, given.names)
    if not requests:
        parser.error("no pull request has such a name")
    return score(requests, given)


if __name__ == "__main__":
    sys.exit(main())
