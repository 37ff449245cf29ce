"""The supervisor of a node on its host: it lets the node outlive the connection that started it.

The host's Python runs this script, which imports nothing from the project:

    supervisor.py start FOLDER INCARNATION LIMIT COMMAND...   prints the node's pid and start time, or why it failed
    supervisor.py follow FOLDER INCARNATION OFFSET            streams events until the node exits or stdin closes

``start`` is idempotent per INCARNATION (the node's start count). A detached process waits for the node to exit. Each
incarnation has three files in FOLDER: ``claim`` (prevents a second start), ``pid`` (pid and start time) and ``exit``
(exit status). That process also writes the node's log, and cuts out its middle whenever it exceeds LIMIT bytes.

``follow`` prints these lines:

| line | what follows the letter |
|---|---|
| ``b`` | the host's boot id |
| ``p`` | the node's ports file |
| ``t`` | a line of the node's trace; streaming starts at byte OFFSET once the client sends ``g`` |
| ``c`` | this machine's monotonic clock; the client asks for it by sending ``c`` |
| ``x`` | JSON with the node's exit ``status`` (null if unknown) and the tail of its log (``words``) |
"""

from __future__ import annotations

import json
import os
import select
import subprocess
import sys
import threading
import time

POLL_S = 0.005
PATIENCE_S = 10.0
UNKNOWN_S = 1.0
"""if a node has ended and its supervisor writes no exit status for this long, the status counts as unknown"""
WORDS_BYTES = 4096
CHUNK = 1 << 18
DRAIN_S = 0.5
"""how long the log is still read after a node has ended, if its children keep it open"""
OMITTED = b"splitbrain: further bytes were left out here; raise SPLITBRAIN_NODE_LOG_MB to keep them\n"


def start_time(pid: int) -> str:
    """Return a process's start time in clock ticks since boot, or "" if it does not exist or is a zombie."""
    try:
        with open(f"/proc/{pid}/stat") as file:  # noqa: PTH123
            fields = file.read().rpartition(")")[2].split()
    except OSError:
        return ""
    return "" if fields[0] == "Z" else fields[19]


def read(path: str) -> bytes | None:
    try:
        with open(path, "rb") as file:  # noqa: PTH123
            return file.read()
    except OSError:
        return None


def write(path: str, text: str) -> None:
    """Write a file so that readers see all of it or nothing."""
    with open(path + ".new", "w") as file:  # noqa: PTH123
        file.write(text)
    os.rename(path + ".new", path)  # noqa: PTH104


def start(folder: str, incarnation: str, limit: int, command: list[str]) -> int:
    try:
        os.close(os.open(f"{folder}/claim-{incarnation}", os.O_CREAT | os.O_EXCL | os.O_WRONLY, 0o600))
    except FileExistsError:
        pass
    else:
        child = os.fork()
        if child == 0:
            os.setsid()
            if os.fork() == 0:
                supervise(folder, incarnation, limit, command)
            os._exit(0)
        os.waitpid(child, 0)
    deadline = time.monotonic() + PATIENCE_S
    while time.monotonic() < deadline:
        pid = read(f"{folder}/pid-{incarnation}")
        if pid is not None:
            sys.stdout.write(pid.decode() + "\n")
            return 0
        failed = read(f"{folder}/failed-{incarnation}")
        if failed is not None:
            sys.stdout.write(failed.decode() + "\n")
            return 1
        time.sleep(POLL_S)
    sys.stdout.write(f"the process did not start within {PATIENCE_S:g} s\n")
    return 1


def copy_log(pipe: int, path: str, limit: int) -> None:
    """Append what arrives on a pipe to a log, of which the first eighth and the last quarter of ``limit`` stay."""
    with open(path, "a+b", buffering=0) as log:  # noqa: PTH123
        while data := os.read(pipe, CHUNK):
            try:
                log.write(data)
                if (size := log.tell()) > limit:
                    beginning = os.pread(log.fileno(), limit // 8, 0)
                    end = os.pread(log.fileno(), limit // 4, size - limit // 4)
                    log.truncate(beginning.rfind(b"\n") + 1 or len(beginning))
                    log.write(OMITTED + end[end.find(b"\n", 0, -1) + 1 :])
            except OSError:  # the disk is full, but the node must not wait for that
                continue


def supervise(folder: str, incarnation: str, limit: int, command: list[str]) -> None:
    """Start the node and wait for its end."""
    nothing = os.open("/dev/null", os.O_RDWR)
    for fd in (0, 1, 2):
        os.dup2(nothing, fd)
    pipe, log = os.pipe()
    try:
        node = subprocess.Popen(
            command, stdin=nothing, stdout=nothing, stderr=log, cwd=folder, start_new_session=True
        )
    except OSError as e:
        write(f"{folder}/failed-{incarnation}", f"{command[0]}: {e.strerror}")
        return
    os.close(log)
    copying = threading.Thread(target=copy_log, args=(pipe, f"{folder}/stderr.log", limit), daemon=True)
    copying.start()
    write(f"{folder}/pid-{incarnation}", f"{node.pid} {start_time(node.pid)}")
    status = node.wait()
    copying.join(DRAIN_S)
    write(f"{folder}/exit-{incarnation}", str(status))


class Follower:
    """The ``follow`` command: streams one node process's ports, trace and exit status to stdout."""

    def __init__(self, folder: str, incarnation: str, offset: int) -> None:
        self.folder = folder
        self.incarnation = incarnation
        self.offset = offset
        self.going = False
        self.ports = False
        self.send(b"b" + (read("/proc/sys/kernel/random/boot_id") or b"?").strip() + b"\n")
        self.gone_since = 0.0
        pid, _, started = (read(f"{folder}/pid-{incarnation}") or b"0 -").decode().partition(" ")
        self.pid, self.started = int(pid), started

    def commands(self) -> bool:
        """Read and answer commands. Returns False at the end of input."""
        if not select.select([0], [], [], POLL_S)[0]:
            return True
        asked = os.read(0, 1024)
        for letter in asked:
            if letter == ord("c"):
                self.send(b"c%d\n" % time.monotonic_ns())
            self.going = self.going or letter == ord("g")
        return bool(asked)

    def send(self, data: bytes) -> None:
        while data:
            data = data[os.write(1, data) :]

    def trace(self) -> bool:
        """Send newly appended trace lines. Return whether any were sent, in which case more may be waiting."""
        try:
            with open(f"{self.folder}/trace-{self.incarnation}.jsonl", "rb") as file:  # noqa: PTH123
                file.seek(self.offset)
                data = file.read(CHUNK)
        except OSError:
            return False
        whole = data[: data.rfind(b"\n") + 1]
        if whole:
            self.send(b"".join(b"t" + line + b"\n" for line in whole.split(b"\n")[:-1]))
            self.offset += len(whole)
        return bool(whole)

    def poll(self) -> bool:
        """Send any new ports, trace lines and exit status. Return False once the exit status has been sent."""
        if not self.ports:
            ports = read(f"{self.folder}/ports-{self.incarnation}.json")
            if ports is not None:
                self.send(b"p" + ports.strip() + b"\n")
                self.ports = True
        status = self.status()
        if self.going:
            while self.trace():
                pass
            if status is not None:
                words = (read(f"{self.folder}/stderr.log") or b"")[-WORDS_BYTES:].decode(errors="replace")
                known = int(status) if status else None
                self.send(b"x" + json.dumps({"status": known, "words": words}).encode() + b"\n")
                return False
        return True

    def status(self) -> str | None:
        """Return the node's exit status, None if it is still running, or "" if it exited with an unknown status."""
        content = read(f"{self.folder}/exit-{self.incarnation}")
        if content is not None:
            return content.decode()
        if start_time(self.pid) == self.started:
            self.gone_since = 0.0
            return None
        now = time.monotonic()
        self.gone_since = self.gone_since or now
        return "" if now - self.gone_since > UNKNOWN_S else None


def main() -> int:
    what, folder, incarnation, *rest = sys.argv[1:]
    if what == "start":
        return start(folder, incarnation, int(rest[0]), rest[1:])
    follower = Follower(folder, incarnation, int(rest[0]))
    while follower.commands() and follower.poll():
        pass
    return 0


if __name__ == "__main__":
    try:
        code = main()
    except OSError as error:
        sys.stdout.write(f"{error.strerror or error}\n")
        code = 1
    sys.stdout.flush()
    os._exit(code)
