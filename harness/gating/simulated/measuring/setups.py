"""Chooses the scenarios, workloads and cluster sizes in which a protocol's performance is measured."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import partial
from typing import NamedTuple

from msgspec.structs import replace

from harness.planning.other_version import in_version
from harness.planning.plan import is_valid
from harness.planning.promises import is_claimed
from harness.planning.run_options import CONFIG
from harness.planning.spec import RunSpec
from harness.planning.system_registry import with_groups
from harness.planning.system_under_test import SystemUnderTest
from workloads import registry as workloads

SMALL, LARGE = 3, 7
SIMPLE = ("register", "g-set", "txn-rw-register", "lww-register", "or-set", "g-counter")
"""workloads whose writes succeed whenever the cluster serves, in order of preference"""
RICH = ("tasks", "txn-list-append", "or-set")
"""workloads that reach more of a protocol's code"""
EVENTUAL = ("g-set", "or-set", "g-counter", "lww-register")
"""workloads whose reads show what each replica has"""
ELECTION_S = 0.5
"""the scale of waits for the leader of a protocol whose recovery time is that of its eventual replicas"""
WORKLOAD_OPTIONS = {
    "register": {"keys": 1000},
    "txn-rw-register": {"key_count": 200},
    "txn-list-append": {"key_count": 32},
    "tasks": {"wait_ms": 0},
    "notes-tasks-locks": {"wait_ms": 0},
}
"""The state grows throughout a run, operations seldom conflict, and none waits on purpose."""
OPTIONS = {"batch_us": 100, "disk": {"slow_ppm": 0}}
"""Nodes handle what arrives together as a batch. Disks never stall, which would decide the tail latency by chance."""


class CostSetup(NamedTuple):
    """A scenario on one cluster, with one workload."""

    scenario: str
    spec: RunSpec

    @property
    def cluster(self) -> str:
        return f"{self.spec.nodes} nodes ({self.spec.workload})"

    def __str__(self) -> str:
        return f"{self.scenario} on {self.cluster}"


def setups(spec: RunSpec, base: str, old: SystemUnderTest, new: SystemUnderTest) -> list[CostSetup]:
    """Return the setups that apply to both versions. The base runs them without the settings that it lacks."""
    config = CONFIG.of(in_version(spec, base))
    spec = replace(
        with_groups(spec, sut=new),
        recovery_s=spec.recovery_s or (old.recovery_s(config) if old.recovery_s else None),
        options={**OPTIONS, **spec.options},
    )
    least = max(SMALL, old.nodes_min, new.nodes_min)
    small = next((size for size in range(least, LARGE) if old.may_fail(size)), least)
    sizes = [spec.nodes] if spec.groups else [small, max(LARGE, small + 2)]

    serving = partial(served, replace(spec, nodes=sizes[0]), base=base, new=new)
    usual = [name for name in [new.defaults.get("workload")] if name]
    simple = next(serving([*SIMPLE, *usual, *workloads.names()]), None)
    if simple is None:
        return []
    rich = next(serving([*usual, *RICH]), simple)
    eventual = next(serving(EVENTUAL), None) if old.settle_s else None
    ordered = simple
    if old.has_leader and eventual:  # the simple workload then needs no leader
        ordered = replace(
            next(serving(RICH), simple), recovery_s=min(spec.recovery_s or ELECTION_S, ELECTION_S)
        )
    # Without a leader, the groups that may fail are often stateless.
    catches_up = old.has_leader or eventual or not spec.groups
    found = [CostSetup("steady load", rich)] if rich.workload != simple.workload else []
    for size in sizes:
        is_small, may_fail = size == sizes[0], old.may_fail(size)
        has_quorum = may_fail < size - 1
        applies = {
            "steady load": simple,
            "heavy load": simple,
            "idle": simple,
            "failover": may_fail and has_quorum and ordered,
            "crash detection": may_fail and old.detection_s and new.detection_s and simple,
            "lost quorum": (is_small or has_quorum) and ordered,
            "partition": may_fail and catches_up and simple,
            "partial partition": size == sizes[-1] and may_fail and old.has_leader and ordered,
        }
        found += [
            CostSetup(name, replace(one, nodes=size))
            for name, one in applies.items()
            if isinstance(one, RunSpec)
        ]
    return found


def served(spec: RunSpec, names: Iterable[str], base: str, new: SystemUnderTest) -> Iterator[RunSpec]:
    """Yield ``spec`` with each of these workloads that both versions serve."""
    for name in names:
        one = with_workload(spec, name)
        if is_claimed(new, name) and is_valid(one) and is_valid(in_version(one, base)):
            yield one


def with_workload(spec: RunSpec, name: str, **overrides: int) -> RunSpec:
    """Return ``spec`` with this workload, and with those of the user's workload options that it takes."""
    taken = {option.name for option in workloads.get(name).options}
    wanted = {**WORKLOAD_OPTIONS.get(name, {}), **spec.options.get("workload", {}), **overrides}
    options = {option: value for option, value in wanted.items() if option in taken}
    return replace(spec, workload=name, options={**spec.options, "workload": options})
