"""Hunts published bugs in released databases and libraries, and counts the false alarms on their fixed versions.

    python -m benchmarks.detection.published_bugs [--minutes M] [--only buggy|fixed] [--tries 1]
                                                  [--commit REF] [--sample SEED/NIGHTS] [NAME...]
    python -m benchmarks.detection.published_bugs --cpu-seconds S [--env vm] ...

benchmarks/published/bugs.yaml lists the bugs. Each hunt is told only the client file, or the Compose file and its
checks, and the version or setting. It lasts five minutes for a database and ten for a stack. It finds a bug if a run
fails with one of the bug's symptoms; other failures are listed. A failure of a fixed version is a false alarm, unless
the list names it as a known failure of that system. Times include the hunt's preparation, but not the first build of
a stack's images. A NAME may be a pattern. CPU time is that of the hunt and all its descendants, including the nodes.

It needs root, `micromamba`, Debian's `python3-venv` and `fuse3`; stacks need `npm` and `docker-compose`.
Where no image registry is reachable, first run `EXTRA=apt compose/base-image.sh splitbrain-debian`, and set
BASE_IMAGE=splitbrain-debian. It installs the programs into ``--directory``, where it also keeps the hunts, and
missing Debian packages into the system. The exit code is 1 if there was a false alarm, or if fewer than four in five
bugs were found.
"""

from __future__ import annotations

import argparse
import json
import math
import os
import shutil
import signal
import subprocess
import sys
import sysconfig
import tempfile
import time
import tomllib
from collections.abc import Sequence
from contextlib import ExitStack, suppress
from fnmatch import fnmatch
from pathlib import Path
from statistics import median
from typing import Any
from zlib import crc32

import msgspec
import psutil

from benchmarks import sampling
from benchmarks.earlier import ROOT, checkout
from benchmarks.orphans import adopt_orphans
from harness.diagnosis.identity import Identity
from harness.storage.store import create_root

BUGS = ROOT / "benchmarks" / "published" / "bugs.yaml"
DIRECTORY = Path(tempfile.gettempdir(), "splitbrain-published")
SYSTEM_PYTHON = "/usr/bin/python3"
"""Runs systems from PyPI. Old releases have builds for it, the stacks' images have it, and any user can run it."""
FOUND_SHARE = 0.8
POLL_S = 0.5
SEEDS_PER_TRY = 1000
UNKNOWN, INTERRUPTED = 2, 130
DATABASE_MINUTES = 5.0
STACK_MINUTES = 10.0


class Packages(msgspec.Struct, forbid_unknown_fields=True):
    conda: list[str] = []
    pip: list[str] = []
    """for ``SYSTEM_PYTHON``"""
    drivers: list[str] = []
    """from PyPI, for the harness's Python"""
    npm: list[str] = []
    debian: dict[str, str] = {}
    """program -> its package"""
    newer: list[tuple[str, str, str]] = []
    """a package, a later release of Debian that has it, and the path of its program"""
    scripts: list[str] = []
    """shell scripts of this project that build programs"""


class Version(msgspec.Struct, forbid_unknown_fields=True):
    """A system with or without the bug: further packages, or settings."""

    install: Packages = msgspec.field(default_factory=Packages)
    config: dict[str, Any] = {}
    environment: dict[str, str] = {}


class KnownFailure(msgspec.Struct, forbid_unknown_fields=True):
    """Another defect of both versions, which is no find and no false alarm. The other fields are patterns."""

    defect: str
    fault: str
    signs: list[str]
    """the worst anomaly of a failure without an error"""
    errors: list[str] = []
    """the error of an outage, or the reason of a crash"""
    requests: list[str] = msgspec.field(default_factory=lambda: ["*"])
    """the requests that may fail"""

    def explains(self, failure: Identity, faults: Sequence[str]) -> bool:
        if not all(_matches(request, self.requests) for request in failure.requests):
            return False
        cause = failure.crash or failure.error
        is_alike = _matches(cause, self.errors) if cause else _matches(failure.sign, self.signs)
        return is_alike and any(fnmatch(fault, self.fault) for fault in faults)


class Bug(msgspec.Struct, forbid_unknown_fields=True):
    bug: str
    source: str
    system: str
    symptoms: list[str]
    buggy: Version
    fixed: Version | None = None
    install: Packages = msgspec.field(default_factory=Packages)
    flags: list[str] = []
    checks: str | None = None
    """the file with the drivers and checks of a Compose stack"""
    embedded: bool = False
    """whether the client is ``Embedded``, so that its node must be given the Python with the ``pip`` packages"""
    known: list[KnownFailure] = []


class Hunt(msgspec.Struct):
    """What a hunt showed. ``found_s`` is when it reported a symptom, in a run with ``faults``.

    ``others`` are its other anomalies, and ``defects`` those of the known failures that it met.
    """

    runs: int
    unknown: int
    found_s: float | None
    faults: str
    others: list[str]
    defects: list[str]
    code: int
    cpu_s: float = 0.0
    """the CPU time until the symptom, or else until the end"""
    is_unfinished: bool = False
    """whether the hunt was inconclusive without an unconfirmed failure, as when its time is too short"""

    @property
    def has_passed(self) -> bool:
        """Whether the hunt raised no false alarm. The benchmark's budget may be too short for a first pass."""
        if self.code == INTERRUPTED:  # an earlier commit, at its limit of CPU time
            return self.runs > self.unknown and not self.others
        if self.is_unfinished:
            return self.runs > 2 * self.unknown
        return self.code == 0 or (self.code == 1 and bool(self.defects) and not self.others)


def read_bugs() -> dict[str, Bug]:
    return msgspec.yaml.decode(BUGS.read_bytes(), type=dict[str, Bug])


def installed(bug: Bug, version: Version, directory: Path) -> dict[str, str]:
    """Install the packages of a version, unless they are there, and return the environment in which it runs."""
    environment = os.environ | version.environment
    for program, package in (bug.install.debian | version.install.debian).items():
        if not shutil.which(program):
            _quietly("apt-get", "install", "--yes", "--no-install-recommends", package)
    for script in (*bug.install.scripts, *version.install.scripts):
        _quietly("sh", ROOT / script)
    for source in (*bug.install.newer, *version.install.newer):
        prefix = _prefix(directory, source)
        _once(prefix, (ROOT / ".ci" / "newer.sh", *source, prefix))
        environment["PATH"] = f"{prefix / 'bin'}:{environment['PATH']}"
    if conda := [*bug.install.conda, *version.install.conda]:
        prefix = _prefix(directory, conda)
        _once(
            prefix, ("micromamba", "create", "--yes", "--prefix", prefix, "--channel", "conda-forge", *conda)
        )
        environment["PATH"] = f"{prefix / 'bin'}:{environment['PATH']}"
    if pip := _pip_packages(bug, version):
        python = _python_with(SYSTEM_PYTHON, pip, directory)
        environment["PATH"] = f"{python.parent}:{environment['PATH']}"
        environment["PYTHON_LIBRARIES"] = str(_site_packages(python))
    harness_python(bug, version, directory)
    if npm := [*bug.install.npm, *version.install.npm]:
        prefix = _prefix(directory, npm)
        _once(prefix, ("npm", "install", "--ignore-scripts", "--prefix", prefix, *npm))
        environment["NODE_PATH"] = str(prefix / "node_modules")
    if bug.checks:  # fills the engine's build cache
        compose = ("docker-compose", "--project-name", "splitbrain-published", "--file", ROOT / bug.system)
        _quietly(*compose, "build", environment=environment)
    return environment


def _project(root: Path) -> dict[str, Any]:
    return dict(tomllib.loads((root / "pyproject.toml").read_text())["project"])


def harness_python(bug: Bug, version: Version, directory: Path, root: Path = ROOT) -> Path:
    """Return a Python with this one's packages, the drivers, and what only the harness in ``root`` depends on.

    PYTHONPATH would reach the system's Python too.
    """
    dropped = sorted(set(_project(root)["dependencies"]) - set(_project(ROOT)["dependencies"]))
    drivers = [*bug.install.drivers, *version.install.drivers, *dropped]
    if not drivers:
        return Path(sys.executable)
    python = _python_with(sys.executable, drivers, directory)
    inherit = f"import site; site.addsitedir({sysconfig.get_path('purelib')!r})\n"
    (_site_packages(python) / "harness.pth").write_text(inherit)
    return python


def python_and_config(bug: Bug, version: Version, root: Path, directory: Path) -> tuple[Path, dict[str, Any]]:
    """Return the Python that runs the harness in ``root``, and the hunt's ``config``."""
    if not bug.embedded:
        return harness_python(bug, version, directory, root), version.config
    pip = _pip_packages(bug, version)
    project = _project(root)
    if project["requires-python"] == ">=3.11":  # such a release runs the node on its own Python
        _quietly(sys.executable, "setup.py", "egg_info", cwd=root)  # it reads its version from there
        return _python_with(SYSTEM_PYTHON, [*pip, *project["dependencies"]], directory), version.config
    node_python = _python_with(SYSTEM_PYTHON, pip, directory)
    return harness_python(bug, version, directory, root), version.config | {"python": str(node_python)}


def _pip_packages(bug: Bug, version: Version) -> list[str]:
    return [*bug.install.pip, *version.install.pip, *(["msgspec"] if bug.embedded else [])]


def _python_with(base: str, packages: Sequence[str], directory: Path) -> Path:
    """Return the Python of a virtual environment of ``base`` with these packages."""
    prefix = _prefix(directory, [os.path.realpath(base), *packages])
    _once(prefix, (base, "-m", "venv", prefix), (prefix / "bin" / "pip", "install", *packages))
    return prefix / "bin" / "python"


def _site_packages(python: Path) -> Path:
    [found] = python.parents[1].glob("lib/python*/site-packages")
    return found


def _prefix(directory: Path, packages: Sequence[str]) -> Path:
    return directory / "programs" / f"{crc32(' '.join(packages).encode()):08x}"


def _once(prefix: Path, *commands: Sequence[object]) -> None:
    marker = prefix / "complete"
    if not marker.exists():
        shutil.rmtree(prefix, ignore_errors=True)
        for command in commands:
            _quietly(*command)
        marker.touch()


def _quietly(*command: object, environment: dict[str, str] | None = None, cwd: Path | None = None) -> None:
    words = [str(word) for word in command]
    done = subprocess.run(words, cwd=cwd, env=environment, capture_output=True, text=True, check=False)
    if done.returncode:
        raise SystemExit(f"{' '.join(words)} failed:\n{done.stdout[-2000:]}{done.stderr[-2000:]}")


def descendants_cpu_s() -> float:
    """Return the CPU time of this process's descendants, including those that have ended."""
    total_s = sum(os.times()[2:4])
    for process in psutil.Process().children(recursive=True):
        with suppress(psutil.Error):
            total_s += sum(process.cpu_times()[:4])
    return total_s


def reap_orphans(own: int) -> None:
    """Collect the adopted processes that have ended, as init would. ``own`` is left to its ``Popen``."""
    for process in psutil.Process().children():
        if process.pid != own:
            os.waitpid(process.pid, os.WNOHANG)


def hunt(
    bug: Bug, version: Version, name: str, root: Path, options: argparse.Namespace, attempt: int
) -> Hunt:
    """Hunt one version with the harness in ``root``. The hunt of a buggy version is interrupted at a symptom."""
    environment = installed(bug, version, options.directory)
    python, config = python_and_config(bug, version, root, options.directory)
    store = Path(tempfile.mkdtemp(prefix=f"{name}-", dir=options.directory))
    create_root(store)  # before it has the log
    system = ROOT / bug.system if Path(bug.system).suffix else bug.system
    command = [str(python), "-m", "splitbrain", "hunt", f"--system={system}", *bug.flags]
    minutes = options.minutes or (STACK_MINUTES if bug.checks else DATABASE_MINUTES)
    command += [f"--minutes={minutes}", "--no-shrink", f"--store={store}"]
    if options.seed is not None:
        command.append(f"--seed={options.seed + attempt * SEEDS_PER_TRY}")
    if options.clusters:
        command.append(f"--clusters={options.clusters}")
    if options.env:
        command.append(f"--env={options.env}")
    if bug.checks:
        command.append(f"--checks={ROOT / bug.checks}")
    if config:
        command.append(f"--option=config={json.dumps(config)}")
    symptoms = bug.symptoms if version is bug.buggy else []
    began = time.monotonic()
    found_s = None
    cpu_before_s = descendants_cpu_s()
    cpu_s = 0.0
    with (
        (store / "hunt.log").open("w") as log,
        subprocess.Popen(command, cwd=root, env=environment, stdout=log, stderr=log) as process,
    ):
        while process.poll() is None:
            time.sleep(POLL_S)
            reap_orphans(process.pid)
            if found_s is not None or cpu_s >= options.cpu_seconds:
                continue
            cpu_s = descendants_cpu_s() - cpu_before_s
            if _hits(_runs(store), bug, symptoms):
                found_s = time.monotonic() - began
            if found_s is not None or cpu_s >= options.cpu_seconds:
                process.send_signal(signal.SIGINT)
    runs = _runs(store)
    unknown = sum(run["verdict"] == "unknown" for run in runs)
    others = sorted({one for run in runs for one in _unexplained(run, bug) if not _matches(one, symptoms)})
    defects = sorted({_known(one, run, bug) for run in runs for one in _failures(run)} - {""})
    faults = next((" + ".join(run["nemesis"]) or "no faults" for run in _hits(runs, bug, symptoms)), "")
    is_unfinished = process.returncode == UNKNOWN and not _has_unconfirmed_failure(store)
    return Hunt(
        len(runs), unknown, found_s, faults, others, defects, process.returncode, cpu_s, is_unfinished
    )


def _has_unconfirmed_failure(store: Path) -> bool:
    states = (json.loads(path.read_bytes()) for path in store.glob("hunt-*/2*/campaign.json"))
    return any(state["tried"]["unconfirmed"] for state in states)


def _hits(runs: Sequence[dict[str, Any]], bug: Bug, symptoms: Sequence[str]) -> list[dict[str, Any]]:
    """Return the runs that show one of ``symptoms``, apart from their known failures."""
    return [run for run in runs if any(_matches(one, symptoms) for one in _unexplained(run, bug))]


def _failures(run: dict[str, Any]) -> list[Identity]:
    """Return the failures of a run. An earlier commit has recorded only its anomalies."""
    if run["verdict"] != "invalid":
        return []
    stored = msgspec.convert(run.get("identities", []), list[Identity])
    return stored or [Identity(run["sign"], also=tuple(run["anomalies"]))]


def _known(failure: Identity, run: dict[str, Any], bug: Bug) -> str:
    """Return the known defect that explains a failure of a run; "" if there is none."""
    return next((known.defect for known in bug.known if known.explains(failure, run["nemesis"])), "")


def _unexplained(run: dict[str, Any], bug: Bug) -> set[str]:
    """Return the anomalies of a run that belong to no known failure."""
    return {sign for one in _failures(run) if not _known(one, run, bug) for sign in one.signs}


def _runs(store: Path) -> list[dict[str, Any]]:
    """Return the entries of the runs that the hunt has finished."""
    lines = [
        line for path in store.glob("hunt-*/2*/runs.jsonl") for line in path.read_text().split("\n")[:-1]
    ]
    return [entry for entry in map(json.loads, lines) if "verdict" in entry]


def _matches(name: str, patterns: Sequence[str]) -> bool:
    return any(fnmatch(name, pattern) for pattern in patterns)


def _buggy_cell(found: Hunt) -> str:
    if found.found_s is not None:
        return f"{found.found_s:.0f} s, {found.cpu_s:.0f} CPU s ({found.faults})"
    others = f"; found {', '.join(found.others)}" if found.others else ""
    return f"missed in {found.runs} runs{others}"


def _fixed_cell(found: Hunt) -> str:
    alarms = ", ".join(found.others) or "none"
    ending = f", exit code {found.code}" if not found.has_passed and not found.others else ""
    ending = ending or (", inconclusive" if found.is_unfinished else "")
    defects = "".join(f"; another defect: {defect}" for defect in found.defects)
    return f"{alarms} in {found.runs} runs ({found.unknown} unknown{ending}){defects}"


def table(bugs: dict[str, Bug], root: Path, options: argparse.Namespace) -> int:
    """Print a row for each bug, and return the exit code."""
    buggy: list[Hunt] = []
    fixed: list[Hunt] = []
    print("| System | Bug | Found after | False alarms when fixed |\n|---|---|---|---|")
    for name, bug in bugs.items():
        tries = range(options.tries)
        finds = [hunt(bug, bug.buggy, name, root, options, n) for n in tries if options.only != "fixed"]
        is_fixed = bug.fixed is not None and options.only != "buggy"
        passes = [hunt(bug, bug.fixed, f"{name}-fixed", root, options, n) for n in tries if is_fixed]
        found = ", ".join(map(_buggy_cell, finds)) or "not run"
        alarms = "; ".join(map(_fixed_cell, passes)) or ("not run" if bug.fixed else "no fixed version")
        print(f"| {name} | [{bug.bug}]({bug.source}) | {found} | {alarms} |", flush=True)
        buggy += finds
        fixed += passes
    hits = sum(one.found_s is not None for one in buggy)
    failed = sum(not one.has_passed for one in fixed)
    print(
        f"\nFound in {hits} of {len(buggy)} hunts. {failed} of {len(fixed)} hunts of fixed versions did not pass."
    )
    if finds := [one for one in buggy if one.found_s is not None]:
        found_s, cpu_s = median(one.found_s for one in finds), median(one.cpu_s for one in finds)
        print(f"The median find took {found_s:.0f} s and {cpu_s:.0f} CPU s.")
    return int(failed > 0 or hits < FOUND_SHARE * len(buggy))


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("names", nargs="*", default=["*"], metavar="NAME")
    parser.add_argument("--minutes", type=float)
    parser.add_argument(
        "--cpu-seconds", type=float, default=math.inf, help="end each hunt after this CPU time"
    )
    parser.add_argument("--seed", type=int, help="of the first try; by default a random one")
    parser.add_argument("--only", choices=["buggy", "fixed", "install"])
    parser.add_argument("--tries", type=int, default=1)
    parser.add_argument("--clusters", type=int, help="instead of the number that the hunt chooses")
    parser.add_argument("--env", choices=["vm"], help="hunt in the deterministic guest")
    parser.add_argument("--commit", help="measure this commit's hunt")
    parser.add_argument("--directory", type=Path, default=DIRECTORY)
    parser.add_argument("--sample", **sampling.OPTION)
    options = parser.parse_args()
    # In the background of a script SIGINT is ignored, and the hunts would inherit that.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    adopt_orphans()
    bugs = {name: bug for name, bug in read_bugs().items() if _matches(name, options.names)}
    if not bugs:
        parser.error(f"no such bug; the names are {', '.join(read_bugs())}")
    names = [name for name, bug in bugs.items() if bug.fixed or options.only != "fixed"]
    if not names:
        parser.error("--only fixed: none of these bugs has a fixed version")
    bugs = {name: bugs[name] for name in options.sample.of(names)}
    options.directory.mkdir(parents=True, exist_ok=True)
    for bug in bugs.values():
        if options.only != "fixed":
            installed(bug, bug.buggy, options.directory)
        if options.only != "buggy" and bug.fixed:
            installed(bug, bug.fixed, options.directory)
    if options.only == "install":
        return 0
    with ExitStack() as stack:
        root = stack.enter_context(checkout(options.commit, compiled=True)) if options.commit else ROOT
        return table(bugs, root, options)


if __name__ == "__main__":
    sys.exit(main())
