"""Two real compiled programs from Debian's sources, and lines of them that stand for a change."""

from __future__ import annotations

import hashlib
import shutil
import subprocess
from collections.abc import Iterable
from pathlib import Path

from benchmarks.earlier import ROOT
from harness.gating.real.changed_lines.breakpoints import LineBreakpoints
from harness.gating.real.changed_lines.source_lines import changed_lines, language_of
from harness.gating.versions.builds import Build
from harness.planning.cache import cache_directory
from harness.planning.spec import RunSpec
from harness.sim.probes import Statement

CHANGED_LINES = 30
RAFT_PROJECT = ROOT / "benchmarks/projects/hashicorp-raft"
RAFT = "src/github.com/hashicorp/raft"
GO_BUILD = 'GO111MODULE=off GOPATH="$PWD:/usr/share/gocode" go build -o bin/kvnode ./ci'
DEBIAN_SOURCE = """
mkdir -p lists/partial
apt-get indextargets --format 'deb-src $(REPO_URI) $(RELEASE) main' 'Origin: Debian' 'Label: Debian' |
  sort -u >sources.list
apt="apt-get -qq -o Dir::Etc::SourceList=$PWD/sources.list -o Dir::Etc::SourceParts=- -o Dir::State::Lists=$PWD/lists"
apt="$apt -o Dir::Cache=$PWD/lists -o APT::Sandbox::User=$(id -un)"
$apt update
$apt source beanstalkd
rm -r lists
mv beanstalkd-*/ source
"""


def shell(command: str, directory: Path) -> str:
    done = subprocess.run(["sh", "-ec", command], cwd=directory, capture_output=True, text=True, check=False)
    if done.returncode:
        raise SystemExit(f"{command.strip()}\nfailed in {directory}:\n{done.stdout}{done.stderr}")
    return done.stdout


def copy_raft(tree: Path) -> list[str]:
    """Copy hashicorp/raft and our node into the new directory ``tree``. Return the library's files."""
    shutil.copytree(RAFT_PROJECT, tree)
    if Path("/usr/share/gocode", f"{RAFT}-boltdb").is_dir():
        shutil.copytree(Path("/usr/share/gocode", RAFT), tree / RAFT)
    else:
        shell(". ./sources.sh", tree)
    return _code_files(tree, f"{RAFT}/*.go")


def copy_beanstalkd(tree: Path) -> list[str]:
    """Copy beanstalkd into the new directory ``tree``. Return its files."""
    kept = cache_directory() / "benchmarks" / "beanstalkd"
    if not (kept / "source").is_dir():
        shutil.rmtree(kept, ignore_errors=True)
        kept.mkdir(parents=True)
        shell(DEBIAN_SOURCE, kept)
    shutil.copytree(kept / "source", tree)
    return _code_files(tree, "*.c")


def _code_files(tree: Path, pattern: str) -> list[str]:
    return sorted(file.relative_to(tree).as_posix() for file in tree.glob(pattern) if "test" not in file.name)


def code_lines(tree: Path, names: Iterable[str]) -> list[Statement]:
    """Return the lines that the gate would call changed if these files were new."""
    return [
        (name, line)
        for name in names
        if (language := language_of(name))
        for line in changed_lines(language, b"", (tree / name).read_bytes())
    ]


def drawn(lines: Iterable[Statement], seed: int) -> list[Statement]:
    return sorted(lines, key=lambda line: hashlib.sha256(f"{seed} {line}".encode()).digest())[:CHANGED_LINES]


def watch_of(lines: Iterable[Statement], tree: Path, program: str, directory: Path) -> LineBreakpoints:
    """Prepare breakpoints in ``directory``, as the gate would for a change to these lines."""
    changed: dict[str, list[int]] = {}
    for name, line in lines:
        changed.setdefault(name, []).append(line)
    watch = LineBreakpoints(changed, Build(tree, products=[program]))
    watch.prepare(RunSpec(env="process"), [tree / program], directory)
    return watch
