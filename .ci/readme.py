"""Runs the README's commands, and builds the images by both routes. .ci/stranger provides the machine.

The commands are taken from the README. ``KNOWN`` says where each runs and what it must do, or why it cannot run.
A command that ``KNOWN`` lacks is an error.
"""

from __future__ import annotations

import argparse
import os
import re
import shutil
import signal
import subprocess
import sys
import time
from dataclasses import dataclass
from pathlib import Path

CLONE = Path(__file__).resolve().parents[1]
PROGRAMS = {
    "splitbrain",
    "make",
    "pip",
    "pipx",
    "uv",
    "python",
    "pytest",
    "docker",
    "git",
    "sudo",
    ".",
    "source",
    "cd",
    "export",
}
"""words that begin a command, even if this machine has no such program"""
FENCED = re.compile(r"^```(\w*)\n(.*?)^```$", re.MULTILINE | re.DOTALL)
PASSAGE = re.compile(rf"{FENCED.pattern}|((?:^ {{4}}[^\n]+\n)+)|`([^`]+)`", FENCED.flags)
"""a fenced block, an indented block, or code in a sentence"""


@dataclass(frozen=True)
class Expected:
    """What a command must do."""

    where: str = CLONE.name
    """its directory, beside the clone"""
    status: int = 0
    shows: str = ""
    """a pattern that its output must contain"""
    first: str = "true"
    """a command that prepares its shell"""
    then: str = ""
    """a further command that must succeed"""
    minutes: int = 10


KNOWN: dict[str, Expected | str] = {
    r"git clone .*": "the machine starts with a clone of this commit",
    r"cd splitbrain": "commands run in the clone",
    r"(\.|source) \.venv/bin/activate": "the commands run in the environment that uv made",
    r"pip install( \.| PATH_TO_THE_CLONE)?": "uv does this first, in an environment without pip",
    r"make (demo|fleet-demo)": Expected(),
    r"make docs": "tests/docs/test_site.py builds the site",
    r"make test": Expected(shows=r"\d+ passed", minutes=60),
    r"splitbrain test --bug short-read-quorum .*": Expected("first", 1, "Stale read"),
    r"splitbrain run protocols( --env \w+)?": Expected(minutes=20),
    r"splitbrain hunt --system examples/shop/.*": Expected("shop", 1, "charged_once", minutes=20),
    r"mkdir example && cd example": Expected("."),
    r"splitbrain init": Expected("example"),
    r"splitbrain run splitbrain/campaign\.yaml": Expected("example", 1, "older value"),
}
"""the pattern of a command -> what it must do, or why it is not run"""

BUILD = """set -ex
echo 'services: {app: {image: "debian:bookworm-slim", command: sleep 900, init: true}}' >compose.yaml
splitbrain test --env docker --nodes 3 --nemesis partition --time-limit 12 --seed 1
splitbrain test --system compose.yaml --time-limit 2
for image in splitbrain-node splitbrain-system; do
  docker history --no-trunc $(docker images -q $image) | grep "$1"
done
"""
WITHOUT_APT = """mkdir -p bin && ln -sf /usr/bin/* bin && rm bin/apt*
PATH=$(echo "$PATH" | sed -E "s#:(/usr)?/bin##g"):$PWD/bin
"""
INSIDE, OUTSIDE = "images with apt inside them", "images with this machine's apt"
SCRIPTS = {
    INSIDE: f"{WITHOUT_APT}set -- 'apt-get install'\n{BUILD}",
    OUTSIDE: f"set -- 'dpkg --unpack'\n{BUILD}",
}
REMOVE_IMAGES = "docker rmi $(docker images --format '{{.Repository}}:{{.Tag}}' 'splitbrain-*')"
INSTALL = "uv venv ../venv && uv pip install --python ../venv . && ! ../venv/bin/python -m pip --version"


def commands(readme: str) -> list[str]:
    """Return the commands of a page in order, each once and without its comment.

    If one line of a block is a command, all are.
    """
    found: list[str] = []
    for language, block, indented, inline in PASSAGE.findall(readme):
        text = block if language in ("", "sh", "bash", "console") else ""
        text += indented + (inline.replace("\n", " ") if len(inline.split()) > 1 else "")
        lines = [
            re.sub(r"^\s*\$ |(^|\s)#.*", "", line).split() for line in text.replace("\\\n", "").splitlines()
        ]
        if language in ("sh", "bash") or any(map(_is_command, lines)):
            found += [" ".join(words) for words in lines if words]
    return list(dict.fromkeys(found))


def _is_command(words: list[str]) -> bool:
    """Tell a command from sample output and from other code."""
    first = next((word for word in words if not re.match(r"[A-Z_]+=", word)), "")
    is_script = first.startswith(("./", ".venv/", ".ci/")) or first.endswith(".sh")
    return first in PROGRAMS or is_script or shutil.which(first, path=os.defpath) is not None


def expected(command: str) -> Expected | str | None:
    """Return what ``KNOWN`` says about a command."""
    return next((entry for pattern, entry in KNOWN.items() if re.fullmatch(pattern, command)), None)


def attempt(script: str, wanted: Expected, directory: Path, log: Path) -> str:
    """Run a script with its output in ``log``. Return how it failed, or ""."""
    with log.open("w") as output:
        shell = subprocess.Popen(
            ["sh", "-c", script], cwd=directory, stdout=output, stderr=output, start_new_session=True
        )
    try:
        status = shell.wait(60 * wanted.minutes)
    except subprocess.TimeoutExpired:
        os.killpg(shell.pid, signal.SIGKILL)
        shell.wait()
        return f"no end within {wanted.minutes} minutes"
    text = log.read_text(errors="replace")
    if status != wanted.status:
        return f"exit code {status}, expected {wanted.status}"
    if status and "Traceback (most recent call last)" in text:
        return "a traceback"
    if not re.search(wanted.shows, text):
        return f"the output lacks {wanted.shows!r}"
    return attempt(wanted.then, Expected(), directory, log.with_suffix(".then")) if wanted.then else ""


def passes(command: str, wanted: Expected, logs: Path) -> bool:
    """Run a command beside the examples that it names, and print the result."""
    directory = CLONE.parent / wanted.where
    directory.mkdir(exist_ok=True)
    if directory != CLONE and "examples/" in command:
        shutil.copytree(CLONE / "examples", directory / "examples", dirs_exist_ok=True)
    log, began = logs / f"{re.sub(r'[^a-z0-9]+', '-', command)[:80]}.log", time.monotonic()
    failure = attempt(f"{wanted.first} || exit 99\n{SCRIPTS.get(command, command)}", wanted, directory, log)
    print(f"{'FAILED' if failure else 'passed':8} {command} ({time.monotonic() - began:.0f} s)", flush=True)
    if failure:
        print(*log.read_text(errors="replace").splitlines()[-40:], failure, sep="\n", flush=True)
    return not failure


def main() -> int:
    """Return 0 if every command is known, and every chosen one does what it must."""
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", default="", metavar="REGEX", help="run only the commands that contain this")
    parser.add_argument("--skip", default="$^", metavar="REGEX", help="leave out those that contain this")
    parser.add_argument("--list", action="store_true", help="run nothing")
    parser.add_argument("--logs", type=Path, help="the directory for the commands' output")
    flags = parser.parse_args()
    if not (flags.list or flags.logs):
        parser.error("run .ci/stranger, or pass --list")
    readme = (CLONE / "README.md").read_text()
    # The first route's images are removed, so that the README's commands find none.
    plan = {
        INSIDE: Expected("images", then=REMOVE_IMAGES),
        **{command: expected(command) for command in commands(readme)},
        OUTSIDE: Expected("images"),
    }
    chosen = {}
    for command, entry in plan.items():
        if entry is None:
            print(f"UNKNOWN  {command}: add it to KNOWN in .ci/readme.py")
        elif isinstance(entry, str):
            print(f"not run  {command}: {entry}")
        elif re.search(flags.only, command) and not re.search(flags.skip, command):
            chosen[command] = entry
        else:
            print(f"left out {command}")
    if flags.list or None in plan.values():
        print(*(f"to run   {command}" for command in chosen), sep="\n")
        return int(None in plan.values() or not chosen)
    if not passes(INSTALL, Expected(), flags.logs):
        return 1
    os.environ["PATH"] = f"{CLONE.parent / 'venv' / 'bin'}:{os.environ['PATH']}"
    results = [passes(command, entry, flags.logs) for command, entry in chosen.items()]
    return int(not all(results))


if __name__ == "__main__":
    sys.exit(main())
