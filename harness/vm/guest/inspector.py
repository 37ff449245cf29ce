"""Waits until the kernel stops the world, and then runs the host's command in it."""

from __future__ import annotations

import os
import pty
import select
import subprocess
import termios
from contextlib import suppress
from pathlib import Path

import msgspec

from harness.live import guest_kernel
from harness.vm.guest import host
from harness.vm.messages import RUN_DIRECTORY, Command, Kind

WAIT_S = 0.02
"""as long as the kernel waits for the host's input, so that the command's time passes about as fast as the user's"""
NOT_FOUND = 127


def main() -> None:
    guest_kernel.tell("wait-for-stop")
    _release_file_systems()
    host.send(Kind.STOPPED)
    command = msgspec.json.decode(host.receive()[1], type=Command)
    try:
        status = _run(command)
    except OSError as e:
        host.send(Kind.OUTPUT, f"{command.words[0]}: {e.strerror}\n".encode())
        status = NOT_FOUND
    host.send(Kind.ENDED, str(status).encode())
    guest_kernel.tell("exit")


def _release_file_systems() -> None:
    """Let the FUSE servers go on, or the nodes' data could not be read. They only act when they are asked."""
    for descriptor in Path("/proc").glob("[0-9]*/fd/*"):
        with suppress(OSError):
            if descriptor.readlink() == Path("/dev/fuse"):
                guest_kernel.tell(f"release {descriptor.parts[2]}")


def _run(command: Command) -> int:
    if command.terminal:
        from_command, their_output = pty.openpty()
        termios.tcsetwinsize(their_output, command.terminal)
        their_input, to_command = os.dup(their_output), from_command
    else:
        from_command, their_output = os.pipe()
        their_input, to_command = os.pipe()
    process = subprocess.Popen(
        command.words,
        cwd=RUN_DIRECTORY,
        env=command.variables,
        stdin=their_input,
        stdout=their_output,
        stderr=their_output,
        preexec_fn=(lambda: os.login_tty(0)) if command.terminal else None,  # noqa: PLW1509 (there is no other thread)
    )
    os.close(their_input)
    os.close(their_output)
    _relay(process, to_command, from_command)
    return process.wait()


def _relay(process: subprocess.Popen[bytes], to_command: int, from_command: int) -> None:
    """Pass input and output on until the command has ended."""
    os.set_blocking(to_command, False)
    unwritten, is_input_open = b"", True
    while True:
        has_ended = process.poll() is not None
        if select.select([from_command], [], [], WAIT_S)[0]:
            if not (output := _read(from_command)):
                return
            host.send(Kind.OUTPUT, output)
        elif has_ended:
            return
        if is_input_open and not unwritten and (message := host.receive_soon()):
            unwritten = message[1]
            if not unwritten and to_command != from_command:
                os.close(to_command)
                is_input_open = False
        with suppress(OSError):
            unwritten = unwritten[os.write(to_command, unwritten) :] if unwritten else b""


def _read(descriptor: int) -> bytes:
    with suppress(OSError):  # a terminal ends with an error
        return os.read(descriptor, 1 << 16)
    return b""
