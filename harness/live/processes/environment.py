"""The environment ``process``: nodes are local processes, either built-in nodes or a third-party binary."""

from __future__ import annotations

import sys
from collections.abc import AsyncIterator
from contextlib import ExitStack, asynccontextmanager
from functools import partial
from pathlib import Path

from harness.errors import UsageError
from harness.live import signing_keys
from harness.live.cluster import Hear, LiveCluster
from harness.live.costs import counts_syncs
from harness.live.drive import drive
from harness.live.faults.guest_clock import clock_for
from harness.live.faults.lazyfs import Lossy, sweep
from harness.live.interfaces import MAELSTROM_PROCESSES, PROTOCOL_PROCESSES
from harness.live.links.tcp_proxies import LinkProxies
from harness.live.members.channel import StdioChannel, TcpChannel
from harness.live.members.member import Member, node_folder
from harness.live.members.program import ProtocolProgram, secret_of
from harness.live.processes import crash_stack
from harness.live.processes.breakpoints import tracing
from harness.live.processes.process import Binary, ProcessRunner, find_binary
from harness.live.processes.tcp import LocalPorts
from harness.live.processes.versions import builds_of, check_versions
from harness.live.reaper import Reaper
from harness.live.settings import latency
from harness.live.third_party.points import Points
from harness.live.third_party.versions import check_directories
from harness.planning.environment import Environment
from harness.planning.run_options import BREAKPOINTS, HALF_OPEN, TRACE_FILES, WRITE_BACK_S
from harness.planning.subject import Subject
from harness.planning.support import Support
from nemeses.crash_points import PointPort
from nemeses.port import ClockPort, PowerPort

TCP_NODES_MAX = 50


def support(subject: Subject) -> Support:
    return PROTOCOL_PROCESSES if subject.spec.bin is None else MAELSTROM_PROCESSES


def check(subject: Subject) -> None:
    """Raise UsageError if the binary cannot be run, or the requested faults or transport are unsupported."""
    spec = subject.spec
    latency(spec)
    if spec.bin is None:
        check_versions(spec)
    else:
        check_directories(spec)
        find_binary(spec.bin, spec.version)
    if spec.transport != "tcp":
        return
    if spec.bin is not None:
        raise UsageError(
            f"transport: `tcp` works only with built-in nodes; the program {spec.bin} communicates over stdio"
        )
    if len(spec.node_names()) > TCP_NODES_MAX:
        raise UsageError(
            "transport: `tcp` needs a listener for each pair of nodes, so it supports at most "
            f"{TCP_NODES_MAX} nodes"
        )


@asynccontextmanager
async def opened(subject: Subject, folder: Path, hear: Hear) -> AsyncIterator[LiveCluster]:
    """Yield a cluster of local processes and kill them on exit. Raises StartError if the binary cannot be run."""
    spec, streams = subject.spec, subject.streams
    if spec.bin is not None:
        find_binary(spec.bin, spec.version)
    fake_clock = spec.bin is not None and MAELSTROM_PROCESSES.provides(subject, ClockPort)
    is_mounted = spec.bin is not None and (
        counts_syncs(spec) or MAELSTROM_PROCESSES.provides(subject, PowerPort)
    )
    if is_mounted:
        sweep()
    points = Points() if support(subject).provides(subject, PointPort) else None
    builds = builds_of(spec, folder) if spec.bin is None else {}
    cleanup = ExitStack()
    needs_vdso = fake_clock and not spec.traits.is_guest
    await_tracer = cleanup.enter_context(tracing(BREAKPOINTS.of(spec), clocks=needs_vdso))
    crash_library = None if spec.bin is None else crash_stack.install(spec, cleanup)
    reaper = Reaper()
    proxies = (
        LinkProxies(spec.node_names(), streams, half_open=HALF_OPEN.of(spec))
        if spec.transport == "tcp"
        else None
    )
    secret = secret_of(subject)

    def member(name: str) -> Member:
        home = node_folder(folder, name)
        process = partial(ProcessRunner, name, home, reaper=reaper, points=points, await_tracer=await_tracer)
        if spec.bin is not None:
            clock = clock_for(spec, home / "clock") if fake_clock else None
            disk = Lossy(name, home / "data", WRITE_BACK_S.of(spec)) if is_mounted else None
            binary = Binary(spec.bin, spec.args, spec.upgrade_from, spec.version)
            runner = process(
                binary,
                piped=True,
                fake_clock=clock,
                disk=disk,
                traces_files=TRACE_FILES.of(spec),
                crash_library=crash_library,
            )
            return Member(runner, StdioChannel(runner.pipes))
        protocol = partial(ProtocolProgram, name, builds, streams, str(home), python=sys.executable)
        if proxies is None:
            runner = process(protocol(), piped=True)
            return Member(runner, StdioChannel(runner.pipes))
        ports = LocalPorts(name, home, proxies)
        return Member(process(protocol(links=ports.arguments, secret=secret)), TcpChannel(ports, secret))

    try:
        if proxies is not None:
            signing_keys.generate(subject, folder)
            await proxies.open()
        members = [member(name) for name in spec.node_names()]
        yield LiveCluster(subject, support(subject).prepared(subject), members, hear, proxies, points=points)
    finally:
        if proxies is not None:
            proxies.close()
        reaper.close()
        cleanup.close()
        signing_keys.delete_private(folder)


ENVIRONMENT = Environment(support, check, partial(drive, opened))
