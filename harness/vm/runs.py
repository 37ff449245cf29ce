"""Has a guest execute a run, and stores its files and its inputs on the host."""

from __future__ import annotations

import os
import pickle
import time
from pathlib import Path

import msgspec

from checkers.result import Result
from harness.planning.plan import Plan
from harness.running.recording.resource_use import Use
from harness.running.run import Outcome, describe, write_outcome
from harness.storage import guest_file
from harness.storage.guest_file import GuestRecord
from harness.storage.store import RESULTS_FILE, RUN_FILE, write_atomic
from harness.vm import build, copies, files, inputs
from harness.vm.machine import Machine
from harness.vm.messages import RUN_DIRECTORY, Kind, Order
from harness.vm.watchdog import GuestError

USED_MEMORY_SHARE = 0.5
"""A guest takes the host's memory only as it uses it. This share is assumed, to decide how many guests fit."""


def execute(planned: Plan, folder: Path, order: Order | None = None) -> Outcome:
    """Execute a run in a guest. If the guest dies or hangs, the verdict is unknown."""
    began, order = time.monotonic(), order or copies.order_of(planned)
    describe(planned, folder)
    described = (folder / RUN_FILE).read_bytes()
    machine = None
    try:
        with copies.started(planned, order) as machine:
            try:
                error = _collect(machine, folder)
            finally:
                record = record_of(planned, order, machine.inputs())
    except GuestError as e:
        if machine is None:  # it has not even booted
            raise
        (folder / "history.jsonl").touch()
        summary = {"operations": 0, "ok": 0, "world": {}}
        outcome = Outcome("unknown", [Result("unknown", "run", why=str(e))], summary, folder)
    else:
        if error is not None:
            raise error
        outcome = _outcome(folder)
    write_atomic(folder / RUN_FILE, described)  # The guest's copy lacks the project's commit.
    record.trace = outcome.summary["world"].get(guest_file.TRACE, "")
    record.history = inputs.checksum((folder / "history.jsonl").read_bytes())
    guest_file.write(folder, record)
    elapsed_s = round(time.monotonic() - began, 3)
    outcome.summary |= {"run_s": elapsed_s, "elapsed_s": elapsed_s}
    # A guest uses a whole CPU, and is never starved: its time stands still while it waits for one.
    memory_mb = int(USED_MEMORY_SHARE * machine.memory_mb)
    outcome.use = Use(elapsed_s, elapsed_s, memory_mb)
    write_outcome(outcome, planned.spec.seed)
    return outcome


def _collect(machine: Machine, folder: Path) -> Exception | None:
    """Store the files of a copy's run, and return the error that has ended it, if any."""
    error = None
    while True:
        kind, content = machine.receive()
        if kind == Kind.PIECE:
            files.store(content, folder)
        elif kind == Kind.ERROR:
            error = error_of(content, folder)
        elif content == b"0":
            return error
        else:
            raise GuestError(f"the harness in the guest died with status {content.decode()}")


def error_of(content: bytes, folder: Path) -> Exception:
    """Return the error that the guest has sent, with the host's paths."""
    kind, text, *notes = pickle.loads(content)  # noqa: S301 (the guest runs this code, with this user's rights)
    error: Exception = kind(text.replace(str(RUN_DIRECTORY), str(folder)))
    for note in notes:
        error.add_note(note)
    return error


def _outcome(folder: Path) -> Outcome:
    host_path = msgspec.json.encode(str(folder))[1:-1]
    written = msgspec.json.decode(
        (folder / RESULTS_FILE).read_bytes().replace(bytes(RUN_DIRECTORY), host_path)
    )
    results = msgspec.convert(written["results"], list[Result])
    return Outcome(written["verdict"], results, written["summary"], folder)


def record_of(planned: Plan, order: Order, read: set[str]) -> GuestRecord:
    """Describe the inputs of a run that has ``read`` these files."""
    kernel = build.kernel_path()
    variables = inputs.variables(planned.spec) | {"sys.path": os.pathsep.join(inputs.search_path)}
    return GuestRecord(
        seed=order.seed,
        kernel=f"{build.identity()} ({inputs.file_checksum(str(kernel), kernel.stat().st_ctime_ns)})",
        cpu=inputs.cpu(),
        schedule=planned.schedule,
        variables={
            name: inputs.checksum(value.encode(errors="replace")) for name, value in variables.items()
        },
        files=inputs.checksums(read),
    )
