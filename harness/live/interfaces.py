"""The fault interfaces (nemeses/port.py) that each kind of real cluster has. Its faults follow from them."""

from __future__ import annotations

from harness.live import remedies
from harness.live.faults import faketime, lazyfs
from harness.live.links import packets
from harness.live.third_party import namespaces, points
from harness.live.third_party.versions import Version
from harness.planning.subject import Subject
from harness.planning.support import ALWAYS, IF_DECLARED, IF_UPGRADED, Condition, Support
from nemeses.crash_points import LockPointPort, PointPort
from nemeses.port import (
    ByzantinePort,
    ClientPort,
    ClockPort,
    CorePort,
    DataPort,
    DiskPort,
    Interface,
    MembershipPort,
    NetworkPort,
    PowerPort,
    ProcessPort,
    ResourcePort,
    TrafficPort,
)
from nemeses.types.lose_reply import ReplyPort
from nemeses.types.maintenance import MaintenancePort
from nemeses.types.recreate import ContainerPort
from nemeses.types.step import StepPort
from nemeses.types.upgrade import UpgradePort
from nemeses.types.vanish import CablePort


def _no_namespaces(_: Subject) -> str:
    return "" if namespaces.able() else "network namespaces require root with CAP_SYS_ADMIN and CAP_NET_ADMIN"


def _no_packet_relay(_: Subject) -> str:
    why = "carrying packets requires /dev/net/tun, and root with CAP_SYS_ADMIN and CAP_NET_ADMIN"
    return "" if namespaces.able() and packets.able() else why


def _no_fake_clock(subject: Subject) -> str:
    """Return why no preloaded library can set the clocks of the run's programs, or "" if one can."""
    if subject.spec.traits.is_guest:  # the guest's kernel sets them
        return ""
    if not faketime.is_available():
        return faketime.MISSING
    return next(filter(None, map(faketime.refusal, _clock_programs(subject))), "")


def _clock_programs(subject: Subject) -> list[str]:
    """Return the programs whose clocks a fault must set. An empty name stands for those that were not declared."""
    spec = subject.spec
    programs = [spec.bin or ""] if subject.adapter is None else list(subject.adapter.clocks(subject.config))
    if spec.version is not None:
        programs = [name and Version(spec.version).program(name) for name in programs]
    return programs


def _no_clock_in_container(subject: Subject) -> str:
    """The harness cannot read a clock inside a container, so the adapter must be able to query a node's time."""
    assert subject.adapter is not None
    if not faketime.is_available():
        return faketime.MISSING
    if not subject.adapter.tells_clock():
        return f"{subject.spec.system} does not report its current time, so clock faults cannot be verified"
    return ""


def _no_maintenance(subject: Subject) -> str:
    assert subject.adapter is not None
    return "" if subject.adapter.has_maintenance() else "the system declares no `maintenance` operations"


IF_MAINTAINED = Condition("`maintenance`", _no_maintenance)
ROOT = Condition("root", _no_namespaces, remedies=lambda _: remedies.for_namespaces())
ROOT_AND_TUN = Condition(
    "root", _no_packet_relay, remedies=lambda _: [*remedies.for_namespaces(), *remedies.for_tun()]
)
TUN = Condition(
    "TUN",
    lambda _: "" if packets.has_tun() else "carrying packets requires /dev/net/tun",
    remedies=lambda _: remedies.for_tun(),
)
CLOCK_LIBRARY = Condition(
    "cc",
    _no_fake_clock,
    on_demand=True,
    remedies=lambda subject: remedies.for_clocks(_clock_programs(subject)),
)
CLOCK_LIBRARY_AND_HOOK = Condition(
    "cc, `clock`", _no_clock_in_container, on_demand=True, remedies=remedies.for_clocks_in_containers
)
FUSE = Condition("FUSE", lambda _: lazyfs.missing(), on_demand=True, remedies=lambda _: remedies.for_fuse())
SECCOMP = Condition("seccomp", lambda _: points.missing(), on_demand=True)

_EVERYWHERE: dict[Interface, Condition] = {
    ProcessPort: ALWAYS,
    NetworkPort: ALWAYS,
    TrafficPort: ALWAYS,
    ReplyPort: ALWAYS,
    ResourcePort: ALWAYS,
}
_REASONS: dict[Interface, str] = {
    StepPort: "only the simulator sees each step of a node",
    PointPort: "crash points need nodes in the `process` environment",
    PowerPort: "Splitbrain does not support FUSE data directories in containers",
    DiskPort: "this fault needs Splitbrain's write-ahead log, or a client file in the `process` environment",
    ByzantinePort: "Splitbrain cannot decode the system's messages",
    CorePort: "this fault needs the state machine of a protocol written in Python",
    MaintenancePort: "this fault needs a client file",
    ClientPort: "this fault needs a client file",
    CablePort: "this fault needs a client file or a Compose file",
    ContainerPort: "this fault needs a Compose file",
}

PROTOCOL_REMOTE = Support(
    {
        **_EVERYWHERE,
        ClockPort: ALWAYS,
        PowerPort: ALWAYS,
        DataPort: ALWAYS,
        DiskPort: ALWAYS,
        ByzantinePort: ALWAYS,
        CorePort: ALWAYS,
        MembershipPort: IF_DECLARED,
    },
    _REASONS,
)
"""a protocol in containers or on SSH hosts"""

PROTOCOL_PROCESSES = Support(
    {**PROTOCOL_REMOTE.interfaces, PointPort: SECCOMP, LockPointPort: ALWAYS, UpgradePort: IF_UPGRADED},
    _REASONS,
)

MAELSTROM_PROCESSES = Support(
    {
        **_EVERYWHERE,
        ClockPort: CLOCK_LIBRARY,
        PowerPort: FUSE,
        DataPort: ALWAYS,
        PointPort: SECCOMP,
        LockPointPort: ALWAYS,
        ByzantinePort: ALWAYS,
        UpgradePort: IF_UPGRADED,
    },
    _REASONS,
)

THIRD_PARTY_PROCESSES = Support(
    {
        **_EVERYWHERE,
        NetworkPort: ROOT,
        CablePort: ROOT,
        TrafficPort: ROOT_AND_TUN,
        ReplyPort: ROOT_AND_TUN,
        ClockPort: CLOCK_LIBRARY,
        PowerPort: FUSE,
        DiskPort: FUSE,
        DataPort: ALWAYS,
        PointPort: SECCOMP,
        UpgradePort: IF_UPGRADED,
        LockPointPort: ALWAYS,
        MaintenancePort: IF_MAINTAINED,
        MembershipPort: IF_DECLARED,
        ClientPort: ALWAYS,
    },
    _REASONS,
)

THIRD_PARTY_CONTAINERS = Support(
    {
        **_EVERYWHERE,
        TrafficPort: TUN,
        ReplyPort: TUN,
        CablePort: ALWAYS,
        UpgradePort: IF_UPGRADED,
        MaintenancePort: IF_MAINTAINED,
        ClockPort: CLOCK_LIBRARY_AND_HOOK,
        DataPort: ALWAYS,
        MembershipPort: IF_DECLARED,
        ClientPort: ALWAYS,
    },
    _REASONS,
)

COMPOSE = Support(
    {
        **_EVERYWHERE,
        CablePort: ALWAYS,
        ContainerPort: ALWAYS,
        UpgradePort: IF_UPGRADED,
        ClientPort: ALWAYS,
        MaintenancePort: IF_MAINTAINED,
    },
    _REASONS,
)
