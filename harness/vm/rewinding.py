"""Repeats a guest's run up to a moment, stops the world there, and runs a command in it."""

from __future__ import annotations

import os
import select
import shutil
import sys
import termios
import tty
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path

import msgspec

from harness.errors import UsageError
from harness.planning.plan import Plan
from harness.planning.spec import SECOND
from harness.storage import guest_file
from harness.vm import copies, inputs, messages
from harness.vm.machine import Machine
from harness.vm.messages import Command, Kind
from harness.vm.runs import error_of, record_of

STDIN = 0
SIGNALLED = 128
"""A shell reports a signal as this plus its number."""


def run_at(
    planned: Plan, folder: Path, moment_ns: int, command: str | None, warn: Callable[[Sequence[str]], None]
) -> int:
    """Run a shell command, or else a shell, at a moment of the run in ``folder``, and return its exit status.

    ``warn`` gets the inputs that have changed since that run, if any. Raises UsageError.
    """
    order = copies.order_of(planned)._replace(stop_ns=max(1, moment_ns))
    # It cannot be used again, because its stream may hold input that the command has not read.
    with copies.started(planned, order) as machine, closing(machine):
        kind, content = machine.receive()
        if kind == Kind.ERROR:
            raise error_of(content, folder)
        if kind != Kind.STOPPED:
            raise UsageError(f"replay: --until: the run ended before {moment_ns / SECOND:g} s")
        recorded, now = guest_file.read(folder), record_of(planned, order, machine.inputs())
        assert recorded is not None
        if changed := guest_file.changed_inputs(recorded, now) + guest_file.newly_read(recorded, now):
            warn(changed)
        machine.watchdog.is_on = False
        return _converse(machine, _command(planned, command))


def _command(planned: Plan, command: str | None) -> Command:
    variables = inputs.variables(planned.spec)
    words = [shutil.which("bash") or "sh"] if command is None else ["sh", "-c", command]
    if not (os.isatty(STDIN) and sys.stdout.isatty()):
        return Command(words, variables)
    columns, rows = shutil.get_terminal_size()
    return Command(words, variables | {"TERM": os.environ.get("TERM", "dumb")}, (rows, columns))


def _converse(machine: Machine, command: Command) -> int:
    """Connect this process's input and output to the command, and return its exit status."""
    machine.send(messages.encode(Kind.COMMAND, msgspec.json.encode(command)))
    sources = [machine.fileno(), STDIN]
    with _raw_input(is_wanted=command.terminal is not None):
        while True:
            if machine.fileno() in select.select(sources, [], [])[0]:
                kind, content = machine.receive()
                if kind == Kind.ENDED:
                    return int(content) if int(content) >= 0 else SIGNALLED - int(content)
                sys.stdout.buffer.write(content)
                sys.stdout.flush()
            elif select.select([machine], [machine], [])[1]:  # a command that does not read must not block us
                typed = os.read(STDIN, 4096)
                machine.send(messages.encode(Kind.INPUT, typed))
                if not typed:
                    sources.remove(STDIN)


@contextmanager
def _raw_input(*, is_wanted: bool) -> Iterator[None]:
    """Leave echo and Ctrl-C to the guest's terminal."""
    if not is_wanted:
        yield
        return
    before = termios.tcgetattr(STDIN)
    tty.setraw(STDIN)
    try:
        yield
    finally:
        termios.tcsetattr(STDIN, termios.TCSADRAIN, before)
