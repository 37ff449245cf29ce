"""Extends the probes of this process (harness/sim/probes.py) to workers that cannot see its files."""

from __future__ import annotations

import json
import os
from functools import cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any, NamedTuple

from harness.live.leftovers import run_scratch
from harness.sim import probes, triggers

DEFINITIONS = (probes.STATEMENTS_FILE, probes.SITES_FILE, triggers.TRIGGERS_FILE)
MARKS = (probes.MARKS_FILE, triggers.MARKS_FILE)


class Wanted(NamedTuple):
    """The content of the files that define the probes, and the size of those that mark them."""

    definitions: dict[str, Any]
    sizes: dict[str, int]


class Seen(NamedTuple):
    """The marks of a worker, and the runs that have met a trigger since its last report."""

    marks: dict[str, bytes]
    runs: list[Any]


def _directory() -> Path | None:
    name = os.environ.get(probes.VARIABLE)
    return Path(name) if name else None


def wanted() -> Wanted | None:
    """Return the probes of this process; None if it has none."""
    if (directory := _directory()) is None:
        return None
    definitions = {name: json.loads((directory / name).read_bytes()) for name in DEFINITIONS}
    return Wanted(definitions, {name: (directory / name).stat().st_size for name in MARKS})


@cache
def _scratch() -> TemporaryDirectory[str]:
    return run_scratch()


def install(asked: Wanted) -> None:
    """Probe the runs of this worker. It keeps the first probes that it gets."""
    directory = Path(_scratch().name)
    if _directory() == directory:
        return
    for name, content in asked.definitions.items():
        (directory / name).write_text(json.dumps(content), "ascii")
    for name, size in asked.sizes.items():
        (directory / name).write_bytes(bytes(size))
    os.environ[probes.VARIABLE] = str(directory)


def seen() -> Seen:
    """Return what this worker's probes have recorded."""
    directory = Path(_scratch().name)
    runs = []
    for file in directory.glob(f"*{triggers.RUNS_SUFFIX}"):
        runs += [json.loads(line) for line in file.read_bytes().splitlines()]
        file.unlink()
    return Seen({name: (directory / name).read_bytes() for name in MARKS}, runs)


def add(report: Seen) -> None:
    """Add a worker's report to the probes of this process. Others may set marks meanwhile, so none is cleared."""
    directory = _directory()
    assert directory is not None
    for name, marks in report.marks.items():
        with (directory / name).open("r+b") as file:
            for position in (position for position, mark in enumerate(marks) if mark):
                file.seek(position)
                file.write(b"\1")
    with (directory / f"remote{triggers.RUNS_SUFFIX}").open("a", encoding="ascii") as lines:
        lines.writelines(f"{json.dumps(run)}\n" for run in report.runs)
