"""``splitbrain fleet agents``: switches identities on, manages the agents' keys, and admits machines."""

from __future__ import annotations

import secrets
from pathlib import Path
from typing import Annotated

import typer

from fleet.cli import removed
from fleet.cli.status import board, table
from fleet.client import Fleet
from fleet.errors import Refused
from fleet.folder import locate, read_identity
from fleet.issuing import key_id, key_ids, new_operator, save
from fleet.keyfile import SEED_BYTES, Identity, operator_path
from fleet.ports import host_port
from splitbrain_io.console import say
from splitbrain_io.errors import OK, UsageError

Name = Annotated[str, typer.Argument(help="The agent's name.", metavar="NAME")]


def commands() -> typer.Typer:
    group = typer.Typer(help="Give each agent a key of its own.", rich_markup_mode=None)
    group.command("enable", help="Switch identities on for good, and create the operator's key.")(enable)
    group.command("admit", help="Hybrid: let a machine become a voter.")(admit)
    group.command("issue", help="Write a key file for an agent, or update the addresses in its file.")(issue)
    group.command("revoke", help="Revoke an agent's key, and end its leases.")(revoke)
    group.command("list", help="List the agents, with the number of their rejected requests.")(list_agents)
    removed.register(group, "agents fallback")
    return group


def enable() -> int:
    with board("agents enable") as fleet:
        cluster, is_on = locate(), fleet.request("agents")["agents"]
        if is_new := not (is_on or cluster.identity):
            new_operator(cluster.secret, (host_port(*each) for each in cluster.addresses()))
        path = Path(operator_path(cluster.secret))
        try:
            with Fleet() as operator:
                operator.enable_identities()
        except Refused:
            if is_new:
                path.unlink()
            raise
    say(f"identities are on; keep a copy of the operator's key{f', {path}' if path.exists() else ''}")
    say("next, for each agent: splitbrain fleet agents issue NAME FILE")
    return OK


def admit(machine: Annotated[str, typer.Argument(help="Its name in `status`.", metavar="MACHINE")]) -> int:
    with board("agents admit") as fleet:
        if not (topology := fleet.topology()):
            raise UsageError("fleet agents admit: only a hybrid fleet chooses its voters")
        if machine not in topology["machines"]:
            raise UsageError(f"fleet agents admit: {machine!r}: expected a machine that `fleet status` lists")
        fleet.request("admit", machines=[machine])
    return OK


def issue(
    name: Name,
    file: Annotated[Path, typer.Argument(help="The key file, which Git will ignore.", metavar="FILE")],
    address: Annotated[
        str, typer.Option(help="The agent's nodes. Default: this machine's.", metavar="HOST:PORT,...")
    ] = "",
) -> int:
    with board("agents issue") as fleet:
        cluster, is_new = locate(), not file.exists()
        identity = Identity(name, secrets.token_bytes(SEED_BYTES)) if is_new else read_identity(str(file))
        if identity.name != name:
            raise UsageError(f"fleet agents issue: {file} is the key file of {identity.name}")
        if not is_new and {*key_ids(identity)} & {*fleet.request("agents").get("revoked_keys", ())}:
            raise UsageError(f"fleet agents issue: {file} was used before and revoked; name a new file")
        addresses = tuple(host_port(*each) for each in locate(address or None).addresses())
        identity = identity._replace(addresses=addresses, chain=cluster.chain, validators=cluster.validators)
        if is_new:  # first, so that no key is issued that nobody has
            save(identity, cluster.secret, file)
        try:
            fleet.request("issue", name=name, key=key_id(identity))
        except Refused:
            if is_new:
                file.unlink()
            raise
        save(identity, cluster.secret, file)
    say(f"{file} is the key of {name}; on its machine, pass it with --identity or $SPLITBRAIN_IDENTITY")
    return OK


def revoke(name: Name) -> int:
    with board("agents revoke") as fleet:
        fleet.request("revoke", name=name)
    return OK


def list_agents() -> int:
    with board("agents list") as fleet:
        agents = fleet.request("agents")["agents"]
    rows = [(a["name"], "revoked" if a["revoked"] else "valid", str(a["rejected"])) for a in agents]
    say("\n".join(table(("agent", "key", "rejected"), rows)) if rows else "this board has no identities")
    return OK
