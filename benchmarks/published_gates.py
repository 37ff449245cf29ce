"""Uses published bugs as pull requests: does the gate stop a change to the buggy version, and let the fix pass?

    python -m benchmarks.published_gates [--to buggy|fixed] [--minutes M] [--seed 1] [NAME...]

The bugs, the requirements and ``--directory`` are those of benchmarks/published_bugs.py. Each pull request gets a
repository with the client file or the stack, and changes only which installed packages they use. The exit code is 1
unless the gate finds a new failure in exactly the changes to a buggy version. Findings about deployment and costs are
accepted and printed, because real releases may differ in those, and they would end the gate before its hunt.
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
from pathlib import Path

from benchmarks.gate import OUTCOMES, ROOT, commit_all, findings
from benchmarks.published_bugs import DIRECTORY, Bug, Version, installed, read_bugs
from harness.gating import acceptance
from harness.gating.decision import CORRECT
from harness.gating.deployment import MIXED
from harness.gating.real.costs import DECIDING
from nemeses.types.upgrade import ROLLBACK

PAIRS = ("redis-7.4.0", "seaweedfs-4.09", "deltalake-0.22.3", "saq-0.16.1")


def select(bug: Bug, version: Version, repository: Path, directory: Path) -> dict[str, str]:
    """Make the repository use a version, and return the environment for its gate.

    A stack gets its variables from a file. Otherwise each search path leads through a link in the repository.
    """
    variables = dict(installed(bug, version, directory).items() - os.environ.items())
    if bug.checks:
        lines = (f"{name}={value}\n" for name, value in sorted(variables.items()))
        (repository / bug.system).with_name(".env").write_text("".join(lines))
        return dict(os.environ)
    for name, value in variables.items():
        paths = value.split(os.pathsep)
        for position, path in enumerate(paths):
            if Path(path).is_relative_to(directory):
                link = repository / f"{name.lower()}-{position}"
                link.unlink(missing_ok=True)
                link.symlink_to(path)
                paths[position] = str(link)
        variables[name] = os.pathsep.join(paths)
    return os.environ | variables


def accept_other_differences(bug: Bug, repository: Path) -> None:
    keys = [MIXED, ROLLBACK, *(f"{metric} up to {sys.maxsize}%" for metric in DECIDING)]
    lines = (f"{Path(bug.system).stem} {key} because it is another release\n" for key in keys)
    (repository / acceptance.FILE).write_text("".join(lines))


def is_decided_correctly(name: str, bug: Bug, to: str, options: argparse.Namespace) -> bool:
    """Gate the change to the buggy or to the fixed version, and print the result."""
    assert bug.fixed is not None
    base, change = (bug.fixed, bug.buggy) if to == "buggy" else (bug.buggy, bug.fixed)
    store = Path(tempfile.mkdtemp(prefix=f"{name}-to-{to}-", dir=options.directory))
    store.chmod(0o755)
    repository = store / "repository"
    files = Path(bug.checks or bug.system).parent
    shutil.copytree(ROOT / files, repository / files, ignore=shutil.ignore_patterns("__pycache__"))
    select(bug, base, repository, options.directory)
    commit_all(repository)
    accept_other_differences(bug, repository)
    environment = select(bug, change, repository, options.directory)
    environment["XDG_CACHE_HOME"] = str(store / "cache")  # a database's own user must be able to read it

    flags = {"system": bug.system, "checks": bug.checks, "minutes": options.minutes, "seed": options.seed}
    command = [sys.executable, "-m", "splitbrain", "gate", "--base=main", f"--store={store}", *bug.flags]
    command += [f"--{flag}={value}" for flag, value in flags.items() if value is not None]
    began = time.monotonic()
    with (store / "gate.log").open("w") as log:
        code = subprocess.call(command, cwd=repository, env=environment, stdout=log, stderr=log)
    print(f"{name} to {to}: {OUTCOMES.get(code, 'error')} after {time.monotonic() - began:.0f} s; {log.name}")
    if code not in OUTCOMES:
        return False
    sections = json.loads((store / "gate/latest/gate.json").read_bytes())["sections"]
    remarks = [finding["text"] for finding in findings(sections, "failure")]
    remarks += filter(None, (section["answer"]["undecided"] for section in sections))
    [correct] = [section for section in sections if section["question"] == CORRECT]
    for remark in (*remarks, correct["answer"]["summary"]):
        print(f"  {remark}", flush=True)
    if findings([correct], "failure"):
        return to == "buggy"
    return to == "fixed" and bool(correct["answer"]["report"])  # a hunt without runs has none


def is_pair(bug: Bug) -> bool:
    """Return whether a repository can hold both versions. A gate gives both the same ``config``."""
    return bug.fixed is not None and bug.fixed.config == bug.buggy.config and bool(Path(bug.system).suffix)


def main() -> int:
    parser = argparse.ArgumentParser(
        description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("names", nargs="*", default=PAIRS, metavar="NAME")
    parser.add_argument("--to", choices=["buggy", "fixed"])
    parser.add_argument("--minutes", type=float)
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--directory", type=Path, default=DIRECTORY)
    options = parser.parse_args()
    bugs = {name: bug for name, bug in read_bugs().items() if is_pair(bug)}
    if not set(options.names) <= set(bugs):
        parser.error(f"no such pair of versions; the names are {', '.join(bugs)}")
    options.directory.mkdir(parents=True, exist_ok=True)
    directions = [options.to] if options.to else ["buggy", "fixed"]
    right = [
        is_decided_correctly(name, bugs[name], to, options) for name in options.names for to in directions
    ]
    return int(not all(right))


if __name__ == "__main__":
    sys.exit(main())
