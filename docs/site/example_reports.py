"""Makes the runs that reports.rst describes, and copies their store into the site.

python docs/site/example_reports.py SITE
"""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
import tempfile
from contextlib import chdir
from pathlib import Path

SPLITBRAIN = (sys.executable, "-m", "harness.cli")
GIT = ("git", "-c", "user.name=example", "-c", "user.email=example@example.invalid")
REDIRECT = '<!doctype html><meta http-equiv="refresh" content="0; url={0}"><a href="{0}">Report</a>\n'


def run(program: tuple[str, ...], arguments: str, code: int = 0) -> None:
    """Run a command, and exit with its output unless it returns ``code``."""
    done = subprocess.run([*program, *arguments.split()], capture_output=True, text=True, check=False)
    if done.returncode != code:
        sys.exit(f"{done.stdout}{done.stderr}{arguments}: exit code {done.returncode}, expected {code}")


def campaign() -> Path:
    run(SPLITBRAIN, "run protocols --env sim")
    return Path("store/latest").resolve()


def failed_run() -> Path:
    run(
        SPLITBRAIN,
        "test --bug short-read-quorum --nodes 3 --nemesis partition,clock --time-limit 3 --seed 3",
        1,
    )
    return Path("store/latest").resolve()


def failed_gate() -> Path:
    """Commit the starter protocol without its bug, and gate the change that brings the bug back."""
    run(GIT, "init --initial-branch=main")
    run(SPLITBRAIN, "init --protocol")
    protocol = Path("splitbrain/protocol.py")
    with_bug = protocol.read_text("utf-8")
    protocol.write_text(with_bug.replace("sync=False", "sync=True"), "utf-8")
    run(GIT, "add splitbrain")
    run(GIT, "commit --no-gpg-sign --message=base")
    protocol.write_text(with_bug, "utf-8")
    run(SPLITBRAIN, f"gate --base main --system {protocol} --seed 1", 1)
    return Path("store/gate/latest").resolve()


def main(site: Path) -> None:
    target = site / "reports"
    shutil.rmtree(target, ignore_errors=True)
    with tempfile.TemporaryDirectory() as project, tempfile.TemporaryDirectory() as cache, chdir(project):
        os.environ.update(SPLITBRAIN_STORE="store", XDG_CACHE_HOME=cache)
        reports = {"campaign": campaign(), "run": failed_run(), "gate": failed_gate()}
        store = Path("store").resolve()
        shutil.copytree(store, target, ignore=shutil.ignore_patterns("latest", "known", ".*"))
    for name, directory in reports.items():  # a directory's name has the time, so links need a fixed one
        page = directory.relative_to(store) / "report.html"
        (target / f"{name}.html").write_text(REDIRECT.format(page.as_posix()), "utf-8")


if __name__ == "__main__":
    main(Path(sys.argv[1]).resolve())
