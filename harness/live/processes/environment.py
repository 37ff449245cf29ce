"""The environment ``process``: nodes are local processes, either built-in nodes or a third-party binary."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from pathlib import Path

from harness.errors import UsageError
from harness.live import signing_keys
from harness.live.cluster import Hear, LiveCluster
from harness.live.drive import drive
from harness.live.faults.faketime import refusal
from harness.live.links.tcp_proxies import LinkProxies
from harness.live.members.member import Member, OnExit, OnLine
from harness.live.processes.process import StdioMember, find_binary
from harness.live.processes.tcp import TcpMember
from harness.live.processes.versions import MixedCluster, builds_of, check_versions
from harness.live.reaper import Reaper
from harness.live.settings import latency
from harness.planning.environment import Environment
from harness.planning.spec import RunSpec
from harness.planning.subject import Subject
from nemeses import upgrade

ANY = frozenset({"partition", "link", "kill", "pause", "resource", "byzantine"})
"""faults that any process can have"""
OWN = frozenset({"clock", "power-loss", "disk"})
"""faults that need the help of the project's own nodes"""
INSIDE = frozenset({"byzantine:amnesia", "byzantine:twin"})
"""Byzantine behaviours that need access to a node's protocol core, which a third-party binary does not offer."""
TCP_NODES_MAX = 50


def faults(subject: Subject) -> frozenset[str]:
    if subject.spec.bin is None:
        upgrades = () if subject.spec.upgrade_from is None else (upgrade.NAME,)
        return ANY.union(OWN, subject.changes, upgrades)
    return ANY | {"clock"} if _fakes_clocks(subject.spec) else ANY


def _fakes_clocks(spec: RunSpec) -> bool:
    """Return whether the run has clock faults for a binary whose wall clock libfaketime can set."""
    asked = any(name.partition(":")[0] == "clock" for name in spec.disturbances())
    return asked and spec.bin is not None and not refusal(spec.bin)


def check(subject: Subject) -> None:
    """Raise UsageError if the binary cannot be run, or the requested faults or transport are unsupported."""
    spec = subject.spec
    latency(spec)
    check_versions(spec)
    if spec.bin is not None:
        find_binary(spec.bin)
        for fault in spec.disturbances():
            if fault in INSIDE:
                raise UsageError(
                    f"nemesis: {fault} works only with built-in nodes. With the program {spec.bin}, only "
                    "messages in transit can be altered."
                )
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
        find_binary(spec.bin)
    fake_clock = spec.bin is not None and _fakes_clocks(spec)
    builds = builds_of(spec, folder)
    reaper = Reaper()
    proxies = LinkProxies(spec.node_names(), streams) if spec.transport == "tcp" else None
    secret = f"{streams.stream('secret').bits():016x}"

    def member(name: str, place: Path, on_line: OnLine, on_exit: OnExit) -> Member:
        seed = streams.stream("time-outs", name).bits() >> 2
        build = builds[upgrade.NEW]
        if proxies is not None:
            return TcpMember(name, place, build, seed, reaper, proxies, secret, on_line, on_exit)
        return StdioMember(name, place, build, seed, reaper, on_line, on_exit, fake_clock=fake_clock)

    try:
        if proxies is not None:
            signing_keys.generate(subject, folder)
            await proxies.open()
        make = LiveCluster if spec.upgrade_from is None else partial(MixedCluster, builds)
        yield make(subject, folder, faults(subject), member, hear, proxies)
    finally:
        if proxies is not None:
            proxies.close()
        reaper.close()
        signing_keys.delete_private(folder)


ENVIRONMENT = Environment(faults, check, partial(drive, opened))
