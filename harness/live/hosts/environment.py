"""The ``ssh`` environment: runs nodes on the machines listed in a hosts file (``remote/hosts_file.py``)."""

from __future__ import annotations

import ipaddress
from collections.abc import Sequence
from contextlib import AbstractAsyncContextManager, closing
from functools import partial
from pathlib import Path

import msgspec

from harness.errors import UsageError
from harness.live.cluster import Hear, LiveCluster
from harness.live.drive import drive
from harness.live.hosts.feed import BOOT
from harness.live.hosts.host import Facts, Machine
from harness.live.hosts.host_group import Found, clustered, everywhere
from harness.live.interfaces import PROTOCOL_REMOTE
from harness.live.leftovers import sweep_files
from harness.live.remote.hosts_file import Access, Host, Hosts, read_hosts
from harness.live.remote.port import RemoteError
from harness.live.remote.ssh import SshRemote
from harness.live.settings import latency
from harness.planning.environment import Environment
from harness.planning.spec import RunSpec
from harness.planning.subject import Subject


def hosts_of(spec: RunSpec) -> Hosts:
    """Read the hosts file and return its first hosts, one per node. Raises UsageError."""
    if spec.hosts is None:
        raise UsageError("env: `ssh` needs a hosts file; pass --hosts FILE (docs/containers.md)")
    found = read_hosts(Path(spec.hosts))
    nodes = len(spec.node_names())
    if len(found.hosts) < nodes:
        raise UsageError(
            f"{spec.hosts}: {nodes} nodes need one host each, but the file lists only {len(found.hosts)}"
        )
    used = found.hosts[:nodes]
    places: dict[tuple[str, int], str] = {}
    for host in used:
        other = places.setdefault((host.at, host.peer_port), host.name)
        if other != host.name:
            raise UsageError(
                f"{spec.hosts}: {other} and {host.name} both use {host.at} with peer_port {host.peer_port}; "
                "give them different ports"
            )
    return Hosts(used, found.jump)


def no_filters(found: Hosts) -> str:
    """Return why packet filters cannot be used to partition these hosts, or "" if they can."""
    return _same_places(found.hosts) or next(
        (facts.no_filters for facts in probed(found) if facts.no_filters), ""
    )


def check(subject: Subject) -> None:
    """Raise UsageError if the run cannot be executed on SSH hosts."""
    spec = subject.spec
    latency(spec)
    if subject.adapter is not None:
        raise UsageError(
            f"system: {spec.system} is not supported on SSH hosts; set `env` to `process` or `docker`"
        )
    if spec.bin is not None:
        raise UsageError(f"bin: {spec.bin}: --bin is not supported on SSH hosts; set `env` to `process`")
    probed(hosts_of(spec))


def _same_places(hosts: Sequence[Host]) -> str:
    """Return why packet filters cannot distinguish these hosts (e.g. a shared IP address), or "" if they can."""
    addresses: dict[str, str] = {}
    for host in hosts:
        try:
            address = ipaddress.ip_address(host.at)
            if address.version != 4:
                return (
                    f"{host.name}'s address {host.at} is IPv6, but Splitbrain's packet filter supports only "
                    "IPv4"
                )
            if address.is_loopback:
                return (
                    f"{host.name}'s address {host.at} is a loopback address, "
                    "so the sender of a packet cannot be identified"
                )
        except ValueError:
            return f"hosts file: the `address` of {host.name} must be an IP address, but {host.at!r} is a host name"
        if host.at in addresses:
            return f"{addresses[host.at]} and {host.name} have the same address"
        addresses[host.at] = host.name
    return ""


def machines(found: Hosts) -> list[Machine]:
    return [_machine(host, found.jump) for host in found.hosts]


def _machine(host: Host, jump: Access | None) -> Machine:
    user = SshRemote(msgspec.structs.replace(host, sudo=False), jump)
    return Machine(host, user, SshRemote(host, jump) if host.sudo else user)


def opened(subject: Subject, folder: Path, hear: Hear) -> AbstractAsyncContextManager[LiveCluster]:
    """Return a context manager for a cluster on the hosts in the run's hosts file."""
    spec = subject.spec
    asked = hosts_of(spec)
    names = spec.node_names()
    found = Found(
        dict(zip(names, machines(asked), strict=True)),
        dict(zip(names, probed(asked), strict=True)),
        no_filters(asked),
        f"splitbrain cluster sweep --hosts {spec.hosts}",
    )
    return clustered(subject, folder, PROTOCOL_REMOTE.prepared(subject), hear, found)


def probed(found: Hosts) -> tuple[Facts, ...]:
    """Probe each host's platform and capabilities. The result is cached for the life of the process."""
    key = repr(found)
    if key not in _FACTS:
        addresses = [] if _same_places(found.hosts) else [host.at for host in found.hosts]
        _FACTS[key] = tuple(everywhere(machines(found), partial(_probe, addresses)))
    return _FACTS[key]


def one_clock(spec: RunSpec) -> bool:
    """Return whether all hosts run on this machine's kernel (e.g. as containers) and therefore share its clock."""
    boot = BOOT.read_text().strip()
    return all(facts.boot == boot for facts in probed(hosts_of(spec)))


_FACTS: dict[str, tuple[Facts, ...]] = {}


def _probe(addresses: Sequence[str], machine: Machine) -> Facts:
    with closing(machine):
        return machine.probe([address for address in addresses if address != machine.host.at])


def sweep_hosts(path: Path, *, force: bool = False) -> tuple[int, list[str]]:
    """Clean up runs that dead harness processes of this machine left on the hosts listed in ``path``.

    Return the number of runs removed and any per-host errors. ``force`` also removes all other runs. Raises
    UsageError if the file cannot be read.
    """
    found = read_hosts(path)
    troubles: list[str] = []

    def one(machine: Machine) -> int:
        try:
            return machine.sweep(force=force)
        except RemoteError as e:
            troubles.append(str(e))
            return 0
        finally:
            machine.close()

    sweep_files()
    return sum(everywhere(machines(found), one)), troubles


ENVIRONMENT = Environment(lambda _: PROTOCOL_REMOTE, check, partial(drive, opened), one_clock=one_clock)
