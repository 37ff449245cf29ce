"""``splitbrain fleet up``: starts a fleet, or starts it again, or adds this machine to one."""

from __future__ import annotations

import shutil
import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Annotated, NamedTuple

import typer

from fleet.cli import hybrid
from fleet.cli.status import show, usage_errors
from fleet.cli.tasks import names
from fleet.client import Fleet
from fleet.errors import UNREACHABLE, Refused, Unknown
from fleet.folder import find_project_dir
from fleet.home import HOME
from fleet.local import STRATEGIES, Local, free_name, members
from fleet.overview import Topology, fetch_overview, fetch_topology
from fleet.ports import LOOPBACK, PORT, Addresses, free_port, host_port, is_free
from nodes.daemon import end
from nodes.tcp.settings import address
from splitbrain_io.console import say
from splitbrain_io.errors import OK, UsageError, one_line, refused_file

JOIN_PATIENCE_S = 3.0


class Seed(NamedTuple):
    """What a node of a running fleet reports to a machine that is about to join."""

    client: str
    strategy: str
    members: dict[str, str]
    topology: Topology | None


def up(
    strategy: Annotated[
        str,
        typer.Option(
            help="Replication strategy: `raft` (default), `hybrid` or `gossip`. Gossip supports only notes.",
            metavar="NAME",
        ),
    ] = "",
    host: Annotated[
        str, typer.Option(help="This machine's address, as seen from other machines.", metavar="HOST")
    ] = "",
    port: Annotated[
        int, typer.Option(help="The first of three consecutive ports to use.", min=0, max=65533, metavar="N")
    ] = 0,
    join: Annotated[
        str,
        typer.Option(help="Join a fleet through the live node at this client address.", metavar="HOST:PORT"),
    ] = "",
    key_file: Annotated[
        Path | None, typer.Option(help="With --join: a copy of the fleet's key file.", metavar="FILE")
    ] = None,
    size: Annotated[
        int | None,
        typer.Option("--members", help="Raft: the number of nodes on this machine.", min=1, metavar="N"),
    ] = None,
    voters: Annotated[
        int | None,
        typer.Option(help="Hybrid: the number of machines that run Raft (3 or 5). Default: 3.", metavar="N"),
    ] = None,
    replace_after: Annotated[
        float | None,
        typer.Option(help="Hybrid: seconds until a dead voter is replaced. Default: 300.", metavar="S"),
    ] = None,
    hosts: Annotated[
        list[str] | None, typer.Option(help="Gossip: the addresses of all machines.", metavar="HOST,...")
    ] = None,
    restart: Annotated[
        bool, typer.Option("--restart", help="Restart the local nodes one by one, e.g. after an upgrade.")
    ] = False,
    moved: Annotated[
        bool,
        typer.Option(
            "--moved",
            help="Use this copy, made after the original's last `fleet down`, in place of the original. Never "
            "start the original again, and never use this to restore one machine of several from a backup.",
        ),
    ] = False,
) -> int:
    """Create a fleet in the current directory, or restart its stopped members, and wait until it is available."""
    machines = ",".join(names(hosts))
    _check_options(strategy, size, join, machines)
    if key_file and not (join or machines):
        raise UsageError("fleet up: --key-file needs --join or --hosts")
    if machines and host:
        raise UsageError("fleet up: --host and --hosts are mutually exclusive")
    settings = hybrid.settings(voters, replace_after)
    secret = _read_key(key_file) if key_file or join else ""
    local = Local(Path.cwd())
    with usage_errors("up"):
        _check_not_nested(local)
        # Check what can be checked before locking, which creates the directory.
        seed = _ask_seed(join, key_file) if join and not local.processes else None
        if seed is not None:
            _check_strategy(seed.strategy, f"the fleet at {seed.client}", strategy, size, settings)
        elif not local.exists:
            _check_strategy(strategy or "raft", "the new fleet", strategy, size, settings)
        with local.locked():
            if local.exists and (not join or _has_joined(local, secret)):
                _check_strategy(local.strategy, f"the fleet in {local.root}", strategy, size, settings)
                _up_again(local, host, port, size, settings, restart=restart, moved=moved)
            elif local.processes or (join and seed is None):
                raise UsageError(
                    f"fleet up: {local.root} already belongs to a fleet; omit --join to restart that fleet"
                )
            else:
                with _creating(local):
                    if seed is not None:
                        _join(local, seed, secret, host, port, settings)
                    elif machines:
                        _create_gossip(local, machines.split(","), port or PORT, secret)
                    elif strategy == "hybrid":
                        hybrid.create(local, hybrid.listening_address(host or LOOPBACK, port), settings)
                    else:
                        _create(local, size or 1, host or LOOPBACK, port)
            _show(local)
    _print_next_steps(local, machines, port or PORT)
    return OK


def _up_again(
    local: Local,
    host: str,
    port: int,
    size: int | None,
    settings: dict[str, int],
    *,
    restart: bool,
    moved: bool,
) -> None:
    for process in local.processes.values():
        hybrid.check_settings(settings, process.config)
    _take_possession(local, moved=moved)
    if local.strategy == "hybrid":
        hybrid.check_log(local)
        hybrid.move(local, host, port)
    else:
        _check_existing(local, host, port, size)
    _start_again(local, restart=restart)
    _grow(local, size or 1)


def _show(local: Local) -> None:
    with local.client() as fleet:
        if local.strategy == "hybrid":
            local.await_leader()
        elif present := local.current_members(fleet):
            local.save_members(present)
        show(fetch_overview(fleet, local.saved_members))


def _has_joined(local: Local, secret: str) -> bool:
    """Return whether a hybrid node with this key is here already, so that the join command can be repeated."""
    return local.strategy == "hybrid" and (local.root / "key").read_text().strip() == secret


def _take_possession(local: Local, *, moved: bool) -> None:
    """Tie an existing fleet to this directory. A copy becomes a separate fleet, or is rejected."""
    original, processes = local.original, local.processes.values()
    if not original and not (local.root / HOME).exists() and not any(process.up for process in processes):
        # The first release did not record its directory. If its ports are taken, that may be by its original.
        taken = not all(is_free(*address(process.address)) for process in processes)
        original = "another fleet that uses the same ports" if taken and local.is_separable else ""
    if original and moved and any(process.up for process in processes):
        raise UsageError(f"fleet up: --moved: the nodes of {original} are still running")
    if not original or moved:
        local.settle_here()
    elif local.is_separable:
        local.separate()
        say(
            f"{local.root} was a copy of {original}; it is now a separate board, with a new key and new ports"
        )
    else:
        raise UsageError(
            f"fleet up: {local.root} is a copy of {original}, and the two cannot run at the same time. Add "
            "--moved only if the original was stopped before it was copied and has not run since. An older "
            "backup of one machine can split the board or lose notes: rename it, and add this machine as a new "
            "node. To start a new fleet, also rename the copy first."
        )


def _start_again(local: Local, *, restart: bool) -> None:
    """Start the members that are down and, with ``restart``, restart the others while the rest serve."""
    running = [process for process in local.processes.values() if process.up]
    local.restart()
    local.await_ready()
    for process in running if restart else ():
        end([process])
        local.restart()
        local.await_ready()


def _check_options(strategy: str, size: int | None, join: str, hosts: str) -> None:
    """Raise UsageError if the options are unsupported or contradict each other."""
    if strategy == "tendermint":
        raise UsageError(
            "fleet up: Tendermint is not supported for fleets, because its blocks have no timestamps and "
            "leases would never expire. If you need only registers, run: splitbrain cluster up --system "
            "bft --nodes 4 --env process"
        )
    if strategy and strategy not in STRATEGIES.values():
        raise UsageError(f"fleet up: --strategy: expected raft, hybrid or gossip, got {strategy!r}")
    if (strategy == "gossip") != bool(hosts) or (hosts and (size or join)):
        raise UsageError(
            "fleet up: a gossip fleet needs both --strategy gossip and --hosts HOST,HOST on every machine. "
            "It does not accept --members or --join."
        )
    if join and size:
        raise UsageError("fleet up: --members and --join are mutually exclusive")
    if size is not None and size % 2 == 0:
        raise UsageError(
            f"fleet up: --members {size}: {size} nodes tolerate no more failures than {size - 1}; use an odd number"
        )


def _check_strategy(actual: str, which: str, wanted: str, size: int | None, settings: dict[str, int]) -> None:
    """Raise UsageError if the options do not suit a fleet with the strategy ``actual``."""
    if wanted not in ("", actual):
        raise UsageError(f"fleet up: --strategy {wanted}: {which} uses {actual}")
    if settings and actual != "hybrid":
        raise UsageError(
            f"fleet up: --voters and --replace-after need --strategy hybrid; {which} uses {actual}"
        )
    if size and actual == "hybrid":
        raise UsageError(
            "fleet up: --members: a hybrid fleet has one node on each machine; use --voters instead"
        )


def _check_existing(local: Local, host: str, port: int, size: int | None) -> None:
    """Raise UsageError if the existing fleet has no member here, or the options ask for different settings."""
    processes = local.processes
    if not processes:
        raise UsageError(f"fleet up: {local.root} no longer has a node; use --join to add one")
    if size and (local.root / "fleet.json").exists() and size < len(local.saved_members):
        raise UsageError(
            f"fleet up: --members {size}: the fleet already has {len(local.saved_members)} nodes and cannot shrink"
        )
    name, process = next(iter(processes.items()))
    addresses = [address(each.address) for each in processes.values()]
    if host and all(host != used for used, _ in addresses):
        raise UsageError(
            f"fleet up: --host {host}: {name} is already at {process.address}; to move the node, run `splitbrain "
            f"fleet replace {name} --host {host}` while it is up"
        )
    if port and all(port != used for _, used in addresses):
        raise UsageError(f"fleet up: --port {port}: {name} is already at {process.address}")


def _print_next_steps(local: Local, hosts: str, port: int) -> None:
    """Print the commands to try next, including the one with which other machines can join."""
    say()
    say(
        f"the data and key are in {local.root}. Next, try `splitbrain fleet add`, `splitbrain fleet work` or "
        "`splitbrain-mcp`."
    )
    first, is_hybrid = next(iter(local.saved_members.values())), local.strategy == "hybrid"
    if hosts:
        line = f"--strategy gossip --hosts {hosts} --port {port}"
    elif address(first)[0] != LOOPBACK:
        line = f"{'--strategy hybrid ' if is_hybrid else ''}--join {Addresses.of(first).client}"
    else:
        if is_hybrid:
            say(
                "other machines cannot reach this node; to let them join, run: splitbrain fleet up --host ADDRESS"
            )
        return
    say(f"on {'every other' if is_hybrid else 'another'} machine, with a copy of {local.root / 'key'}:")
    say(f"  splitbrain fleet up {line} --key-file key")


def _create(local: Local, size: int, host: str, port: int) -> None:
    """Make a fleet of ``size`` members on this machine."""
    first = {f"n{i + 1}": host_port(host, port + 3 * i if port else free_port(host)) for i in range(size)}
    local.create()
    local.save_members(first)
    for name, where in first.items():
        local.start(name, where, first)
    local.await_ready()


def _create_gossip(local: Local, hosts: list[str], port: int, secret: str) -> None:
    """Start this machine's member of a gossip fleet, on the first of ``hosts`` that can be bound here."""
    first = {f"n{i + 1}": host_port(host.strip(), port) for i, host in enumerate(hosts)}
    own = next((name for name, where in first.items() if is_free(*address(where))), None)
    if own is None:
        raise UsageError(
            f"fleet up: --hosts {','.join(hosts)}: this machine cannot listen on port {port} at any of these "
            "addresses"
        )
    local.create(secret)
    local.save_members(first, "notes")
    local.start(own, first[own], first, "notes")
    local.await_ready()


def _grow(local: Local, size: int) -> None:
    """Start members on this machine until the fleet has ``size`` of them."""
    host = address(next(iter(local.processes.values())).address)[0]
    for _ in range(size - len(local.saved_members)):
        local.join(free_name((*local.saved_members, *local.processes)), host)


def _ask_seed(join: str, key_file: Path | None) -> Seed:
    """Describe the fleet to join, as the first of the addresses ``join`` that responds sees it."""
    why = ""
    for client in join.split(","):
        try:
            address(client)
        except ValueError as e:
            raise UsageError(f"fleet up: --join: {e}") from e
        try:
            with Fleet(client, str(key_file), patience_s=JOIN_PATIENCE_S) as fleet:
                if topology := fetch_topology(fleet):
                    return Seed(client, "hybrid", {}, topology)
            with Fleet(client, str(key_file)) as fleet:  # a Raft fleet may be electing a leader
                present = members(fleet)
        except (Refused, Unknown) as e:
            why = str(e).partition("; `splitbrain")[0]
            if isinstance(e, Refused) and e.code != UNREACHABLE:
                break
        else:
            return Seed(client, "raft" if present else "gossip", present, None)
    raise UsageError(one_line(f"fleet up: --join: {why}"))


def _join(local: Local, seed: Seed, secret: str, host: str, port: int, settings: dict[str, int]) -> None:
    """Add a node on this machine to a fleet elsewhere."""
    host = host or own_address(seed.client)
    if seed.topology is not None:
        hybrid.check_settings(settings, seed.topology.settings)
        hybrid.join(local, seed.topology, secret, hybrid.listening_address(host, port))
    elif seed.members:
        local.create(secret)
        local.save_members(seed.members)
        local.join(free_name(seed.members), host, port=port)
    else:
        raise UsageError(
            f"fleet up: --join: the fleet at {seed.client} uses gossip, so it is limited to the "
            "machines listed in --hosts"
        )


def _read_key(key_file: Path | None) -> str:
    if key_file is None:
        raise UsageError(
            "fleet up: --join also needs --key-file; pass a copy of the first machine's .fleet/key"
        )
    try:
        secret = key_file.read_text(errors="replace").strip()
    except OSError as e:
        raise refused_file(key_file, e, "a copy of the first machine's .fleet/key") from e
    if not secret:
        raise UsageError(f"fleet up: --key-file: {key_file} is empty; expected a copy of .fleet/key")
    return secret


def _check_not_nested(local: Local) -> None:
    with suppress(Refused):
        if (other := Path(find_project_dir())) != local.root.parent:
            raise UsageError(
                f"fleet up: this directory already uses the fleet in {other}; to create a separate fleet, "
                "run `mkdir .fleet` first"
            )


@contextmanager
def _creating(local: Local) -> Iterator[None]:
    """Wrap the creation of a fleet. If that fails, remove ``.fleet``, provided that it was empty before.

    The directory is kept if a join request may have succeeded, because the cluster would need this member for quorum.
    """
    was_empty = not any(local.root.iterdir())
    try:
        yield
    except (Refused, OSError, UsageError):
        local.stop()
        if was_empty:
            shutil.rmtree(local.root, ignore_errors=True)
        raise


def own_address(member: str) -> str:
    """Return the address from which this machine reaches a member."""
    with socket.socket(socket.AF_INET6 if "[" in member else socket.AF_INET, socket.SOCK_DGRAM) as probe:
        probe.connect(address(member))  # connecting a UDP socket picks a route but sends no packet
        return str(probe.getsockname()[0])
