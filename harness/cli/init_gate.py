"""Writes the GitHub workflow that runs the gate, for each kind of system."""

from __future__ import annotations

import shlex
from typing import NamedTuple

from harness.cli.init_templates import INSTALLED, publishing
from harness.errors import UsageError
from harness.planning.traits import traits_of
lazy from harness.planning.spec import RunSpec
lazy from harness.planning.system_registry import under_test
lazy from harness.systems.compose.project import is_compose

FILE = ".github/workflows/splitbrain-gate.yaml"
WORKFLOW = """\
# Decides whether a pull request can be merged.
# SPLITBRAIN is a pip requirement: git+https://..., or a local wheel.
name: splitbrain gate
on: pull_request
permissions:
  contents: read
env:
  SPLITBRAIN: {installed}
jobs:
  gate:
    runs-on: ubuntu-latest
    timeout-minutes: {minutes}
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0  # the gate needs the base commit
          submodules: recursive
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
{steps}\
      - run: |
          # Compare with the commit into which GitHub has merged the pull request.
          base=origin/$GITHUB_BASE_REF
          if [ "$(git rev-parse HEAD)" = "$GITHUB_SHA" ]; then base=HEAD^; fi
          {prefix}splitbrain gate --base "$base" {flags} --junit junit.xml --summary summary.md
{publishing}"""
AS_ROOT = """\
# sudo drops the job's variables, so they reach the gate through a pipe.
          exec < <(env -0) sudo \\
            perl -0e '/(.*?)=(.*)\\0/s and $ENV{$1} = $2 while <STDIN>; exec @ARGV or die "$ARGV[0]: $!"' \\
            """


class Kind(NamedTuple):
    """What a kind of system needs: the job's time limit, its steps to install, and a prefix for its command."""

    minutes: int
    steps: str
    prefix: str = "exec "
    """With ``exec``, the gate itself gets the signal that cancels a job."""


PROTOCOL = Kind(
    15,
    """\
      - run: pip install "$SPLITBRAIN"
      # If the protocol imports your project, install it with -e, so that the base can load its own code:
      # - run: pip install -e .
""",
)
STACK = Kind(
    75,
    """\
      - run: pip install "$SPLITBRAIN"
      # Also install what your drivers and checks import.
""",
)
PROCESSES = Kind(
    30,
    """\
      - run: sudo apt-get update && sudo apt-get install -y fuse3 gcc libc6-dev  # for disk and clock faults
      - run: pip install "$SPLITBRAIN"
      # Also install your compiler, and what the client file imports. Network faults need root.
""",
    AS_ROOT,
)


GUEST = Kind(
    50,
    """\
      - run: sudo apt-get update && sudo apt-get install -y fuse3 flex bison bc
      - run: pip install "$SPLITBRAIN"
      - id: kernel
        run: echo "name=$(splitbrain vm name)" >> "$GITHUB_OUTPUT"
      - uses: actions/cache/restore@v5
        id: cached
        with:
          path: ~/.cache/splitbrain/kernels
          key: splitbrain-${{ steps.kernel.outputs.name }}
      - run: splitbrain vm build --download
      - uses: actions/cache/save@v5  # now, because a failed job would not save it
        if: steps.cached.outputs.cache-hit != 'true'
        with:
          path: ~/.cache/splitbrain/kernels
          key: splitbrain-${{ steps.kernel.outputs.name }}
      # Also install your compiler, and what the client file imports.
""",
)


def workflow(kind: Kind, **flags: str | None) -> dict[str, str]:
    """Return the workflow by its path. The gate gets those ``flags`` that have a value. Raises UsageError."""
    words = [word for name, value in flags.items() if value for word in (f"--{name}", value)]
    for word in words:
        if not word.isprintable() or "${{" in word:
            raise UsageError(f"init: {word!r}: expected one line without a GitHub expression")
    parts = {"installed": INSTALLED, "flags": shlex.join(words), "publishing": publishing("splitbrain-gate")}
    return {FILE: WORKFLOW.format(**parts, **kind._asdict())}


def of_existing(
    system: str | None, program: str | None, checks: str | None, build: str | None, env: str | None = None
) -> dict[str, str]:
    """Return the workflow for a system or a ``--bin`` program that the user has. Raises UsageError."""
    if bool(system) == bool(program):
        raise UsageError("init: expected either --system or --bin")
    kind = PROCESSES
    if system and is_compose(system):
        kind = STACK
    elif system and under_test(RunSpec(system=system)).can_simulate:
        kind = PROTOCOL
    if env is not None:
        if not traits_of(env).is_guest or kind is not PROCESSES:
            raise UsageError("init: --env: expected `vm`, with a client file or a --bin program")
        kind = GUEST
    return workflow(kind, system=system, bin=program, checks=checks, build=build, env=env)
