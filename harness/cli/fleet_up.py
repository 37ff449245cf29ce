"""``splitbrain fleet up``: starts a fleet, or starts it again, or adds this machine to one."""

from __future__ import annotations

import shutil
import socket
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Annotated

import typer

from fleet.client import Fleet
from fleet.errors import Refused
from fleet.folder import find_project_dir
from fleet.home import HOME
from fleet.local import Local, free_name, members
from fleet.overview import fetch_overview
from fleet.ports import LOOPBACK, PORT, Addresses, free_port, host_port, is_free
from harness.cli.common import say
from harness.cli.fleet_status import show, usage_errors
from harness.cli.fleet_tasks import names
from harness.errors import OK, UsageError, refused_file
from nodes.daemon import end
from nodes.tcp.settings import address

UNSUPPORTED = {
    "hybrid": "notes by gossip beside claims and tasks by Raft do not exist yet",
    "tendermint": "its blocks carry no time, so no lease would ever end; registers alone: "
    "splitbrain cluster up --system bft --nodes 4 --env process",
}
"""The values of ``--strategy`` that are known but rejected, each with the reason."""


def up(
    size: Annotated[
        int | None, typer.Option("--members", help="1, 3, 5...: all on this machine.", min=1, metavar="N")
    ] = None,
    host: Annotated[
        str, typer.Option(help="This machine's address, for members and clients elsewhere.", metavar="HOST")
    ] = "",
    port: Annotated[int, typer.Option(help="The first of three ports.", min=0, max=65533, metavar="N")] = 0,
    join: Annotated[str, typer.Option(help="A member of the fleet to join.", metavar="HOST:PORT")] = "",
    key_file: Annotated[Path | None, typer.Option(help="The key of that fleet.", metavar="FILE")] = None,
    strategy: Annotated[
        str, typer.Option(help="raft; or gossip: notes alone, also while cut off.", metavar="NAME")
    ] = "raft",
    hosts: Annotated[
        list[str] | None, typer.Option(help="With gossip: the addresses of all machines.", metavar="HOST,...")
    ] = None,
    restart: Annotated[
        bool, typer.Option("--restart", help="Restart the members here one by one, as after an upgrade.")
    ] = False,
    moved: Annotated[
        bool, typer.Option("--moved", help="This copy replaces the original, which will not run again.")
    ] = False,
) -> int:
    """Create a fleet in the current directory, or restart its stopped members, and wait until it is available."""
    machines = ",".join(names(hosts))
    _check_options(strategy, size, join, machines)
    if (key_file and not (join or machines)) or (join and size) or (machines and host):
        raise UsageError(
            "fleet up: --key-file needs --join or --hosts; --members no --join; --host no --hosts"
        )
    secret = _read_key(key_file) if key_file or join else ""
    local = Local(Path.cwd())
    with usage_errors("up"):
        _check_not_nested(local)
        with local.locked():
            if local.exists and not join:
                _take_possession(local, moved=moved)
                _check_existing(local, host, port, machines, size)
                _start_again(local, restart=restart)
                _grow(local, size or 1)
            elif local.processes:
                raise UsageError(
                    f"fleet up: {local.root} belongs to a fleet already; without --join it starts again"
                )
            else:
                with _creating(local):
                    if join:
                        _join(local, join, key_file, secret, host, port)
                    elif machines:
                        _create_gossip(local, machines.split(","), port or PORT, secret)
                    else:
                        _create(local, size or 1, host or LOOPBACK, port)
            with local.client() as fleet:
                if present := local.current_members(fleet):
                    local.save_members(present)
                show(fetch_overview(fleet, local.saved_members))
    _print_next_steps(local, machines, port or PORT)
    return OK


def _take_possession(local: Local, *, moved: bool) -> None:
    """Tie an existing fleet to this directory. A copy becomes a separate fleet, or is rejected."""
    original, processes = local.original, local.processes.values()
    if not original and not (local.root / HOME).exists() and not any(process.up for process in processes):
        # The first release did not record its directory. If its ports are taken, that may be by its original.
        taken = not all(is_free(*address(process.address)) for process in processes)
        original = "a fleet that uses its ports" if taken and local.is_separable else ""
    if original and moved and any(process.up for process in processes):
        raise UsageError(f"fleet up: --moved: the members of {original} still run")
    if not original or moved:
        local.settle_here()
    elif local.is_separable:
        local.separate()
        say(
            f"{local.root} was a copy of {original}; it is now a separate board, with a new key and new ports"
        )
    else:
        raise UsageError(
            f"fleet up: {local.root} is a copy of {original}, and cannot run beside it; if it replaces that one, "
            "add --moved; for a new board, rename it first"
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
    if strategy in UNSUPPORTED:
        raise UsageError(f"fleet up: --strategy {strategy}: {UNSUPPORTED[strategy]}")
    if strategy not in ("raft", "gossip"):
        raise UsageError(f"fleet up: --strategy: expected raft or gossip, got {strategy!r}")
    if (strategy == "gossip") != bool(hosts) or (hosts and (size or join)):
        raise UsageError(
            "fleet up: --strategy gossip and --hosts HOST,HOST... go together, on each of these machines, "
            "without --members and --join"
        )
    if size is not None and size % 2 == 0:
        raise UsageError(
            f"fleet up: --members {size}: may lose {(size - 1) // 2}, as {size - 1} may; expected an odd number"
        )


def _check_existing(local: Local, host: str, port: int, hosts: str, size: int | None) -> None:
    """Raise UsageError if the existing fleet has no member here, or the options ask for different settings."""
    processes = local.processes
    if not processes:
        raise UsageError(f"fleet up: {local.root} has no member any more; --join adds one")
    if size and (local.root / "fleet.json").exists() and size < len(local.saved_members):
        raise UsageError(
            f"fleet up: --members {size}: the fleet has {len(local.saved_members)}, and does not shrink"
        )
    name, process = next(iter(processes.items()))
    if hosts and process.system != "notes":
        raise UsageError(f"fleet up: --strategy gossip: the fleet in {local.root} uses raft")
    addresses = [address(each.address) for each in processes.values()]
    if host and all(host != used for used, _ in addresses):
        raise UsageError(
            f"fleet up: --host {host}: {name} is at {process.address} already; "
            f"while it is up, `splitbrain fleet replace {name} --host {host}` moves it"
        )
    if port and all(port != used for _, used in addresses):
        raise UsageError(f"fleet up: --port {port}: {name} is at {process.address} already")


def _print_next_steps(local: Local, hosts: str, port: int) -> None:
    """Print the commands to try next, including the one with which other machines can join."""
    say()
    say(f"data and key: {local.root}; what now: splitbrain fleet add, splitbrain fleet work, splitbrain-mcp")
    first = next(iter(local.saved_members.values()))
    if hosts:
        line = f"--strategy gossip --hosts {hosts} --port {port}"
    elif address(first)[0] != LOOPBACK:
        line = f"--join {Addresses.of(first).client}"
    else:
        return
    say(f"on another machine, with a copy of {local.root / 'key'}:")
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
            f"fleet up: --hosts {','.join(hosts)}: cannot listen at any of them at port {port} here"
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


def _join(local: Local, member: str, key_file: Path | None, secret: str, host: str, port: int) -> None:
    """Add a member on this machine to a fleet elsewhere."""
    with Fleet(member, str(key_file)) as fleet:
        present = members(fleet)
    local.create(secret)
    local.save_members(present)
    local.join(free_name(present), host or own_address(member), port=port)


def _read_key(key_file: Path | None) -> str:
    if key_file is None:
        raise UsageError(
            "fleet up: --join: expected --key-file too, a copy of the first machine's .fleet/key"
        )
    try:
        return key_file.read_text().strip()
    except OSError as e:
        raise refused_file(key_file, e, "a copy of the first machine's .fleet/key") from e


def _check_not_nested(local: Local) -> None:
    with suppress(Refused):
        if (other := Path(find_project_dir())) != local.root.parent:
            raise UsageError(
                f"fleet up: {other} has a fleet, and this folder is in it; another one: mkdir .fleet"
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
