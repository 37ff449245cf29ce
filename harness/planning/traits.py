"""What the harness knows about each environment without importing it.

Other code asks for a trait, and never compares an environment's name. No trait has a default, so a new environment
must answer every question in its row of ``TRAITS``.
"""

from __future__ import annotations

import msgspec


class Traits(msgspec.Struct, frozen=True, kw_only=True):
    """The ways in which environments differ outside their own packages."""

    module: str
    """This module's ``ENVIRONMENT`` runs protocols and Maelstrom nodes."""
    third_party_module: str
    """This module's ``ENVIRONMENT`` runs third-party systems."""
    where: str
    """A report puts these words, if there are any, after the number of nodes."""
    is_simulated: bool
    """The nodes are objects in the simulator, and no real cluster is started."""
    is_guest: bool
    """The run happens under Splitbrain's own kernel, which takes one CPU, sets the clocks and skips idle time."""
    has_local_processes: bool
    """The nodes are processes beside the harness, on this machine or in a guest."""
    has_native_processes: bool
    """The nodes are processes directly on this machine, whose code and files can be observed from outside the run."""
    has_containers: bool
    """The nodes run in containers, so the system and its versions are images, which may have to be built first."""
    has_remote_hosts: bool
    """The nodes run on the machines of a hosts file, which all runs share and which lack the user's files."""
    has_seeded_timing: bool
    """Real programs repeat a run exactly, and only another value of the option ``guest_seed`` changes its timing."""
    can_starve: bool
    """Other work on this machine can take CPU time from a run, and so change its outcome."""
    can_bear_load: bool
    """Requests are cheap enough that a hunt can choose high rates."""
    can_run_protocol_versions: bool
    """The nodes can run another version of a protocol than that of the working tree."""
    can_stay_up: bool
    """``splitbrain cluster up`` can leave a cluster running for the user."""


TRAITS = {
    "sim": Traits(
        module="harness.sim.environment",
        third_party_module="harness.sim.environment",
        where="in simulation",
        is_simulated=True,
        is_guest=False,
        has_local_processes=False,
        has_native_processes=False,
        has_containers=False,
        has_remote_hosts=False,
        has_seeded_timing=False,
        can_starve=False,
        can_bear_load=True,
        can_run_protocol_versions=True,
        can_stay_up=False,
    ),
    "process": Traits(
        module="harness.live.processes.environment",
        third_party_module="harness.live.third_party.processes",
        where="as processes",
        is_simulated=False,
        is_guest=False,
        has_local_processes=True,
        has_native_processes=True,
        has_containers=False,
        has_remote_hosts=False,
        has_seeded_timing=False,
        can_starve=True,
        can_bear_load=True,
        can_run_protocol_versions=True,
        can_stay_up=True,
    ),
    "docker": Traits(
        module="harness.live.containers.environment",
        third_party_module="harness.live.third_party.containers",
        where="in containers",
        is_simulated=False,
        is_guest=False,
        has_local_processes=False,
        has_native_processes=False,
        has_containers=True,
        has_remote_hosts=False,
        has_seeded_timing=False,
        can_starve=True,
        can_bear_load=True,
        can_run_protocol_versions=False,
        can_stay_up=True,
    ),
    "ssh": Traits(
        module="harness.live.hosts.environment",
        third_party_module="harness.live.hosts.environment",
        where="over SSH",
        is_simulated=False,
        is_guest=False,
        has_local_processes=False,
        has_native_processes=False,
        has_containers=False,
        has_remote_hosts=True,
        has_seeded_timing=False,
        can_starve=True,
        can_bear_load=True,
        can_run_protocol_versions=False,
        can_stay_up=False,
    ),
    "vm": Traits(
        module="harness.vm.environment",
        third_party_module="harness.vm.environment",
        where="",
        is_simulated=False,
        is_guest=True,
        has_local_processes=True,
        has_native_processes=False,
        has_containers=False,
        has_remote_hosts=False,
        has_seeded_timing=True,
        can_starve=False,
        can_bear_load=False,
        can_run_protocol_versions=False,
        can_stay_up=False,
    ),
}

UNKNOWN = Traits(
    module="",
    third_party_module="",
    where="",
    is_simulated=False,
    is_guest=False,
    has_local_processes=False,
    has_native_processes=False,
    has_containers=False,
    has_remote_hosts=False,
    has_seeded_timing=False,
    can_starve=True,
    can_bear_load=True,
    can_run_protocol_versions=False,
    can_stay_up=False,
)
"""A stored run may name an environment that this release lacks. It is shown as a real cluster, and cannot be run."""


def traits_of(name: str) -> Traits:
    """Return the traits of the environment with this name, or ``UNKNOWN`` if there is none."""
    return TRAITS.get(name, UNKNOWN)
