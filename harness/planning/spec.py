"""The specification of a run: all inputs that determine its plan. It is stored in ``run.yaml`` for replays."""

from __future__ import annotations

from itertools import chain
from typing import TYPE_CHECKING, Annotated, Any, Literal, get_args

import msgspec

from nemeses.fault import Fault
from nodes.promises import numbered
from workloads.invocation import Invocation

ENVIRONMENTS: dict[str, tuple[str, str]] = {
    "sim": ("harness.sim.environment", "harness.sim.environment"),
    "process": ("harness.live.processes.environment", "harness.live.third_party.processes"),
    "docker": ("harness.live.containers.environment", "harness.live.third_party.containers"),
    "ssh": ("harness.live.hosts.environment", "harness.live.hosts.environment"),
}
"""environment name -> (module for built-in systems and Maelstrom binaries, module for third-party systems)"""

if TYPE_CHECKING:
    EnvName = str
else:
    EnvName = Literal[tuple(ENVIRONMENTS)]
Transport = Literal["stdio", "tcp"]

INTERVAL_S = 1.0
"""seconds between two faults of a family if the run gives no interval and the system no recovery time"""
SECOND = 1_000_000_000
MS = 1_000_000
VERSION_FIELDS = ("version", "upgrade_from")
"""the fields of ``RunSpec`` that name a version of the protocol"""
VERSIONED_ENVIRONMENTS = ("sim", "process")
"""the environments that can run another version"""


class RunSpec(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    """The specification of one run.

    ``nemesis`` lists the faults to inject, such as ``partition`` or ``partition:halves``. ``concurrency`` is the
    number of clients; ``"2n"`` means two per node, including spare nodes. ``rate`` is in operations per second.
    ``options`` is described in docs/campaigns.md.
    """

    format: Literal[1] = 1
    name: str = "run"
    system: str = "raft"
    bin: str | None = None
    """path of a program that speaks Maelstrom's protocol; the system is then that program"""
    args: list[str] = []
    bug: str | None = None
    workload: str = "register"
    checkers: list[str] = []
    """checkers in addition to those of the workload: names, or paths of files"""
    invariants: list[str] = []
    """functions of the nodes' state, as ``FILE.py:NAME``, in addition to the protocol's own invariants"""
    setup: list[str] = []
    """functions that prepare the system for the drivers and checks, such as a login"""
    drivers: list[str] = []
    """functions that use the system, as ``FILE.py:NAME``, in place of a workload (docs/drivers.md)"""
    always: list[str] = []
    """functions that check the system during the run"""
    eventually: list[str] = []
    """functions that must pass after the last fault, and keep passing"""
    checks: str | None = None
    """a Python file that lists such functions; planning moves them to the four fields above"""
    histories: dict[str, str] = {}
    """file that a client writes itself -> its checker"""
    nemesis: list[str] = []
    swarm: Annotated[int, msgspec.Meta(ge=0, le=100)] = 0
    """The greatest number of names in ``nemesis`` that one run uses; each seed draws its own ones (swarm testing,
    Groce et al., ISSTA 2012). 0: each run uses all of them
    """
    liars: Annotated[int, msgspec.Meta(ge=0, le=100)] = 0
    """Number of Byzantine nodes under the ``byzantine`` nemesis. 0 means as many as the system tolerates, but at
    least one.
    """
    interval: Annotated[float, msgspec.Meta(gt=0, le=3600)] | None = None
    """mean seconds from the start of one fault to that of the next, for each family; None: about ``recovery_s``, or a
    second if that is not known
    """
    recovery_s: Annotated[float, msgspec.Meta(gt=0, le=3600)] | None = None
    """Seconds that the system needs to serve again after losing a node, measured or declared; None if unknown.
    Fault durations and checker timeouts are scaled to it.
    """
    faults: list[Fault] = []
    """a schedule written by hand, as in ``schedule.yaml``, in place of one that the seed draws from ``nemesis``"""
    heal: Literal["all", "quorum"] = "all"
    """``quorum``: the planned schedule also has permanent faults, on as many nodes as the system tolerates at most"""
    operations: list[Invocation] = []
    """operations of clients written by hand, in place of those that the workload draws"""
    nodes: Annotated[int, msgspec.Meta(ge=1, le=10_000)] = 5
    spares: Annotated[int, msgspec.Meta(ge=0, le=100)] | None = None
    """Number of extra nodes that can join later. None means a random number if there are membership faults, else
    zero.
    """
    time_limit: Annotated[float, msgspec.Meta(gt=0, le=86400)] = 10.0
    """seconds of the main phase; healing, quiet period and final reads come after it"""
    quiet: Annotated[float, msgspec.Meta(ge=0, le=600)] = 2.0
    """seconds between the last heal and the final reads; more if the system's description requires it"""
    concurrency: (
        Annotated[str, msgspec.Meta(pattern=r"^[1-9][0-9]*n?$")] | Annotated[int, msgspec.Meta(ge=1)]
    ) = "2n"
    rate: Annotated[float, msgspec.Meta(gt=0, le=1e6)] = 200.0
    op_timeout: Annotated[float, msgspec.Meta(gt=0, le=600)] = 1.0
    stop_on_violation: bool = False
    """whether to end the main phase at the first violation that a checker detects during the run"""
    seed: Annotated[int, msgspec.Meta(ge=0, le=(1 << 63) - 1)] = 1
    env: EnvName = "sim"
    transport: Transport = "stdio"
    """how nodes that are processes reach each other: through the harness's pipes, or over TCP links of their own"""
    hosts: str | None = None
    """the file that lists the hosts, for env ssh"""
    options: dict[str, Any] = {}
    overrides: dict[str, dict[int, int]] = {}
    """Random values to override: stream name -> position in the stream -> 64-bit value."""
    promises: dict[str, Any] = {}
    """fields of ``Promises`` that replace the system's own"""
    groups: dict[str, list[str]] = {}
    """the system's groups and their nodes, which planning records here. They determine ``nodes``"""
    version: str | None = None
    """the git ref or directory from which the protocol is loaded, in place of the working tree"""
    upgrade_from: str | None = None
    """the git ref, directory or image with the version on which the nodes start; ``upgrade`` faults move them to the
    run's own version and back
    """

    def __post_init__(self) -> None:
        if self.groups:
            self.nodes = sum(map(len, self.groups.values()))

    @property
    def simulated(self) -> bool:
        """Whether the run uses the deterministic simulator rather than a real cluster."""
        return self.env == "sim"

    @property
    def functions(self) -> list[str]:
        """The references of all drivers and checks, and of their setup."""
        return [*self.setup, *self.drivers, *self.always, *self.eventually]

    @property
    def short_ns(self) -> int:
        """For a short run (option ``short``), the recovery time, to which the harness scales its waits; else 0."""
        is_short = self.simulated and self.options.get("short")
        return int((self.recovery_s or INTERVAL_S) * SECOND) if is_short else 0

    def stored(self) -> dict[str, Any]:
        """Return the content of ``run.yaml``. It omits unset fields that releases before 0.6.0 would reject."""
        fields = msgspec.to_builtins(self)
        return {
            name: value for name, value in fields.items() if value or name not in (*VERSION_FIELDS, "setup")
        }

    def clients(self) -> int:
        """Return the number of client threads."""
        text = str(self.concurrency)
        return int(text[:-1]) * len(self.node_names()) if text.endswith("n") else int(text)

    def disturbances(self) -> list[str]:
        """Return the run's fault types: ``nemesis``, or else the distinct ``family:shape`` names in ``faults``."""
        return self.nemesis or list(dict.fromkeys(f"{f.family}:{f.shape}" for f in self.faults))

    def node_names(self) -> tuple[str, ...]:
        """Return all node names: those of the groups, or else n0, n1... for the members and then the spares."""
        if self.groups:
            return tuple(chain.from_iterable(self.groups.values()))
        return numbered("n", self.nodes + (self.spares or 0))

    def member_names(self) -> tuple[str, ...]:
        """Return the names of the members that the cluster starts with."""
        return self.node_names()[: self.nodes]


_CHOICES = {
    "env": get_args(EnvName),
    "transport": get_args(Transport),
    "format": ("1",),
    "heal": ("all", "quorum"),
}


def known(place: str) -> tuple[str, ...]:
    """Return candidates for a "did you mean" hint about the ``RunSpec`` field ``place``.

    For an enum field these are its allowed values; otherwise they are all field names.
    """
    return _CHOICES.get(place, RunSpec.__struct_fields__)
