"""Writes the GitHub workflows that gate each pull request and hunt every night, for each kind of system."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple

from harness.errors import UsageError
from harness.planning.traits import traits_of
lazy from harness.planning.spec import RunSpec
lazy from harness.planning.system_registry import under_test
lazy from harness.systems.compose.project import is_compose

GATE_FILE = ".github/workflows/splitbrain-gate.yaml"
HUNT_FILE = ".github/workflows/splitbrain-hunt.yaml"
HUNT_MINUTES = 120
"""This is the time limit of the nightly job."""

GATE = """\
# Decides whether a pull request can be merged. splitbrain.toml says what is tested.
name: splitbrain gate
on: [pull_request, merge_group]
{job}\
      - run: |
          # Compare with the commit into which GitHub has merged the pull request.
          base=origin/$GITHUB_BASE_REF
          if [ "$(git rev-parse HEAD)" = "$GITHUB_SHA" ]; then base=HEAD^; fi
          {prefix}splitbrain gate --base "${{QUEUE_BASE:-$base}}"{system} --junit junit.xml --summary summary.md
        env:
          QUEUE_BASE: ${{{{ github.event.merge_group.base_sha }}}}  # set only in a merge queue
      - name: Copy the results without secrets
        if: always()
        run: splitbrain export --artifact "$RUNNER_TEMP/artifact" --include junit.xml --include summary.md
      - run: cat "$RUNNER_TEMP/artifact/summary.md" >> "$GITHUB_STEP_SUMMARY" || true
        if: always()
{upload}"""
HUNT = """\
# Searches the default branch for failures. splitbrain.toml says what is tested, and for how long.
name: splitbrain hunt
on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
{job}\
      - uses: actions/cache/restore@v5  # the failures of earlier nights, which are retried first
        with:
          path: {store}/known
          key: {artifact}-known-${{{{ github.run_id }}}}-${{{{ github.run_attempt }}}}
          restore-keys: {artifact}-known-
      - run: |
          {prefix}splitbrain hunt{system}
      - uses: actions/cache/save@v5
        if: always()
        with:
          path: {store}/known
          key: {artifact}-known-${{{{ github.run_id }}}}-${{{{ github.run_attempt }}}}
      - name: Copy the results without secrets
        if: always()
        run: splitbrain export --artifact "$RUNNER_TEMP/artifact" --include {store}/latest/summary.md
      - run: cat "$RUNNER_TEMP/artifact/summary.md" >> "$GITHUB_STEP_SUMMARY" || true
        if: always()
{upload}"""
JOB = """\
permissions:
  contents: read
env:
  SPLITBRAIN: {requirement}  # a pip requirement: git+https://..., or a local wheel
jobs:
  {name}:
    runs-on: ubuntu-latest
    timeout-minutes: {minutes}
{matrix}\
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0  # to compare with other commits
          submodules: recursive
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
{steps}"""
MATRIX = """\
    strategy:
      fail-fast: false
      matrix:
        system: {names}
    env:
      SYSTEM: ${{{{ matrix.system }}}}
"""
UPLOAD = """\
      - uses: actions/upload-artifact@v6
        if: always()
        with:
          name: {artifact}
          path: ${{{{ runner.temp }}}}/artifact
"""
AS_ROOT = """\
# sudo drops the job's variables, so they reach Splitbrain through a pipe.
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
      # Also install what the client file and the checks import. Network faults need root.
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
      # Also install what the client file and the checks import.
""",
)


def kind_of(settings: Mapping[str, Any]) -> Kind:
    """Return the kind of the system that has these settings. Raises UsageError."""
    system = settings.get("system")
    kind = PROCESSES
    if system and is_compose(system):
        kind = STACK
    elif system and under_test(RunSpec(system=system)).can_simulate:
        kind = PROTOCOL
    if traits_of(settings.get("env", "")).is_guest:
        if kind is not PROCESSES:
            raise UsageError("init: --env: `vm` needs a client file or a --bin program")
        kind = GUEST
    return kind


def for_all(kinds: Sequence[Kind]) -> Kind:
    """Return a kind of job in which each of these systems can be tested."""
    widest = next(kind for kind in (GUEST, PROCESSES, STACK, PROTOCOL) if kind in kinds)
    prefix = AS_ROOT if PROCESSES in kinds else widest.prefix
    return Kind(max(kind.minutes for kind in kinds), widest.steps, prefix)


def workflows(
    kind: Kind, requirement: str, store: str, own_steps: str = "", systems: Sequence[str] = ()
) -> dict[str, str]:
    """Return both workflows by their paths.

    ``requirement`` is what pip installs, and ``store`` the name of the store. ``own_steps`` set up the project's
    language. Each of several ``systems`` gets a job of its own.
    """
    matrix = MATRIX.format(names=json.dumps(systems)) if systems[1:] else ""
    files = {}
    for name, path, template, minutes in (
        ("gate", GATE_FILE, GATE, kind.minutes),
        ("hunt", HUNT_FILE, HUNT, HUNT_MINUTES),
    ):
        steps = kind.steps + own_steps
        artifact = f"splitbrain-{name}" + ("-${{ matrix.system }}" if matrix else "")
        files[path] = template.format(
            job=JOB.format(requirement=requirement, name=name, minutes=minutes, matrix=matrix, steps=steps),
            store=store,
            prefix=kind.prefix,
            system=' --system "$SYSTEM"' if matrix else "",
            artifact=artifact,
            upload=UPLOAD.format(artifact=artifact),
        )
    return files
