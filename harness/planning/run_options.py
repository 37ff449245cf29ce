"""Declares the options of a run: the type and default of each, and the runs that use it (docs/campaigns.md)."""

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
CONFIG: Option[dict[str, Any]] = Option("config", MAPPING, {})
NODE_CONFIG: Option[dict[str, dict[str, Any]]] = Option(
    "node_config", Kind("a mapping of nodes to their settings", dict[str, dict[str, Any]]), {}, SIMULATION
)
CHECKER: Option[dict[str, Any]] = Option("checker", MAPPING, {})
LATENCY: Option[dict[str, Any]] = Option("latency", MAPPING, {})
DISK: Option[dict[str, Any]] = Option("disk", MAPPING, {}, SIMULATION)
COMPOSE: Option[dict[str, Any]] = Option("compose", MAPPING, {}, COMPOSE_FILES)
RETRIES = Option("retries", BOOLEAN, default=True)
BURST = Option("burst", _count(1, REQUESTS_MAX, "requests"), 1)
SHORT = Option("short", BOOLEAN, default=False, scope=SIMULATION)
BATCH_US = Option("batch_us", _count(0, BATCH_US_MAX, "microseconds"), 0, SIMULATION)
MALFORMED = Option("malformed", _count(0, REQUESTS_MAX, "requests"), 0, SIMULATION)
VALUE_BYTES = Option("value_bytes", _count(0, VALUE_BYTES_MAX, "bytes"), 0)
UNUSUAL_DATA = Option("unusual_data", _count(0, SEED_MAX, "as a seed"), 0, SIMULATION)
LINK_BYTES_S = Option("link_bytes_s", _count(0, BYTES_S_MAX, "bytes per second"), 0, SIMULATION)
WAKE: Option[Wake] = Option("wake", _choice(Wake), "in-order", SIMULATION)
AGREE_S: Option[float | None] = Option("agree_s", DURATION_OR_ZERO, None, POLLED)
EVENTUALLY_S: Option[float | None] = Option("eventually_s", DURATION, None, WITH_FUNCTIONS)
SETTLING_S = Option("settling_s", DURATION, 10.0, WITH_FUNCTIONS)
CHECK_TIMEOUT_S = Option("check_timeout_s", DURATION, 10.0, WITH_FUNCTIONS)
INIT_TIMEOUT_S = Option("init_timeout_s", DURATION, 10.0, REAL_CLUSTERS)
WRITE_BACK_S = Option("write_back_s", DURATION, math.inf, THIRD_PARTY_PROCESSES)
COUNT_SYNCS = Option("count_syncs", BOOLEAN, default=False, scope=THIRD_PARTY_PROCESSES)
TRACE_FILES = Option("trace_files", BOOLEAN, default=False, scope=THIRD_PARTY_PROCESSES)
BREAKPOINTS: Option[str | None] = Option("breakpoints", DIRECTORY, None, THIRD_PARTY_PROCESSES)
TRACE_WRITES = Option("trace_writes", BOOLEAN, default=False, scope=THIRD_PARTY_PROCESSES)
HALF_OPEN = Option("half_open", BOOLEAN, default=False, scope=PROTOCOL_OVER_TCP)
BASE_IMAGE: Option[str | None] = Option("base_image", IMAGE_NAME, None, DOCKER)
IMAGE: Option[str | None] = Option("image", IMAGE_NAME, None, THIRD_PARTY_IN_DOCKER)
LINKS: Option[Links | None] = Option("links", _choice(Links), None, PROTOCOL_IN_DOCKER)
LINK_FAULTS: Option[LinkFaults] = Option("link_faults", _choice(LinkFaults), "proxies", WITH_NETEM)
REPLY_PATTERN: Option[str | None] = Option("reply_pattern", PATTERN, None, REAL_CLUSTERS)
VARIABLES: Option[list[str]] = Option(
    "guest_variables",
    Kind("a list of one or more names of environment variables", Annotated[list[str], Meta(min_length=1)]),
    [],
    GUEST,
)
GUEST_MEMORY_MB = Option("guest_memory_mb", _count(*GUEST_MEMORY_RANGE_MB, "megabytes"), 2048, GUEST)
GUEST_SEED: Option[int | None] = Option("guest_seed", _count(0, (1 << 63) - 1, "as a seed"), None, GUEST)

OPTIONS: dict[str, Option[Any]] = {
    one.name: one for one in list(globals().values()) if isinstance(one, Option)
}
"""all options by name"""
