"""Declares the options of a run: the type and default of each, and the runs that use it.

``make reference`` copies the options' docstrings into docs/run-reference.md.
"""

from __future__ import annotations

import math
import re
import sys
from collections.abc import Callable
from dataclasses import dataclass
from typing import Annotated, Any, Literal, NamedTuple, get_args

import msgspec
from msgspec import Meta

from harness.planning.spec import RunSpec
from harness.planning.system_under_test import SystemUnderTest
from harness.systems.compose.project import is_compose

SECONDS_MAX = 3600
REQUESTS_MAX = 10_000
BATCH_US_MAX = 1_000_000
VALUE_BYTES_MAX = 4_000_000
BYTES_S_MAX = 1 << 40
SEED_MAX = 1_000_000
GUEST_MEMORY_RANGE_MB = (256, 1 << 20)

Links = Literal["inside", "gateway"]
"""Where link faults between containers are injected: inside their network namespaces, or at a gateway."""
LinkFaults = Literal["netem", "proxies"]
"""How link faults are injected inside a node's network namespace."""
Wake = Literal["in-order", "timers-first"]
"""What a simulated node handles first after a pause: all events in arrival order, or its timers."""


class Scope(NamedTuple):
    """The runs that use an option. ``words`` complete the sentence "It applies only ..."."""

    words: str
    includes: Callable[[RunSpec, SystemUnderTest], bool]


EVERY_RUN = Scope("", lambda _spec, _sut: True)
SIMULATION = Scope("in simulation", lambda spec, _: spec.simulated)
REAL_CLUSTERS = Scope("to real clusters", lambda spec, _: not spec.simulated)
DOCKER = Scope("in Docker", lambda spec, _: spec.traits.has_containers)
PROTOCOL_IN_DOCKER = Scope(
    "to a protocol in Docker", lambda spec, sut: spec.traits.has_containers and not sut.adapter
)
THIRD_PARTY_IN_DOCKER = Scope(
    "to a third-party system in Docker",
    lambda spec, sut: spec.traits.has_containers and sut.adapter is not None,
)
THIRD_PARTY_PROCESSES = Scope(
    "to the processes of third-party systems and Maelstrom nodes",
    lambda spec, sut: spec.has_local_processes and sut.protocol is None,
)
PROTOCOL_OVER_TCP = Scope(
    "to a protocol's processes over TCP, on Linux",
    lambda spec, sut: (
        spec.has_local_processes
        and spec.transport == "tcp"
        and sut.protocol is not None
        and sys.platform == "linux"
    ),
)
GUEST = Scope("in the environment `vm`", lambda spec, _: spec.traits.is_guest)
WITH_NETEM = Scope(
    "to a protocol in Docker, or a third-party system in the environment `vm`",
    lambda spec, sut: spec.traits.is_guest if sut.adapter else spec.traits.has_containers,
)
POLLED = Scope("to third-party systems and Maelstrom nodes", lambda _, sut: "settle_s" not in sut.stated)
COMPOSE_FILES = Scope("to a Compose file", lambda spec, _: spec.bin is None and is_compose(spec.system))
WITH_FUNCTIONS = Scope("to runs with drivers or checks", lambda spec, _: bool(spec.functions))


class Kind(NamedTuple):
    """The valid values of an option: those of ``type`` that pass ``test``. ``words`` describe them."""

    words: str
    type: Any
    test: Callable[[Any], bool] = lambda _: True

    def accepts(self, value: object) -> bool:
        try:
            return self.test(msgspec.convert(value, self.type))
        except msgspec.ValidationError:
            return False


def _is_pattern(text: str) -> bool:
    try:
        re.compile(text.encode())
    except re.error:
        return False
    return True


def _count(least: int, most: int, unit: str) -> Kind:
    return Kind(f"{least} to {most} {unit}", Annotated[int, Meta(ge=least, le=most)])


def _choice(literal: Any) -> Kind:
    return Kind(" or ".join(get_args(literal)), literal)


MAPPING = Kind("a mapping", dict)
"""Its keys are validated by the code that reads them."""
BOOLEAN = Kind("true or false", bool)
DURATION = Kind(
    f"more than 0 and at most {SECONDS_MAX} seconds", Annotated[float, Meta(gt=0, le=SECONDS_MAX)]
)
DURATION_OR_ZERO = Kind(f"0 to {SECONDS_MAX} seconds", Annotated[float, Meta(ge=0, le=SECONDS_MAX)])
IMAGE_NAME = Kind("an image name", Annotated[str, Meta(min_length=1)])
DIRECTORY = Kind("the path of a directory", Annotated[str, Meta(min_length=1)])
PATTERN = Kind("a regular expression", Annotated[str, Meta(min_length=1)], _is_pattern)


@dataclass(frozen=True)
class Option[T]:
    """An entry of a run's ``options``. A ``default`` of None is decided by the code that reads the option."""

    name: str
    kind: Kind
    default: T
    scope: Scope = EVERY_RUN

    def of(self, spec: RunSpec) -> T:
        """Return the option's value in a run that planning has validated."""
        value: T = spec.options.get(self.name, self.default)
        return value


WORKLOAD: Option[dict[str, Any]] = Option("workload", MAPPING, {})
"""The workload's options (docs/workload-reference.md)."""
CONFIG: Option[dict[str, Any]] = Option("config", MAPPING, {})
"""The system's own settings."""
NODE_CONFIG: Option[dict[str, dict[str, Any]]] = Option(
    "node_config", Kind("a mapping of nodes to their settings", dict[str, dict[str, Any]]), {}, SIMULATION
)
"""Overrides ``config`` for single nodes, as in ``{n0: {heartbeat_ms: 20}}``."""
CHECKER: Option[dict[str, Any]] = Option("checker", MAPPING, {})
"""The checkers' options (docs/checker-reference.md). If a run is expected to be valid, its checkers inherit
``max_convergence_s``, ``max_recovery_s`` and ``min_ok_fraction`` from the pass criteria.
"""
LATENCY: Option[dict[str, Any]] = Option("latency", MAPPING, {})
"""The one-way delay of links, as in ``{dist: constant, mean_us: 1000, min_us: 300}``. ``dist`` can also be
``uniform`` or ``exponential``.
"""
DISK: Option[dict[str, Any]] = Option("disk", MAPPING, {}, SIMULATION)
"""The time of a sync, as in ``{min_us: 200, max_us: 1500, slow_ppm: 20000, slow_us: 10000}``. ``slow_ppm`` is the
number of slow syncs per million, and ``slow_us`` is their extra delay.
"""
COMPOSE: Option[dict[str, Any]] = Option("compose", MAPPING, {}, COMPOSE_FILES)
"""How to read a Compose file, and what it may touch (docs/compose.md)."""
RETRIES = Option("retries", BOOLEAN, default=True)
"""Whether clients retry a request on another node."""
BURST = Option("burst", _count(1, REQUESTS_MAX, "requests"), 1)
"""The number of requests that clients send at once."""
BUSY_PERCENT = Option("busy_percent", _count(20, 100, "percent"), 100, REAL_CLUSTERS)
"""The share of the time in which clients keep the system busy. Below 100, they send for 0.1 seconds at a time, and
rest in between.
"""
SHORT = Option("short", BOOLEAN, default=False, scope=SIMULATION)
"""Whether this is a short run, like most of those that a hunt makes."""
BATCH_US = Option("batch_us", _count(0, BATCH_US_MAX, "microseconds"), 0, SIMULATION)
"""For how long a node that implements ``handle_all`` collects events into one batch. Events that arrive during a
pause always form one batch.
"""
MALFORMED = Option("malformed", _count(0, REQUESTS_MAX, "requests"), 0, SIMULATION)
"""Clients send this many malformed requests at the end. All nodes then restart, and no node may fail."""
VALUE_BYTES = Option("value_bytes", _count(0, VALUE_BYTES_MAX, "bytes"), 0)
"""Pads the values of registers to this size."""
UNUSUAL_DATA = Option("unusual_data", _count(0, SEED_MAX, "as a seed"), 0, SIMULATION)
"""A seed for unusual keys, values and request ids. ``value_bytes`` then pads every third value."""
LINK_BYTES_S = Option("link_bytes_s", _count(0, BYTES_S_MAX, "bytes per second"), 0, SIMULATION)
"""Limits the bandwidth of each link. The limit is no fault, so set a ``recovery_s`` that allows for it."""
WAKE: Option[Wake] = Option("wake", _choice(Wake), "in-order", SIMULATION)
"""The order in which a node handles events after a pause."""
AGREE_S: Option[float | None] = Option("agree_s", DURATION_OR_ZERO, None, POLLED)
"""How long the final reads wait for replicas to agree. The default is twice ``recovery_s``, but at least 10, or 30
for ``bank``.
"""
EVENTUALLY_S: Option[float | None] = Option("eventually_s", DURATION, None, WITH_FUNCTIONS)
"""A deadline for ``eventually`` checks, and for the recovery of drivers (docs/drivers.md)."""
SETTLING_S = Option("settling_s", DURATION, 10.0, WITH_FUNCTIONS)
"""How long an ``eventually`` check must keep passing after it first passes."""
CHECK_TIMEOUT_S = Option("check_timeout_s", DURATION, 10.0, WITH_FUNCTIONS)
"""How long one attempt at a check may take."""
INIT_TIMEOUT_S = Option("init_timeout_s", DURATION, 10.0, REAL_CLUSTERS)
"""How long a node may take to start. A Compose stack has longer limits, which this replaces too."""
WRITE_BACK_S = Option("write_back_s", DURATION, math.inf, THIRD_PARTY_PROCESSES)
"""Unsynced writes become durable after this time, and then survive a power loss. By default, they never do. Linux
uses 30 seconds.
"""
COUNT_SYNCS = Option("count_syncs", BOOLEAN, default=False, scope=THIRD_PARTY_PROCESSES)
"""Whether to count the nodes' syncs through FUSE."""
TRACE_FILES = Option("trace_files", BOOLEAN, default=False, scope=THIRD_PARTY_PROCESSES)
"""Whether to record every file that a node reads or executes. This slows it down."""
BREAKPOINTS: Option[str | None] = Option("breakpoints", DIRECTORY, None, THIRD_PARTY_PROCESSES)
"""The gate sets this to its breakpoints on changed lines. If the directory is gone, the nodes run as usual."""
TRACE_WRITES = Option("trace_writes", BOOLEAN, default=False, scope=THIRD_PARTY_PROCESSES)
"""Whether to record a node's writes, syncs and renames. This needs crash points, and slows it down."""
HALF_OPEN = Option("half_open", BOOLEAN, default=False, scope=PROTOCOL_OVER_TCP)
"""If true, a process is never told that its peer has closed a connection, and nothing that it sends there is
acknowledged any more. Nodes need two seconds to notice, so raise ``recovery_s``.
"""
BASE_IMAGE: Option[str | None] = Option("base_image", IMAGE_NAME, None, DOCKER)
"""The image from which Splitbrain builds its own (docs/containers.md)."""
IMAGE: Option[str | None] = Option("image", IMAGE_NAME, None, THIRD_PARTY_IN_DOCKER)
"""The image in which the nodes run."""
LINKS: Option[Links | None] = Option("links", _choice(Links), None, PROTOCOL_IN_DOCKER)
"""Where link faults are injected: inside the containers' networks, or at a gateway on this machine."""
LINK_FAULTS: Option[LinkFaults] = Option("link_faults", _choice(LinkFaults), "proxies", WITH_NETEM)
"""Whether link faults are made by Splitbrain's proxies, or by the network emulator of Linux. In the guest, runs with
``latency`` or lost replies keep the proxies.
"""
REPLY_PATTERN: Option[str | None] = Option("reply_pattern", PATTERN, None, REAL_CLUSTERS)
"""Limits which replies the fault ``lose-reply`` drops."""
VARIABLES: Option[list[str]] = Option(
    "guest_variables",
    Kind("a list of one or more names of environment variables", Annotated[list[str], Meta(min_length=1)]),
    [],
    GUEST,
)
"""The variables that the guest gets besides ``PATH`` and ``PYTHONPATH``."""
GUEST_MEMORY_MB = Option("guest_memory_mb", _count(*GUEST_MEMORY_RANGE_MB, "megabytes"), 2048, GUEST)
"""The guest's memory, which also holds the nodes' data. The host gives it only what it uses."""
GUEST_SEED: Option[int | None] = Option("guest_seed", _count(0, (1 << 63) - 1, "as a seed"), None, GUEST)
"""Changes the guest's timing, while the faults and operations stay the same. The default is the run's seed."""

OPTIONS: dict[str, Option[Any]] = {
    one.name: one for one in list(globals().values()) if isinstance(one, Option)
}
"""all options by name"""
