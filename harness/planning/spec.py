"""The specification of a run: all inputs that determine its plan. It is stored in ``run.yaml`` for replays."""

from __future__ import annotations

from itertools import chain
from typing import TYPE_CHECKING, Annotated, Any, Literal, get_args

import msgspec

from harness.planning.traits import TRAITS, Traits, traits_of
from nemeses.fault import Fault
from nodes.promises import numbered
from workloads.invocation import Invocation

ENVIRONMENTS = {name: (traits.module, traits.third_party_module) for name, traits in TRAITS.items()}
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


class Flag(msgspec.Struct, frozen=True):
    """Gives a field of ``RunSpec`` a flag in ``splitbrain test``. The field's type says how the flag is read."""

    metavar: str | None = None
    name: str = ""
    """the flag, if it is not named after the field"""
    hunt: bool = False
    """whether ``splitbrain hunt`` has the flag too"""
    has_default: bool = False
    """whether the command line states the field's default if the flag is absent, so that no other default applies"""


class RunSpec(msgspec.Struct, forbid_unknown_fields=True, kw_only=True):
    """The specification of one run. If a field has a ``Flag``, the first line of its docstring is the flag's help."""

    format: Literal[1] = 1
    name: str = "run"
    system: Annotated[str, Flag("NAME", hunt=True, has_default=True)] = "raft"
    """System under test, by name or file; see: splitbrain list systems."""
    bin: Annotated[str | None, Flag("PATH", hunt=True)] = None
    """Test this program, which speaks Maelstrom's protocol."""
    args: Annotated[list[str], Flag("TEXT", "--arg", hunt=True)] = []
    """Argument to pass to the --bin program; repeatable."""
    build: Annotated[str | None, Flag("COMMAND", hunt=True)] = None
    """Shell command that builds the project before it is tested.
    It is skipped if no file has changed since it last ran.
    """
    bug: Annotated[str | None, Flag("BUG", hunt=True)] = None
    """Enable this deliberate bug; see: splitbrain list bugs."""
    workload: Annotated[str, Flag("NAME")] = "register"
    """Workload to run (default: `register`, unless the system has its own). See: splitbrain list workloads."""
    checkers: Annotated[list[str], Flag("NAME", "--checker", hunt=True)] = []
    """Additional checker, by name or file; repeatable."""
    invariants: list[str] = []
    """Invariants of a simulated protocol, as ``FILE.py:NAME``, in addition to its own (docs/invariants.md)."""
    setup: list[str] = []
    """Functions that prepare the system for the drivers and checks, such as a login."""
    drivers: list[str] = []
    """Functions that use the system, as ``FILE.py:NAME``, in place of a workload (docs/drivers.md)."""
    always: list[str] = []
    """Functions that check the system during the run."""
    eventually: list[str] = []
    """Functions that must pass after the last fault, and keep passing."""
    checks: Annotated[str | None, Flag("FILE", hunt=True)] = None
    """Python file with lists of functions named `drivers`, `always` and `eventually` (docs/drivers.md).
    A stored run has its functions in the four fields above.
    """
    histories: dict[str, str] = {}
    """Maps each history file that a client writes itself to its checker (docs/extending.md)."""
    nemesis: Annotated[list[str], Flag("NAMES")] = []
    """Faults to inject, such as `partition,kill:leader:30s`; repeatable. See: splitbrain list nemeses.
    In a matrix, ``[kill, pause]`` makes two cells, whereas ``["kill,pause"]`` makes one cell with both types.
    """
    swarm: Annotated[int, msgspec.Meta(ge=0, le=100)] = 0
    """If set, each seed picks at most this many of the names in ``nemesis``. This is swarm testing (Groce et al.,
    ISSTA 2012).
    """
    liars: Annotated[int, msgspec.Meta(ge=0, le=100), Flag("N", has_default=True)] = 0
    """Number of Byzantine nodes. 0: as many as the system tolerates, but at least one."""
    interval: Annotated[Annotated[float, msgspec.Meta(gt=0, le=3600)] | None, Flag("S")] = None
    """Mean time in seconds between faults of the same type.
    It counts from start to start, and most faults last 20% to 120% of it. The default is about ``recovery_s``, or a
    second if that is not known.
    """
    long_fault: bool = False
    """End the run with a fault that is long enough to check availability, if no setting says how long faults last.
    That fault takes at most 60% of ``time_limit``. It is on by default, unless ``exact`` is set.
    """
    recovery_s: Annotated[Annotated[float, msgspec.Meta(gt=0, le=3600)] | None, Flag("S", hunt=True)] = None
    """Expected failover time in seconds. Fault durations and liveness timeouts scale with it.
    By default, it is the time that the system declares, or that a campaign or hunt measures.
    """
    faults: list[Fault] = []
    """A list of faults with their times, as in ``schedule.yaml``, in place of ``nemesis``."""
    heal: Annotated[Literal["all", "quorum"], Flag("WHAT", has_default=True)] = "all"
    """What to heal at the end: `all`, or a `quorum`, which must keep serving while others stay down or isolated.
    No more nodes stay down than the system tolerates (docs/liveness.md).
    """
    operations: list[Invocation] = []
    """A list of requests, in place of those that the workload generates. Each has ``f``, ``key``, ``value``,
    ``node``, ``client`` (numbered from 0) and ``at_us`` (the time since its phase began). Those with ``final: true``
    are sent after the last fault has healed. Write a long list as JSON, which loads much faster than YAML.
    """
    nodes: Annotated[int, msgspec.Meta(ge=1, le=10_000), Flag("N", hunt=True)] = 5
    """Number of nodes (default: 5, or those of the system's groups)."""
    spares: Annotated[Annotated[int, msgspec.Meta(ge=0, le=100)] | None, Flag("N")] = None
    """Number of extra nodes that may join (default: 1 to 3 with membership faults)."""
    time_limit: Annotated[float, msgspec.Meta(gt=0, le=86400), Flag("S", hunt=True)] = 10.0
    """Duration of the workload in seconds (default: 10, or enough for --recovery-s).
    Healing, the quiet period and the final reads come after it.
    """
    quiet: Annotated[float, msgspec.Meta(ge=0, le=600), Flag("S", has_default=True)] = 2.0
    """Seconds between the end of the last fault and the final reads.
    It is longer if the system's description requires that. Splitbrain also waits until a third-party cluster has
    served a write, has only ready nodes and has a leader, but no longer than its recovery time or 20 s.
    """
    concurrency: Annotated[
        Annotated[str, msgspec.Meta(pattern=r"^[1-9][0-9]*n?$")] | Annotated[int, msgspec.Meta(ge=1)],
        Flag("N", hunt=True),
    ] = "2n"
    """Number of clients (default: `2n`, which means two per node).
    Spares count as nodes here.
    """
    rate: Annotated[float, msgspec.Meta(gt=0, le=1e6), Flag("N", hunt=True)] = 200.0
    """Total operations per second across all clients (default: 200)."""
    op_timeout: Annotated[float, msgspec.Meta(gt=0, le=600), Flag("S", hunt=True)] = 1.0
    """Client request timeout in seconds (default: 1)."""
    stop_on_violation: Annotated[bool, Flag(has_default=True)] = False
    """Stop the run at the first violation.
    The run then skips to healing and the final reads. A run with ``disk:lost`` ignores this field.
    """
    seed: Annotated[int, msgspec.Meta(ge=0, le=(1 << 63) - 1), Flag("N", hunt=True)] = 1
    """Seed for the faults and operations (default: random)."""
    env: Annotated[EnvName, Flag("ENV", hunt=True)] = "sim"
    """Where the nodes run: `sim`, `process`, `docker`, `ssh` or `vm` (default: `sim` if possible, else `process`)."""
    transport: Annotated[Transport, Flag("NAME", has_default=True)] = "stdio"
    """How processes reach each other: `stdio` (through the harness) or `tcp`."""
    hosts: Annotated[str | None, Flag("FILE", hunt=True)] = None
    """File that lists the hosts for --env ssh."""
    options: Annotated[dict[str, Any], Flag("NAME=VALUE", "--option", hunt=True)] = {}
    """Set a workload, system or checker option (docs/run-reference.md); repeatable."""
    overrides: dict[str, dict[int, int]] = {}
    """Replaces single random choices in a replay. It maps a stream's name and a position in it to a 64-bit value."""
    promises: Annotated[dict[str, Any], Flag("NAME=VALUE", "--promise", hunt=True)] = {}
    """State a promise of the system, such as `consistency=eventual` (docs/promises.md); repeatable.
    Each one replaces the system's own promise of that name.
    """
    groups: dict[str, list[str]] = {}
    """Splitbrain records the system's groups and their nodes here. A run cannot change them."""
    version: Annotated[str | None, Flag("REF", "--at", hunt=True)] = None
    """Test the system as it is in this git ref or directory, not in the working tree."""
    upgrade_from: Annotated[str | None, Flag("REF", hunt=True)] = None
    """Start the nodes on this git ref, directory or image, and upgrade them (docs/upgrades.md).
    ``upgrade`` faults move them to the run's own version and back.
    """
    checks_from: str | None = None
    """The git ref or directory whose invariants, checkers and declarations check the protocol, where they fit."""
    exact: Annotated[bool, Flag(has_default=True)] = False
    """Apply no default that depends on the system or on other fields.
    Without it, the system's own ``defaults`` apply, ``time_limit`` grows until the faults fit, ``long_fault`` is on,
    and a system that cannot be simulated runs as processes. A stored run states every field instead.
    """

    def __post_init__(self) -> None:
        if self.groups:
            self.nodes = sum(map(len, self.groups.values()))

    @property
    def traits(self) -> Traits:
        """The traits of the run's environment."""
        return traits_of(self.env)

    @property
    def simulated(self) -> bool:
        """Whether the run uses the deterministic simulator rather than a real cluster."""
        return self.traits.is_simulated

    @property
    def has_local_processes(self) -> bool:
        """Whether the nodes are processes beside the harness, on this machine or in a guest."""
        return self.traits.has_local_processes

    @property
    def functions(self) -> list[str]:
        """The references of all drivers and checks, and of their setup."""
        return [*self.setup, *self.drivers, *self.always, *self.eventually]

    @property
    def short_ns(self) -> int:
        """For a short run (option ``short``), the recovery time, to which the harness scales its waits; else 0."""
        is_short = self.simulated and self.options.get("short")
        return int((self.recovery_s or INTERVAL_S) * SECOND) if is_short else 0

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
