"""``splitbrain fleet up``: starts a fleet, or starts it again, or adds this machine to one."""

from __future__ import annotations

import shutil
import socket
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext, suppress
from getpass import getpass
from pathlib import Path
from typing import Annotated, NamedTuple

import typer

from fleet import peers
from fleet.cli import hybrid
from fleet.cli.copies import take_possession
from fleet.cli.service import Foreground
from fleet.cli.status import show, usage_errors
from fleet.cli.tasks import names
from fleet.client import Fleet
from fleet.errors import UNREACHABLE, Refused, Unknown
from fleet.folder import FOLDER, find_project_dir
from fleet.local import READY_TIMEOUT_S, Local, free_name, generation_of, members, node_name
from fleet.overview import Topology, fetch_overview, fetch_topology
from fleet.ports import LOOPBACK, PORT, Addresses, free_port, host_port, is_free, is_local
from fleet.process import STRATEGIES
from nodes.daemon import end
from nodes.files import in_memory
from nodes.tcp.settings import address
from splitbrain_io.console import say, say_error
from splitbrain_io.errors import INVALID, OK, UsageError, one_line, refused_file

STDIN = Path("-")
KEY_MAX = 1 << 16
JOIN_PATIENCE_S = 3.0
ELECTION_S = 2.0
"""how long to wait for a leader if the other machines may be down"""

Host = Annotated[
    str, typer.Option(help="This machine's address, as seen from other machines.", metavar="HOST")
]
Port = Annotated[
    int, typer.Option(help="The first of three consecutive ports to use.", min=0, max=65533, metavar="N")
]
Voters = Annotated[
    int | None,
    typer.Option(help="Hybrid: the number of machines that run Raft (3 or 5). Default: 3.", metavar="N"),
]
ReplaceAfter = Annotated[
    float | None,
    typer.Option(help="Hybrid: seconds until a dead voter is replaced. Default: 300.", metavar="S"),
]
Hosts = Annotated[
    list[str] | None, typer.Option(help="Gossip: the addresses of all machines.", metavar="HOST,...")
]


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
            help="Replication strategy: `raft` (default), `hybrid`, `gossip` or `bft`. Gossip supports only notes.",
            metavar="NAME",
        ),
    ] = "",
    host: Host = "",
    port: Port = 0,
    join: Annotated[
        str,
        typer.Option(help="Join a fleet through the live node at this client address.", metavar="HOST:PORT"),
    ] = "",
    key_file: Annotated[
        Path | None,
        typer.Option(help="The fleet's key, or `-` for standard input. Default: .fleet/key.", metavar="FILE"),
    ] = None,
    size: Annotated[
        int | None,
        typer.Option("--members", help="Raft, bft: the number of nodes on this machine.", min=1, metavar="N"),
    ] = None,
    voters: Voters = None,
    replace_after: ReplaceAfter = None,
    hosts: Hosts = None,
    validators: Annotated[
        list[str] | None,
        typer.Option(help="Bft: become the operator of the machines that printed these.", metavar="CARD,..."),
    ] = None,
    genesis: Annotated[
        Path | None,
        typer.Option(help="Bft: the operator's genesis.json, or `-` for standard input.", metavar="FILE"),
    ] = None,
    restart: Annotated[
        bool, typer.Option("--restart", help="Restart the local nodes one by one, e.g. after an upgrade.")
    ] = False,
    moved: Annotated[
        bool,
        typer.Option(
            "--moved",
            help="Use this copy, made after the original's last `fleet down`, in place of the original.",
        ),
    ] = False,
    foreground: Annotated[
        bool,
        typer.Option("--foreground", help="Keep running, print the logs, and stop the nodes on SIGTERM."),
    ] = False,
    force: Annotated[
        bool,
        typer.Option("--force", help="Bft, with --moved: the validators crashed, and have not run since."),
    ] = False,
) -> int:
    """Create a fleet in the current directory, or restart its stopped members, and wait until it is available."""
    machines = ",".join(names(hosts))
    local, cards = Local(Path.cwd()), names(validators)
    with usage_errors("up"):
        strategy = strategy or ("bft" if cards or genesis or local.strategy == "bft" else "")
    if force and not (moved and strategy == "bft"):
        raise UsageError("fleet up: --force needs --moved and a bft fleet; for others, see `fleet recover`")
    if (cards or genesis) and (strategy != "bft" or size or host or port or (cards and genesis)):
        raise UsageError("fleet up: --validators and --genesis each exclude the other options of a setup")
    _check_options(strategy, size, join, machines, host)
    if key_file and not (join or machines):
        raise UsageError("fleet up: --key-file needs --join or --hosts")
    settings = hybrid.settings(voters, replace_after)
    with usage_errors("up"):
        secret = _read_key(local, key_file, required=bool(join)) if join or machines else ""
        _check_not_nested(local)
        service = Foreground(local) if foreground else None
        if "bft" in (strategy, local.strategy):
            from fleet.cli import bft  # noqa: PLC0415  needs the cryptography package

            which = local.strategy if local.exists else "bft"
            _check_strategy(which, f"the fleet in {local.root}", strategy, size, settings)
            with local.locked(), service.starting() if service else nullcontext():
                with nullcontext() if local.exists else creating(local):
                    is_set_up = bft.set_up(local, size or 0, host, port, cards, genesis)
                code = (
                    _start_validators(local, restart=restart, moved=moved, force=force) if is_set_up else OK
                )
            return service.run() if service and local.processes else code
        # Check what can be checked before locking, which creates the directory.
        seed = _ask_seed(join, secret) if join and not local.processes else None
        if seed is not None:
            _check_strategy(seed.strategy, f"the fleet at {seed.client}", strategy, size, settings)
        elif not local.exists:
            _check_strategy(strategy or "raft", "the new fleet", strategy, size, settings)
        needs_quorum = True
        with local.locked(), service.starting() if service else nullcontext():
            if local.processes or (local.exists and not join):
                _check_strategy(local.strategy, f"the fleet in {local.root}", strategy, size, settings)
                _check_existing(local, secret, size, settings)
                take_possession(local, moved=moved)
                seeds, host = _whereabouts(local, join, machines, host, port)
                has_moved = _relocate(local, host, port)
                # The other machines may start much later, and a service must not fail meanwhile.
                needs_quorum = restart or not (has_moved or moved or join or foreground)
                start(local, seeds, restart=restart, needs_quorum=needs_quorum)
                _grow(local, size or 1)
            elif join and seed is None:
                raise UsageError(f"fleet up: {local.root} has just lost its node; try again")
            else:
                with creating(local):
                    if seed is not None:
                        _join(local, seed, secret, host, port, settings)
                    elif machines:
                        _create_gossip(local, machines, port or PORT, secret)
                    elif strategy == "hybrid":
                        hybrid.create(local, hybrid.listening_address(host or LOOPBACK, port), settings)
                    else:
                        _create(local, size or 1, host or LOOPBACK, port)
                peers.announce(local)
            is_serving = show_state(local, READY_TIMEOUT_S if needs_quorum else ELECTION_S)
        print_next_steps(local, machines, port or PORT, is_serving=is_serving)
        _warn_of_key(local, key_file)
        if service:
            return service.run()
        if join and not is_serving and not peers.responds(local, _clients(join)):
            raise UsageError(f"fleet up: --join: no node of this fleet responds at {join}")
    return OK


def _start_validators(local: Local, *, restart: bool, moved: bool, force: bool) -> int:
    """Start this machine's validators. Return the exit code, which is 1 if some of them are gone."""
    from fleet.cli import bft  # noqa: PLC0415  needs the cryptography package

    missing = bft.missing_validators(local)
    take_possession(local, moved=moved, force=force)
    start(local, restart=restart, needs_quorum=False)
    is_whole = local.saved_members.keys() <= local.processes.keys()
    show_state(local, READY_TIMEOUT_S if is_whole else ELECTION_S)
    if missing:
        say_error(f"warning: {missing}")
    return INVALID if missing else OK


def start(
    local: Local, seeds: Sequence[str] = (), *, restart: bool = False, needs_quorum: bool = True
) -> None:
    """Start the members that are down and, with ``restart``, restart the others while the rest serve."""
    if local.strategy != "gossip":
        _check_logs(local)
    running = [process for process in local.processes.values() if process.up]
    for stopped in [[], *([process] for process in running if restart)]:
        end(stopped)
        local.await_listening(*local.restart(confirmed=peers.check(local, seeds)))
        local.check_running()
        peers.announce(local, seeds)
        try:
            local.await_ready(READY_TIMEOUT_S if needs_quorum else ELECTION_S)
        except (Refused, Unknown):
            local.check_running()
            if needs_quorum:
                raise


def _check_logs(local: Local) -> None:
    """Raise UsageError if a node has lost its log. It would forget its votes, or create a second board."""
    processes = local.processes
    for name, process in processes.items():
        log, output = local.root / name / "wal", local.root / name / "stderr.log"
        never_ran = output.exists() and not output.stat().st_size and not local.roster(name).starts
        if not (process.up or never_ran or log.exists()):
            raise UsageError(f"fleet up: {name} has lost its log ({log}). {_without_log(local, name)}")


def _without_log(local: Local, name: str) -> str:
    """Return what to do about a node that has lost its log."""
    has_others = len(local.processes) > 1
    move = f"Move {local.root / name} away, then run `splitbrain fleet up`"
    if local.strategy == "bft":
        others = f"{move} for the others." if has_others else "The other validators continue without it."
        return f"{others} To replace it, export the board and import it into a new fleet."
    if has_others:
        return f"{move} and `splitbrain fleet replace {name}`."
    return f"Move {local.root} away, then add this machine again with --join."


def show_state(local: Local, patience_s: float = READY_TIMEOUT_S) -> bool:
    """Print the fleet's status, and return whether it serves."""
    with local.client(patience_s) as fleet:
        if local.strategy == "hybrid":
            local.await_leader()
        else:
            with suppress(Refused, Unknown):
                if present := local.current_members(fleet):
                    local.save_members(present)
        overview = fetch_overview(fleet, local.saved_members)
    show(overview)
    return not overview.trouble


def _whereabouts(local: Local, join: str, hosts: str, host: str, port: int) -> tuple[list[str], str]:
    """Return the client addresses that the options give for other machines, and this one's host if it changes."""
    old_host, old_port = address(next(iter(local.processes.values())).address)
    if hosts:
        own, first = gossip_nodes(hosts, port or old_port, local.generation, next(iter(local.processes)))
        return [Addresses.of(where).client for where in first.values()], address(first[own])[0]
    if not join:
        return [], host
    seeds = _clients(join)
    return seeds, host or ("" if is_local(old_host) else own_address(seeds[0]))


def _relocate(local: Local, host: str, port: int) -> bool:
    """Give the nodes here another address, if the options name one. Return whether they do."""
    old = {name: address(process.address) for name, process in local.processes.items()}
    new_port = port if all(port != used for _, used in old.values()) else 0
    if new_port and len(old) > 1:
        raise UsageError(f"fleet up: --port {port}: this machine has several nodes, which keep their ports")
    if not new_port and (not host or any(host == used for used, _ in old.values())):
        return False
    for name, (old_host, old_port) in old.items():
        wanted = new_port or (old_port if is_free(host, old_port) else 0)
        local.relocate(name, hybrid.listening_address(host or old_host, wanted))
    return True


def check_new(local: Local, strategy: str, host: str, hosts: str, settings: dict[str, int]) -> None:
    """Raise UsageError if ``fleet import`` cannot create a fleet with these options here."""
    try:
        _check_options(strategy, None, "", hosts, host)
        _check_strategy(strategy, "the new fleet", strategy, None, settings)
        _check_not_nested(local)
    except UsageError as e:
        raise UsageError(str(e).replace("fleet up", "fleet import", 1)) from e


def _check_options(strategy: str, size: int | None, join: str, hosts: str, host: str) -> None:
    """Raise UsageError if the options are unsupported or contradict each other."""
    if strategy and strategy not in STRATEGIES.values():
        raise UsageError(f"fleet up: --strategy: expected raft, hybrid, gossip or bft, got {strategy!r}")
    if (strategy == "gossip") != bool(hosts) or (hosts and (size or join)):
        raise UsageError(
            "fleet up: a gossip fleet needs both --strategy gossip and --hosts HOST,HOST on every machine. "
            "It does not accept --members or --join."
        )
    if hosts and host:
        raise UsageError("fleet up: --host and --hosts are mutually exclusive")
    if join and size:
        raise UsageError("fleet up: --members and --join are mutually exclusive")
    if join and strategy == "bft":
        raise UsageError("fleet up: --join: a bft fleet's validators are fixed; use export and import")
    if size is not None and size % 2 == 0 and strategy != "bft":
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


def _check_existing(local: Local, secret: str, size: int | None, settings: dict[str, int]) -> None:
    """Raise UsageError if the existing fleet has no member here, or the options ask for different settings."""
    processes = local.processes
    if not processes:
        raise UsageError(f"fleet up: {local.root} no longer has a node; use --join to add one")
    if size and (local.root / "fleet.json").exists() and size < len(local.saved_members):
        raise UsageError(
            f"fleet up: --members {size}: the fleet already has {len(local.saved_members)} nodes and cannot shrink"
        )
    if secret and secret != (local.root / "key").read_text().strip():
        raise UsageError(
            f"fleet up: {local.root} already belongs to a fleet with another key. To join the new one, run "
            "`splitbrain fleet down --all` and `mv .fleet .fleet.$(date +%s)` first."
        )
    for process in processes.values():
        hybrid.check_settings(settings, process.config)


def print_next_steps(local: Local, hosts: str, port: int, *, is_serving: bool = True) -> None:
    """Print the commands to try next, including the one with which other machines can join."""
    say()
    first, is_hybrid = next(iter(local.processes.values())).address, local.strategy == "hybrid"
    if not is_serving:
        say("start the other machines. If they cannot find this one, run on each of them:")
        say(f"  splitbrain fleet up --join {Addresses.of(first).client}")
        return
    say(
        f"the data and key are in {local.root}. Next, try `splitbrain fleet add`, `splitbrain fleet work` or "
        "`splitbrain-mcp`."
    )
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
    which = "every other" if is_hybrid else "another"
    say(f"on {which} machine, run this and paste the content of {local.root / 'key'}:")
    say(f"  splitbrain fleet up {line} --key-file -")


def _warn_of_key(local: Local, key_file: Path | None) -> None:
    """Warn of a key file that lies in the project, outside a ``.fleet``."""
    if key_file is None or key_file == STDIN or not key_file.is_file():
        return
    path = key_file.resolve()
    if path.is_relative_to(local.root.parent.resolve()) and path.parent.name != FOLDER:
        say_error(
            f"warning: delete {key_file} before it is committed; {local.root} has the key, and Git ignores it"
        )


def _create(local: Local, size: int, host: str, port: int) -> None:
    """Make a fleet of ``size`` members on this machine."""
    ports = (port + 3 * i if port else free_port(host, PORT + 3 * i) for i in range(size))
    first = {f"n{number}": host_port(host, each) for number, each in enumerate(ports, 1)}
    local.create()
    local.save_members(first)
    for name, where in first.items():
        local.start(name, where, first)
    local.await_ready()


def gossip_nodes(hosts: str, port: int, generation: str, own: str = "") -> tuple[str, dict[str, str]]:
    """Return this machine's name and the addresses of all. Without ``own``, it is the first that can be bound."""
    first = {
        node_name(i, generation): host_port(host.strip(), port) for i, host in enumerate(hosts.split(","), 1)
    }
    own = own or next((name for name, where in first.items() if is_free(*address(where))), "")
    if own not in first or not is_local(address(first[own])[0]):
        raise UsageError(
            f"fleet: --hosts {hosts}: this machine cannot listen on port {port} at "
            + (
                f"the address for {own}; keep the machines in their order"
                if own
                else "any of these addresses"
            )
        )
    return own, first


def _create_gossip(local: Local, hosts: str, port: int, secret: str) -> None:
    """Start this machine's member of a gossip fleet."""
    own, first = gossip_nodes(hosts, port, generation_of(secret))
    local.create(secret)
    local.save_members(first, "notes")
    local.start(own, first[own], first, "notes")
    local.await_ready()


def _grow(local: Local, size: int) -> None:
    """Start members on this machine until the fleet has ``size`` of them."""
    host = address(next(iter(local.processes.values())).address)[0]
    for _ in range(size - len(local.saved_members)):
        local.join(free_name((*local.saved_members, *local.processes), local.generation), host)


def _clients(join: str) -> list[str]:
    try:
        return [host_port(*address(client)) for client in join.split(",")]
    except ValueError as e:
        raise UsageError(f"fleet up: --join: {e}") from e


def _ask_seed(join: str, secret: str) -> Seed:
    """Describe the fleet to join, as the first of the addresses ``join`` that responds sees it."""
    with in_memory(secret.encode()) as key_file:  # the key touches no disk outside .fleet
        return _first_seed(_clients(join), key_file)


def _first_seed(clients: list[str], key_file: str) -> Seed:
    why = ""
    for client in clients:
        try:
            with Fleet(client, key_file, patience_s=JOIN_PATIENCE_S) as fleet:
                if topology := fetch_topology(fleet):
                    return Seed(client, "hybrid", {}, topology)
            with Fleet(client, key_file) as fleet:  # a Raft fleet may be electing a leader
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
        local.join(free_name(seed.members, local.generation), host, port=port)
    else:
        raise UsageError(
            f"fleet up: --join: the fleet at {seed.client} uses gossip, so it is limited to the "
            "machines listed in --hosts"
        )


def _read_key(local: Local, key_file: Path | None, *, required: bool) -> str:
    """Return the key of the fleet to join, by default from ``.fleet/key``; "" if there is none and none is needed."""
    if (local.root / "key").exists():
        (local.root / ".gitignore").write_text("*\n")  # even if the join fails
        key_file = key_file or local.root / "key"
    if key_file is None:
        if required:
            raise UsageError(
                "fleet up: --join needs the first machine's .fleet/key; add `--key-file -` to paste it"
            )
        return ""
    try:
        if key_file != STDIN:
            secret = key_file.read_text(errors="replace").strip()
        elif sys.stdin.isatty():
            secret = getpass("key: ").strip()
        else:
            secret = sys.stdin.buffer.read(KEY_MAX).decode(errors="replace").strip()
    except EOFError:
        secret = ""
    except OSError as e:
        raise refused_file(key_file, e, "a copy of the first machine's .fleet/key") from e
    if not secret:
        source = "standard input" if key_file == STDIN else key_file
        raise UsageError(f"fleet up: --key-file: {source} is empty; expected a copy of .fleet/key")
    return secret


def _check_not_nested(local: Local) -> None:
    with suppress(Refused):
        if (other := Path(find_project_dir())) != local.root.parent:
            raise UsageError(
                f"fleet up: this directory already uses the fleet in {other}; to create a separate fleet, "
                "run `mkdir .fleet` first"
            )


@contextmanager
def creating(local: Local) -> Iterator[None]:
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
