"""The runner of nodes that are processes of this machine."""

from __future__ import annotations

import asyncio
import ctypes
import os
import re
import shutil
import signal
import subprocess
import time
from collections.abc import Callable, Sequence
from contextlib import AbstractContextManager, ExitStack, nullcontext, suppress
from functools import partial
from pathlib import Path

import nodes
from harness.live.errors import StartError
from harness.live.faults.fake_clock import FakeClock
from harness.live.faults.lazyfs import Lossy, settle
from harness.live.faults.resources import limit_own_memory
from harness.live.members.data_damage import LocalRunner
from harness.live.members.footprint import Start
from harness.live.members.program import Program
from harness.live.processes.crash_stack import with_stacks
from harness.live.processes.exits import exit_descriptor, has_succeeded
from harness.live.processes.family import NodeProcesses, are_held, living, send
from harness.live.processes.orphans import Orphans, adopting
from harness.live.processes.running_files import launched_files, running_files
from harness.live.processes.serving import first_server
from harness.live.reaper import RLIMIT_LOCKS, Reaper, end_strays, marked_limit
from harness.live.third_party.points import Points, is_interceptor
from harness.live.third_party.sockets import unread_connections
from harness.live.third_party.versioned_program import VersionedProgram
from harness.live.third_party.versions import Version
from harness.planning.random_streams import Stream
from harness.storage.launch import record_launch
from nemeses.port import DiskTrouble, NodeState
lazy from harness.live.faults import cache_calls
lazy from harness.live.third_party.namespaces import Namespace

with suppress(ImportError):  # Windows lacks it, and imports this module only to reject real clusters
    import resource


SEED_MAX = (1 << 62) - 1
PR_SET_PDEATHSIG = 1
SETTLE_S = 0.001
STOP_S = 5.0
"""A pause waits this long for processes to stop. One that has become another user's may be out of reach."""
PACKAGES = str(Path(nodes.__file__).absolute().parent.parent)
PYTHONPATH = os.pathsep.join((PACKAGES, *os.environ.get("PYTHONPATH", "").split(os.pathsep))).rstrip(
    os.pathsep
)
"""The value of the variable PYTHONPATH for nodes. With it they can import the same systems as this process."""
_libc = ctypes.CDLL(None, use_errno=True)


def die_with_harness() -> None:
    """Ask the kernel to kill this child when the harness dies; a third-party binary might ignore EOF on stdin."""
    _libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)


def _set_mark(mark: str) -> None:
    """Give this process, and so all its descendants, the resource limit that stands for the mark of a node."""
    with suppress(OSError, ValueError):  # the hard limit is lower, or a sandbox forbids it
        hard = resource.getrlimit(RLIMIT_LOCKS)[1]
        resource.setrlimit(RLIMIT_LOCKS, (marked_limit(mark), hard))


def find_binary(name: str, version: str | None = None) -> str:
    """Return the path of a node's binary, in the directory ``version`` if it has one. Raises StartError."""
    name = Version(version).program(name) if version else name
    path = Path(name)
    if os.sep not in name:
        found = shutil.which(name)
        if found is None and not path.exists():
            raise StartError(f"bin: {name}: no such file in the current directory or on the PATH")
        path = Path(found) if found is not None else path
    if not path.exists():
        raise StartError(f"bin: {name}: no such file")
    if path.is_dir():
        raise StartError(f"bin: {name}: is a directory; expected an executable file")
    if not os.access(path, os.X_OK):
        raise StartError(f"bin: {name}: not executable; try chmod +x")
    check_interpreter(str(path.absolute()), "bin")
    return str(path.absolute())


def check_interpreter(program: str, whose: str) -> None:
    """Raise StartError if a script's #! interpreter is missing; exec would misreport the script itself as missing."""
    try:
        with Path(shutil.which(program) or program).open("rb") as file:
            named = re.match(rb"#![ \t]*([^ \t\n\0]+)", file.readline(256))
    except OSError:
        return
    if named and not Path(interpreter := os.fsdecode(named[1])).exists():
        hint = "; the script has Windows line endings" if interpreter.endswith("\r") else ""
        raise StartError(f"{whose}: {program}: its #! line names {interpreter!r}, which does not exist{hint}")


class Binary(VersionedProgram):
    """A user's program that speaks Maelstrom's protocol."""

    def __init__(
        self, path: str, arguments: Sequence[str], upgrade_from: str | None = None, at: str | None = None
    ) -> None:
        super().__init__(upgrade_from, at)
        self._path = path
        self._arguments = arguments

    def command(self, incarnation: int) -> list[str]:
        del incarnation
        self.version = self._installed
        return self._in_version([find_binary(self._path, self.source), *self._arguments])


class ProcessRunner(LocalRunner):
    """Runs a node as a process in its own session. Faults act on all processes of the node (family.py).

    The node ends when its first process exits, or if that has only launched a daemon, when the daemon exits. Its
    other processes are then killed. A graceful stop waits for all of them.

    If ``piped``, a channel may use its standard input and output. The other parts are optional and independent:
    ``namespace`` gives it a network and shared memory of its own, ``disk`` lets any program lose its unsynced writes,
    ``points`` intercepts its system calls, and otherwise ``traces_files`` records each file that it reads.
    ``await_tracer`` gives its programs breakpoints and the fake clock (breakpoints.py), and ``crash_library`` prints
    their stack if they crash (crash_stack.py).
    """

    writes_log = True

    def __init__(
        self,
        name: str,
        folder: Path,
        program: Program,
        reaper: Reaper,
        *,
        piped: bool = False,
        fake_clock: FakeClock | None = None,
        namespace: Namespace | None = None,
        disk: Lossy | None = None,
        points: Points | None = None,
        traces_files: bool = False,
        await_tracer: Callable[[], None] | None = None,
        crash_library: Path | None = None,
    ) -> None:
        super().__init__(name, folder, program, fake_clock)
        self._reaper = reaper
        self._piped = piped
        self._namespace = namespace
        self._disk = disk
        self._points = points
        self._traces_files = traces_files
        self._await_tracer = await_tracer
        self._crash_library = crash_library
        self._start: Start | None = None
        """the latest start in the footprint; None for Splitbrain's own host"""
        self._data = folder / "data"
        self._mark = f"SPLITBRAIN_DATA={self._data}"
        """in the environment of all the node's processes, even of those that leave its process group"""
        self._enter = [] if namespace is None else namespace.prefix
        self._network = "" if namespace is None else namespace.network
        clock_files = fake_clock.files if fake_clock else ()
        helpers = (self._enter and shutil.which(self._enter[0]), crash_library, *clock_files)
        self.footprint.helpers.update(os.path.realpath(path) for path in helpers if path)
        self._process: subprocess.Popen[bytes] | None = None
        """the first process. It is reaped only when the node has ended, so that its pid keeps naming its group"""
        self._pidfd = -1
        self._is_starting = False
        self._is_stopping = False
        self._frozen: list[int] = []
        """the processes that a pause has stopped, each before its children"""
        self._is_killed = False
        """whether all processes of the latest start have got SIGKILL"""
        self._family = NodeProcesses(self._mark, self._network)
        self._orphans = Orphans()
        if not program.is_ours:
            reaper.mark(self._mark)

    @property
    def pid(self) -> int:
        assert self._process is not None
        return self._process.pid

    def local_pids(self) -> list[int]:
        if not self.up:
            return []
        return living(self._family.find(self.pid)) if self._may_have_children else [self.pid]

    def started(self) -> None:
        self._is_starting = False
        if self.is_daemon and self.up and (server := self._survivor()) is not None:
            self._stop_awaiting()  # a process beside the server must not hide its crash
            self._await_exit(server)
        if self._start is not None:
            self._note_files_of(self.local_pids())

    def _note_files_of(self, family: Sequence[int]) -> None:
        if self._start is None:
            return
        for pid in family:
            if not is_interceptor(pid):
                self._start.paths.update(running_files(pid))

    @property
    def _request_pipe(self) -> int | None:
        """The inode of the pipe on which the node gets its requests, if it has one."""
        return os.fstat(self.pipes()[1]).st_ino if self._piped else None

    async def syncs(self) -> int | None:
        return None if self._disk is None else await self._disk.syncs()

    def pipes(self) -> tuple[int, int]:
        """Return the descriptors of the process's standard output and standard input."""
        assert self._process is not None
        assert self._process.stdout is not None
        assert self._process.stdin is not None
        return self._process.stdout.fileno(), self._process.stdin.fileno()

    # --- starting -------------------------------------------------------------------------------------------

    async def start(self, incarnation: int) -> None:
        self._release()
        await self._orphans.wait_until_gone()
        self._data.mkdir(parents=True, exist_ok=True)
        if self._disk is not None:
            await self._prepare_disk(self._disk)
        command = self.program.command(incarnation)
        record_launch(self.folder, command, environment={**os.environ, **self.program.variables()})
        if not self.program.is_ours:
            self._start = self.footprint.add_process(self.program.version)
            self._start.paths.update(launched_files(command, self.program.directory, self._environment()))
        if command:
            check_interpreter(command[0], f"node {self.name}")
        if self._disk is not None and incarnation == 1:
            settle(self._data)  # the files that the adapter has just written
        try:
            self._process = self._launch(command)
        except OSError as e:
            raise StartError(f"node {self.name}: cannot run {e.filename or command[0]}: {e.strerror}") from e
        self.first_pid = self.pid
        self._reaper.watch(self.pid)
        if self.fake_clock is not None:
            self.fake_clock.expect_requests(self.program.ports, self._request_pipe)
        self._ended = asyncio.Event()
        self._is_killed = False
        self._is_starting = True
        self._is_stopping = False
        self._frozen = []
        self.is_daemon = False
        self._await_exit(self.pid)
        self.up = True

    async def _prepare_disk(self, disk: Lossy) -> None:
        """Mount the data directory. After a failed sync, the node may start without its cache, as in a reboot."""
        await disk.open()
        if await disk.prepare_start(was_killed=self.exit_status == -signal.SIGKILL):
            if self._namespace is not None:
                self._namespace.memory.close()
            self.listener.note(self.name, "unsynced", await disk.drop_cache())

    def _launch(self, command: list[str]) -> subprocess.Popen[bytes]:
        if self._namespace is not None:
            self._namespace.memory.open(command)
        with ExitStack() as stack:
            log = stack.enter_context((self.folder / "stderr.log").open("ab"))
            inherited = []
            watch = None
            if self._points is None and command:
                watch = stack.enter_context(self._watched(command[0], traced=self._traces_files))
            if self.fake_clock is not None:
                command = [*self.fake_clock.prefix, *command]
            if self._points is not None:
                prefix, control = stack.enter_context(self._points.intercepted(self.name, self._data))
                command = [*prefix, *command]
                inherited.append(control)
            return subprocess.Popen(
                [*self._enter, *command],
                stdin=subprocess.PIPE if self._piped else subprocess.DEVNULL,
                stdout=subprocess.PIPE if self._piped else log,
                stderr=log,
                env=self._environment(),
                cwd=self.program.directory,
                pass_fds=inherited,
                bufsize=0,
                start_new_session=True,
                # safe although the harness has threads: between fork and exec the child makes only system calls
                preexec_fn=None if self.program.is_ours else partial(self._prepare_child, watch),  # noqa: PLW1509
            )

    def _environment(self) -> dict[str, str]:
        clock = {} if self.fake_clock is None else self.fake_clock.environment()
        variables = {**os.environ, "SPLITBRAIN_DATA": str(self._data), **self.program.variables(), **clock}
        return with_stacks(variables, self._crash_library)

    def _prepare_child(self, watch: Callable[[], None] | None) -> None:
        if self._namespace is not None:
            self._namespace.memory.enter()
        die_with_harness()
        self._join_node(watch)

    def _join_node(self, watch: Callable[[], None] | None) -> None:
        _set_mark(self._mark)
        if self._await_tracer is not None:
            self._await_tracer()
        if watch is not None:
            watch()

    def _watched(
        self, program: str, *, traced: bool = False
    ) -> AbstractContextManager[Callable[[], None] | None]:
        if self._disk is None and not traced:
            return nullcontext()
        trace = cache_calls.FileTrace(self._start, self.footprint.helpers) if traced and self._start else None
        return cache_calls.watched(None if self._disk is None else self._data, program, trace)

    def exec(self, argv: list[str]) -> str:
        """The program has the node's network and variables, so it is ended with the node's other processes."""
        with self._watched(argv[0]) as watch:
            ran = subprocess.run(
                [*self._enter, *argv],
                stdin=subprocess.DEVNULL,
                capture_output=True,
                env=self._environment(),
                errors="replace",
                start_new_session=True,
                preexec_fn=partial(self._join_node, watch),
                check=False,
            )
        if ran.returncode:
            raise subprocess.CalledProcessError(ran.returncode, argv, ran.stdout, ran.stderr)
        return ran.stdout

    # --- ending ---------------------------------------------------------------------------------------------

    async def kill(self) -> None:
        if not self.up:
            return
        with adopting():
            self._kill_all()
            await self._ended.wait()
            await self._orphans.reap()

    async def stop(self) -> None:
        if not self.up:
            return
        with adopting():
            self._is_stopping = True
            processes = self.local_pids()
            self._note_ending(processes)
            send(processes, signal.SIGTERM)
            await self._kill_after_grace()
            await self._orphans.reap()

    @property
    def _may_have_children(self) -> bool:
        return not self.program.is_ours or self._points is not None  # an intercepted program is a child

    def _note_ending(self, processes: Sequence[int]) -> None:
        """Note the processes that must end with the node, and the files that they run."""
        self._orphans.add(pid for pid in processes if pid != self.pid)
        self._note_files_of(processes)

    def _kill_all(self) -> None:
        # Stop a node only if necessary: strace exits with an error if SIGKILL arrives while it handles a stop.
        processes = self._family.freeze(self.pid) if self._may_have_children else []
        self._note_ending(processes)
        # Children die first. The kernel would wake up a stopped process group that has lost its parent.
        send([*reversed(processes), -self.pid], signal.SIGKILL)
        self._is_killed = True

    def _await_exit(self, pid: int) -> None:
        self._pidfd = exit_descriptor(pid)
        asyncio.get_running_loop().add_reader(self._pidfd, self._exited)

    def _stop_awaiting(self) -> None:
        asyncio.get_running_loop().remove_reader(self._pidfd)
        os.close(self._pidfd)

    def _exited(self) -> None:
        """Handle the exit of the first process, or of one that has outlived it."""
        assert self._process is not None
        self._stop_awaiting()
        was_killed = self._is_killed
        if not was_killed:
            if (survivor := self._survivor()) is not None:
                self.is_daemon = self.is_daemon or not self._is_stopping
                self._await_exit(survivor)
                return
            self._kill_all()  # before ``wait`` reaps the leader, which frees its pid for reuse
        status = self._process.wait()
        self._reaper.forget(self.pid)
        if not self.program.is_ours:
            self._orphans.add(end_strays(self._mark, self._network, partial(self._family.find, self.pid)))
        self._report_exit(-signal.SIGKILL if was_killed and self.is_daemon else status)

    def _survivor(self) -> int | None:
        """Return the process with which the node goes on after its first one has exited, if it does go on."""
        others = [pid for pid in self.local_pids() if pid != self.pid]
        if self._is_stopping:
            return next(iter(others), None)
        if not others or not has_succeeded(self.pid):
            return None
        others = [pid for pid in others if not is_interceptor(pid)]
        has_no_clients = not (self.program.ports or self._piped)
        if self._is_starting or (self.is_daemon and has_no_clients):
            return next(iter(others), None)
        return first_server(others, self.program.ports, self._request_pipe)

    def _release(self) -> None:
        """Close what belonged to the previous process."""
        if self._points is not None:
            self._points.disconnect(self.name)
        if self._process is not None:
            for pipe in (self._process.stdin, self._process.stdout):
                if pipe is not None:
                    pipe.close()
            self._process = None

    async def close(self) -> None:
        self._release()
        if self._namespace is not None:
            self._namespace.memory.close()
        if self._disk is not None:
            await self._disk.close()

    # --- other faults ---------------------------------------------------------------------------------------

    async def pause(self) -> None:
        if self.up:
            self._freeze()
        deadline = time.monotonic() + STOP_S
        while self.up and not await self.paused() and time.monotonic() < deadline:  # noqa: ASYNC110
            await asyncio.sleep(SETTLE_S)  # /proc sends no events
        if self.up:
            self._freeze()  # a process may have completed a fork before it stopped

    def _freeze(self) -> None:
        if self._may_have_children:
            self._frozen = self._family.freeze(self.pid)
        else:
            self._frozen = [self.pid]
            send(self._frozen, signal.SIGSTOP)

    async def resume(self) -> None:
        if self.up:
            send([*reversed(self._frozen), -self.pid], signal.SIGCONT)
        self._frozen = []

    async def paused(self) -> bool:
        return self.up and bool(self._frozen) and are_held(self._frozen)

    async def stalled_traffic(self, *, is_paused: bool) -> int:
        processes = living(self._frozen) if is_paused and self.up else []
        if self._namespace is None or not processes:
            return 0
        return unread_connections(processes[0], self._namespace.address, self._namespace.peers)

    async def limit_memory(self, headroom_kb: int | None) -> None:
        limit_own_memory(self.local_pids(), headroom_kb, only_data=not self.program.is_ours)

    async def flush(self) -> None:
        if self._disk is not None:
            await self._disk.end_setup()

    async def set_serving(self, *, is_serving: bool) -> None:
        if self._disk is not None:
            await self._disk.set_serving(is_serving=is_serving)

    async def set_disk(self, trouble: DiskTrouble) -> str:
        if self._disk is None or not self._disk.may_fail:
            return await super().set_disk(trouble)
        return await self._disk.set_trouble(trouble)

    async def plan_reboot(self) -> bool:
        return self._disk is not None and await self._disk.plan_reboot()

    async def observe_disk(self, observed: NodeState) -> None:
        if self._disk is not None:
            await self._disk.fill(observed)

    async def lose_power(self, draws: Stream, *, may_tear: bool = True) -> int:
        if self._disk is None:  # a protocol's node keeps its own record of what it has synced
            return await super().lose_power(draws)
        if self._namespace is not None:
            self._namespace.memory.close()
        lost = await self._disk.lose(draws.between(0, SEED_MAX), may_tear=may_tear)
        self.listener.note(self.name, "unsynced", lost)
        return int(lost["lost_bytes"])
