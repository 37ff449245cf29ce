"""Executes a job on a Dask worker, in a copy of the submitter's files.

Campaigns and gates differ in how a worker gets that copy. A campaign sends the few files of a run with each task
(``cluster.py``). A gate sends its whole project once, and the worker builds it (``project_copies.py``).
"""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import chdir, contextmanager
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple

import msgspec

from harness.campaigns.dask import variables
from harness.campaigns.dask.moved_paths import Moves
from harness.campaigns.failures.reruns import families
from harness.errors import UsageError
from harness.executing.jobs import Batch, Job, make_with_steps
from harness.live.leftovers import run_scratch
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.storage import node_data
from harness.storage.store import DROPPED, RESULTS_FILE, RUN_FILE
from harness.storage.used_files import relocate

Files = tuple[tuple[str, bytes], ...]
"""Each file is a pair of its relative path and its content."""
Wrapper = Callable[[Callable[[], Any]], Any]
"""A wrapper is given a job's execution as a function. It calls that, and returns the job's outcome."""


class Copy(NamedTuple):
    """A worker's copy of the submitter's files."""

    moves: Moves
    """from the submitter's paths to the worker's"""
    directory: Path
    """where jobs start"""
    imports: Sequence[str] = ()
    """the directories from which Python imports first"""


@contextmanager
def inside(copy: Copy) -> Iterator[None]:
    """Work in a copy. Call this only in a subprocess of a worker, because the imports and variables stay changed."""
    variables.remove()
    sys.path[:0] = [directory for directory in copy.imports if directory not in sys.path]
    with chdir(copy.directory):
        yield


def needs_of(spec: RunSpec) -> tuple[object, ...]:
    """Return the parts of a run that decide whether a worker can execute it, so that each is asked only once."""
    faults = () if spec.simulated else sorted(families(spec))
    return spec.system, spec.bin, spec.env, *faults


def obstacle_to(copy: Copy, spec: RunSpec) -> str:
    """Return why this worker cannot execute a run, or "" if it can."""
    try:
        with inside(copy):
            make_plan(spec)
    except (UsageError, OSError) as e:
        return str(e)
    return ""


def execute(copy: Copy, job: Job | Batch, around: Wrapper | None = None) -> tuple[Any, Files]:
    """Execute a job in a scratch directory, and return its outcome and its files. Call this ``inside`` the copy."""
    with run_scratch() as scratch:
        folder = Path(scratch)
        work = job.work if isinstance(job, Batch) else partial(make_with_steps, job, folder)
        outcome = around(work) if around else work()
        _move_records(folder, copy.moves.reversed())
        return outcome, files_of_run(folder)


def _move_records(folder: Path, back: Moves) -> None:
    """Make a run's records name the submitter's files, so that it can be checked and replayed there."""
    if (record := folder / RUN_FILE).is_file():
        described = msgspec.yaml.decode(record.read_bytes())
        record.write_bytes(msgspec.yaml.encode(back.value(described)))
    relocate(folder, back.text)


def files_of_run(folder: Path) -> Files:
    """Return the files of a run that are sent back."""
    # A run without results was aborted. Its history and trace may be huge, so do not send them back.
    judged = (folder / RESULTS_FILE).is_file()
    left_out = () if judged else DROPPED
    node_data.delete(folder)  # it may be far too large to send
    paths = sorted(path for path in folder.rglob("*") if path.is_file() and path.name not in left_out)
    return tuple((path.relative_to(folder).as_posix(), path.read_bytes()) for path in paths)


def write_files(folder: Path, files: Files) -> None:
    for name, content in files:
        path = folder / name
        path.parent.mkdir(parents=True, exist_ok=True)
        path.write_bytes(content)
