"""Passes rosters (nodes/tcp/roster.py) between this machine's nodes and the others, whenever one starts."""

from __future__ import annotations

import socket
from collections.abc import Iterable, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any

import msgspec

from fleet.client import Fleet
from fleet.errors import MALFORMED, UNREACHABLE, Refused, Unknown
from fleet.folder import parse_address
from fleet.local import Local
from fleet.overview import fetch_topology
from fleet.ports import Addresses, host_port
from fleet.process import HYBRID
from nodes.tcp.roster import REQUEST, Entry, Roster
from nodes.tcp.settings import address

CONNECT_S = 1.0
PATIENCE_S = 2.0
PARALLEL = 32

Nodes = Mapping[str, Entry]


def check(local: Local, seeds: Iterable[str] = ()) -> bool:
    """Let the other machines check the nodes here that are about to start. Return whether any responded.

    ``seeds`` are further client addresses to try. Raises Refused if a node's directory is an outdated copy.
    """
    rosters = {name: local.roster(name) for name, process in local.processes.items() if not process.up}
    known = {name: entry for roster in rosters.values() for name, entry in roster.nodes.items()}
    responses = _ask_others(local, known, seeds) if rosters else []
    for name, roster in rosters.items():
        if any([roster.merge(name, nodes) for nodes in responses]):  # noqa: C419  every response is merged
            roster.save(local.root / name)
        if roster.outdated:
            raise Refused(MALFORMED, local.rejection(f"is an outdated copy: {roster.outdated}"))
    return bool(responses)


def announce(local: Local, seeds: Iterable[str] = ()) -> None:
    """Tell all nodes that can be reached of the ones running here, and the reverse."""
    running = {name: Addresses.of(each.address).client for name, each in local.processes.items() if each.up}
    known = _latest(local.roster(name).nodes for name in running)
    if local.strategy == "hybrid":  # the roster lacks machines that last started with an earlier release
        with suppress(Refused, Unknown), local.client(CONNECT_S) as fleet:
            if topology := fetch_topology(fleet):
                seeds = [*seeds, *(m.client for m in topology.machines.values() if m.live and m.client)]
    responses = _ask_others(local, known, seeds)
    for client in running.values():
        # One at a time, because a later start would hide the evidence against an outdated node.
        for nodes in responses:
            if any(known.get(name) != entry for name, entry in nodes.items()):
                _exchange(local, client, nodes, confirms=False)
        _exchange(local, client, known, confirms=bool(responses))
    latest = _latest(local.roster(name).nodes for name in running)
    if any(latest.get(name) != known.get(name) for name in running):  # a confirmed copy has started
        _ask_others(local, latest, seeds)
    system = next((process.system for process in local.processes.values()), HYBRID)
    if system != HYBRID:
        local.save_members(local.saved_members, system)


def responds(local: Local, clients: Iterable[str]) -> bool:
    """Return whether a node of this fleet listens at one of these client addresses."""
    return any(_exchange(local, client, {}, confirms=False) is not None for client in clients)


def roster_at(local: Local, name: str, peer: str) -> Roster:
    """Return what a node knows of its own latest start and the others', without telling it anything."""
    nodes = dict(_exchange(local, Addresses.of(peer).client, {}, confirms=False) or {})
    return Roster(starts=[nodes[name].start if name in nodes else 0], nodes=nodes)


def find_outdated(rosters: list[tuple[str, Roster]]) -> None:
    """Mark each named roster as outdated, in memory, if any of them knows of a start that it lacks."""
    for nodes in [dict(each.nodes) for _, each in rosters]:
        for name, each in rosters:
            each.merge(name, nodes)


def identify(local: Local, client: str) -> tuple[str, str]:
    """Return the name and peer address of the node at a client address. Raises Refused if it is not this fleet's."""
    host, port = parse_address(client)
    try:
        return _request(local, client, REQUEST, nodes={})["node"], host_port(host, port - 1)
    except (OSError, Refused, Unknown) as e:
        raise Refused(UNREACHABLE, f"no node of this fleet responds at {client}") from e


def serves(local: Local, clients: Iterable[str]) -> bool:
    """Return whether a leader with a majority answers a read through one of these client addresses."""

    def reads(client: str) -> bool:
        with suppress(OSError, Refused, Unknown):
            return bool(_request(local, client, "locks"))
        return False

    with ThreadPoolExecutor(PARALLEL) as pool:
        return any(pool.map(reads, clients))


def _ask_others(local: Local, known: Nodes, seeds: Iterable[str]) -> list[Nodes]:
    """Send ``known`` to every node elsewhere, also those that only the responses name. Return the responses."""
    if local.strategy == "bft":  # one liar could declare a node outdated, or give another a false address
        return []
    processes = local.processes
    tried = {Addresses.of(process.address).client for process in processes.values()}
    configured = {name: where for process in processes.values() for name, where in process.first.items()}
    if (local.root / "fleet.json").exists():
        configured |= local.saved_members
    # Copies may all be outdated together. Gossip survives that, and has no ``fleet recover`` to do instead.
    rosters = map(local.roster, processes)
    confirms = local.strategy == "gossip" or not any(each.unconfirmed or each.outdated for each in rosters)
    responses: list[Nodes] = []
    with ThreadPoolExecutor(PARALLEL) as pool:
        while True:
            peers = configured | {name: each.address for name, each in _latest([known, *responses]).items()}
            clients = {
                *seeds,
                *(Addresses.of(peers[name]).client for name in peers.keys() - processes.keys()),
            }
            if not (untried := clients - tried):
                return responses
            tried |= untried
            found = pool.map(lambda client: _exchange(local, client, known, confirms=confirms), untried)
            responses += [nodes for nodes in found if nodes is not None]


def _latest(rosters: Iterable[Nodes]) -> Nodes:
    return dict(sorted((item for nodes in rosters for item in nodes.items()), key=lambda item: item[1].start))


def _exchange(local: Local, client: str, nodes: Nodes, *, confirms: bool) -> Nodes | None:
    """Return the roster of the node at this client address; None if no node of this fleet responds there."""
    with suppress(OSError, Refused, Unknown, msgspec.ValidationError):
        reply = _request(local, client, REQUEST, nodes=msgspec.to_builtins(nodes), confirms=confirms)
        if not (nodes and reply.get("unconfirmed")):  # such a copy cannot vouch for a roster
            return msgspec.convert(reply["nodes"], dict[str, Entry])
    return None


def _request(local: Local, client: str, kind: str, **fields: Any) -> dict[str, Any]:
    """Send a request to the node at this client address. Raises OSError, Refused or Unknown."""
    socket.create_connection(address(client), CONNECT_S).close()  # the client would wait for it to start
    with Fleet(client, str(local.root / "key"), patience_s=PATIENCE_S) as fleet:
        return fleet.request(kind, **fields)
