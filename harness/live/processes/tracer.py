"""Traces the nodes of one cluster, to give their programs fake clocks, breakpoints (only on x86-64) or both.

This standalone script has two arguments, and either may be empty: a directory with the files ``PLAN`` and ``LOG``,
which several clusters may share, and the library of faults/clock_tracer.c. Its standard input is a socket. Before a
child of the harness executes a node's program, it sends its pid and the end of a pipe there, and waits until the
script closes that pipe. So the script is no part of a node: faults do not reach it, and the nodes remain the
harness's children.

Each line of ``PLAN`` is a breakpoint: ``OFFSET BYTE LINES PATH``. It has the offset in a program or library, the byte
that belongs there, and the numbers that stand for its source lines. Without those, it is the empty function that the
dynamic loader calls when it has mapped libraries.

| line of ``LOG`` | meaning |
|---|---|
| `armed PATH` | a process had the breakpoints of this file |
| `ran LINE` | a thread has reached this line. No process gets its breakpoints any more |
| `refused REASON` | a process ran without its breakpoints |

Without fake clocks, once all lines have run, each thread is released at its next stop, and no new process is traced.
"""

from __future__ import annotations

import ctypes
import os
import signal
import socket
import sys
from contextlib import suppress
lazy import fcntl

PLAN, LOG = "plan", "log"
ARMED, RAN, REFUSED = "armed", "ran", "refused"
NO_LINES = "-"
TRAP = b"\xcc"

# from linux/ptrace.h, linux/wait.h and sys/user.h
CONTINUE, GET_REGISTERS, SET_REGISTERS, DETACH, SEIZE, LISTEN = 7, 12, 13, 17, 0x4206, 0x4208
FOLLOW_FORK, FOLLOW_VFORK, FOLLOW_CLONE, FOLLOW_EXEC, KILL_ON_EXIT = 2, 4, 8, 16, 1 << 20
OPTIONS = FOLLOW_FORK | FOLLOW_VFORK | FOLLOW_CLONE | FOLLOW_EXEC | KILL_ON_EXIT
EVENT_EXEC, EVENT_STOP = 4, 128
ALL_THREADS = 0x40000000
Registers = ctypes.c_uint64 * 27
INSTRUCTION, STACK = 16, 19
WORD_BYTES = 8


class Breakpoint:
    """A line of ``PLAN``."""

    def __init__(self, path: str, offset: int, original: bytes, lines: frozenset[int]) -> None:
        self.path = path
        self.offset = offset
        self.original = original
        self.lines = lines

    def __str__(self) -> str:
        lines = ",".join(map(str, sorted(self.lines))) or NO_LINES
        return f"{self.offset} {self.original.hex()} {lines} {self.path}"

    @classmethod
    def parse(cls, text: str) -> Breakpoint:
        offset, original, lines, path = text.split(" ", 3)
        numbers = () if lines == NO_LINES else map(int, lines.split(","))
        return cls(path, int(offset), bytes.fromhex(original), frozenset(numbers))


def read_plan(directory: str) -> list[Breakpoint]:
    return list(map(Breakpoint.parse, _lines_of(f"{directory}/{PLAN}")))


def read_log(directory: str, kind: str) -> list[str]:
    """Return what follows the word ``kind`` in the lines of the log."""
    entries = (line.partition(" ") for line in _lines_of(f"{directory}/{LOG}"))
    return [text for word, _, text in entries if word == kind]


def write_log(directory: str, kind: str, text: object) -> None:
    with open(f"{directory}/{LOG}", "ab", buffering=0) as log:  # noqa: PTH123 (pathlib is slow to import)
        log.write(os.fsencode(f"{kind} {text}\n"))


def pending_lines(directory: str, plan: list[Breakpoint]) -> set[int]:
    """Return the lines that have not run yet."""
    return {line for one in plan for line in one.lines}.difference(map(int, read_log(directory, RAN)))


def _lines_of(path: str) -> list[str]:
    with open(path, "rb") as file:  # noqa: PTH123
        return os.fsdecode(file.read()).split("\n")[:-1]


def _process_of(thread: int) -> int:
    return next(int(line.split()[1]) for line in _lines_of(f"/proc/{thread}/status") if line[:5] == "Tgid:")


class Memory:
    """The memory of the process that has this thread. It stays open, as a process may hide its memory later."""

    def __init__(self, thread: int) -> None:
        self.descriptor = os.open(f"/proc/{thread}/mem", os.O_RDWR)
        self.breakpoints: dict[int, Breakpoint] = {}
        """by address, with those that have been removed: another thread may have hit one just before"""
        self.addresses: dict[int, list[int]] = {}
        """those of each line"""
        self.armed: set[int] = set()

    def scan(self, thread: int, plan: dict[str, list[Breakpoint]]) -> None:
        """Find the breakpoints in the files that are mapped now."""
        mappings = _lines_of(f"/proc/{thread}/maps")  # if they are hidden, the known breakpoints must stay
        self.breakpoints = {}
        for mapping in mappings:
            span, mode, offset, *_, path = mapping.split(maxsplit=5)
            if "x" in mode and path in plan:
                start, end = (int(address, 16) for address in span.split("-"))
                placed = ((start + one.offset - int(offset, 16), one) for one in plan[path])
                self.breakpoints.update((at, one) for at, one in placed if start <= at < end)
        self.armed = {address for address in self.breakpoints if self.read(address, 1) == TRAP}
        self.addresses = {}
        for address, one in self.breakpoints.items():
            for line in one.lines:
                self.addresses.setdefault(line, []).append(address)

    def read(self, address: int, size: int) -> bytes:
        return os.pread(self.descriptor, size, address)

    def arm(self, address: int) -> None:
        one = self.breakpoints[address]
        found = self.read(address, 1)
        if found not in (one.original, b""):  # it reads as empty once the process has been killed
            raise OSError(0, f"the code of {one.path} has changed")
        os.pwrite(self.descriptor, TRAP, address)
        self.armed.add(address)

    def disarm(self, address: int) -> None:
        os.pwrite(self.descriptor, self.breakpoints[address].original, address)
        self.armed.discard(address)


class Tracer:
    def __init__(self, directory: str, clock_library: str) -> None:
        self._directory = directory
        self._breakpoints = read_plan(directory) if directory else []
        self._clocks = ctypes.CDLL(clock_library) if clock_library else None
        self._plan: dict[str, list[Breakpoint]] = {}
        for one in self._breakpoints:
            self._plan.setdefault(one.path, []).append(one)
        self._pending: set[int] = set()
        self._memories: dict[int, Memory] = {}
        self._logged: set[tuple[str, object]] = set()
        self._libc = ctypes.CDLL(None, use_errno=True)
        self._libc.ptrace.argtypes = (ctypes.c_long, ctypes.c_long, ctypes.c_void_p, ctypes.c_void_p)

    def attach(self, pid: int) -> None:
        """Trace a process and its future descendants, unless nothing is left to do."""
        if self._breakpoints:
            self._pending = pending_lines(self._directory, self._breakpoints)
        if not self._pending and not self._clocks:
            return
        try:
            self._ptrace(SEIZE, pid, OPTIONS)
        except OSError as e:
            self._log(REFUSED, f"ptrace: {e.strerror}")

    def handle_stops(self) -> None:
        """Let all threads continue that have stopped."""
        while True:
            try:
                thread, status = os.waitpid(-1, os.WNOHANG | ALL_THREADS)
            except ChildProcessError:
                return
            if not thread:
                return
            if os.WIFSTOPPED(status):
                self._resume(thread, os.WSTOPSIG(status), status >> 16)
            else:
                self._forget(thread)

    def _resume(self, thread: int, number: int, event: int) -> None:
        if event == EVENT_STOP:  # a pause, its end, or the start of a thread
            # A forked child has copies of its parent's breakpoints, and may soon hide its memory.
            if self._breakpoints:
                with suppress(OSError):
                    self._memory_of(thread)
            self._libc.ptrace(CONTINUE if number == signal.SIGTRAP else LISTEN, thread, None, None)
            return
        if event == EVENT_EXEC and self._clocks:
            self._clocks.give_vdso(thread)
        if self._breakpoints:
            self._resume_with_breakpoints(thread, number, event)
        else:
            self._libc.ptrace(CONTINUE, thread, None, 0 if event else number)

    def _resume_with_breakpoints(self, thread: int, number: int, event: int) -> None:
        request, delivered = CONTINUE, 0 if event else number
        try:
            if event == EVENT_EXEC:
                self._forget(thread)
                self._arm(self._memory_of(thread))
            elif delivered == signal.SIGTRAP and (hit := self._undo_trap(thread)):
                delivered = 0  # whatever fails from here on, the program must not get our signal
                self._handle_hit(thread, hit)
            if not self._pending:
                memory = self._memory_of(thread)
                self._disarm_needless(memory, list(memory.armed))
                request = CONTINUE if self._clocks else DETACH
        except ProcessLookupError, FileNotFoundError:  # it has been killed
            pass
        except OSError as e:
            if self._libc.ptrace(GET_REGISTERS, thread, None, Registers()) == 0:  # so it is still alive
                self._log(REFUSED, f"breakpoints: {e.strerror}")
        self._libc.ptrace(request, thread, None, delivered)

    def _undo_trap(self, thread: int) -> int | None:
        """If a thread has hit a breakpoint, prepare it to go on as if there had been none, and return the address."""
        registers = Registers()
        self._ptrace(GET_REGISTERS, thread, registers)
        address: int = registers[INSTRUCTION] - len(TRAP)
        memory = self._memory_of(thread)
        if address not in memory.breakpoints:
            return None
        if memory.breakpoints[address].lines:
            memory.disarm(address)
            registers[INSTRUCTION] = address
        else:  # return from the loader's empty function, so that its breakpoint can stay
            registers[INSTRUCTION] = int.from_bytes(memory.read(registers[STACK], WORD_BYTES), "little")
            registers[STACK] += WORD_BYTES
        self._ptrace(SET_REGISTERS, thread, registers)
        return address

    def _handle_hit(self, thread: int, address: int) -> None:
        memory = self._memory_of(thread)
        if lines := memory.breakpoints[address].lines:
            self._note(lines)
        else:
            memory.scan(thread, self._plan)
            self._arm(memory)

    def _note(self, lines: frozenset[int]) -> None:
        """Log that these lines have run. A parent loses their breakpoints too, or each new child would hit them."""
        if new := self._pending & lines:
            self._pending -= new
            for line in new:
                self._log(RAN, line)
            for memory in self._memories.values():
                self._disarm_needless(memory, [at for line in new for at in memory.addresses.get(line, ())])

    def _is_needed(self, one: Breakpoint) -> bool:
        return not self._pending.isdisjoint(one.lines) if one.lines else bool(self._pending)

    def _arm(self, memory: Memory) -> None:
        for address, one in memory.breakpoints.items():
            if address not in memory.armed and self._is_needed(one):
                memory.arm(address)
                self._log(ARMED, one.path)

    def _disarm_needless(self, memory: Memory, addresses: list[int]) -> None:
        for address in addresses:
            if address in memory.armed and not self._is_needed(memory.breakpoints[address]):
                with suppress(OSError):  # the process has ended, or is unloading a library
                    memory.disarm(address)

    def _memory_of(self, thread: int) -> Memory:
        pid = _process_of(thread)
        if pid not in self._memories:
            self._memories[pid] = Memory(thread)
            self._memories[pid].scan(thread, self._plan)
        return self._memories[pid]

    def _forget(self, pid: int) -> None:
        if memory := self._memories.pop(pid, None):
            os.close(memory.descriptor)

    def _ptrace(self, request: int, thread: int, data: object) -> None:
        if self._libc.ptrace(request, thread, None, data) != 0:
            raise OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()))

    def _log(self, kind: str, text: object) -> None:
        if self._directory and (kind, text) not in self._logged:
            self._logged.add((kind, text))
            write_log(self._directory, kind, text)


def _attach_waiting(tracer: Tracer, harness: socket.socket) -> bool:
    """Answer the children that wait. Return False if the harness has gone."""
    while True:
        try:
            pid, pipes, _, _ = socket.recv_fds(harness, 32, 1)
        except BlockingIOError:
            return True
        if not pid:
            return False
        tracer.attach(int(pid))
        for pipe in pipes:
            os.close(pipe)


def main(directory: str, clock_library: str) -> None:
    events = {signal.SIGCHLD, signal.SIGIO}
    signal.pthread_sigmask(signal.SIG_BLOCK, events)
    harness = socket.socket(fileno=0)
    fcntl.fcntl(harness, fcntl.F_SETOWN, os.getpid())
    fcntl.fcntl(harness, fcntl.F_SETFL, os.O_ASYNC | os.O_NONBLOCK)
    tracer = Tracer(directory, clock_library)
    while _attach_waiting(tracer, harness):
        while signal.sigwait(events) == signal.SIGCHLD:
            tracer.handle_stops()


if __name__ == "__main__":
    main(*sys.argv[1:])
