"""The fault interfaces (nemeses/port.py) that each kind of real cluster has. Its faults follow from them."""

from __future__ import annotations

from harness.live import remedies
from harness.live.faults import clock_build, lazyfs
from harness.live.links import packets
from harness.live.third_party import namespaces, points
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
    return "" if subject.spec.traits.is_guest else clock_build.obstacle_for_processes()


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
CLOCKS = Condition("cc", _no_fake_clock, on_demand=True, remedies=lambda _: remedies.for_clocks())
CLOCKS_IN_CONTAINERS = Condition(
    "cc", lambda _: clock_build.obstacle(), on_demand=True, remedies=lambda _: [remedies.COMPILER]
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
        ClockPort: CLOCKS,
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
        ClockPort: CLOCKS,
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
        ClockPort: CLOCKS_IN_CONTAINERS,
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
