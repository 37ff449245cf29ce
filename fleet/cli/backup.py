"""``splitbrain fleet export``, ``import`` and ``recover``. The last two start a new board with the old content."""

# ruff: noqa: PLC0415  other commands do not need the protocols that ``offline`` imports

from __future__ import annotations

import codecs
import os
import sys
from contextlib import nullcontext
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, BinaryIO

import msgspec
import typer
from msgspec.structs import replace

from fleet import backup as backups
from fleet import peers
from fleet.backup import REVISION_MAX, WITHOUT_GOSSIP, Backup, SavedKey, Strategy
from fleet.cli import copies, hybrid, up
from fleet.cli.status import join_names, usage_errors
from fleet.cli.tasks import names
from fleet.client import Fleet
from fleet.errors import MALFORMED, TASK_EXISTS, UNREACHABLE, Refused, is_disk_failure
from fleet.folder import find_project_dir
from fleet.identities import STRANGERS
from fleet.keyfile import OPERATOR
from fleet.local import EARLIER, Local, node_name
from fleet.overview import fetch_health
from fleet.ports import LOOPBACK, PORT, Addresses
from nodes.daemon import end
from nodes.files import write_atomically
from nodes.request_limits import rejection
from nodes.tcp.roster import Roster
from splitbrain_io.console import say, say_error
from splitbrain_io.errors import OK, UsageError, refused_file
from splitbrain_io.git_ignore import keep_out_of_git

if TYPE_CHECKING:
    from fleet.offline import Stored

ENVELOPE_BYTES = 1000
"""room for a request's session name, key and signature"""
MEMORY_PER_BYTE = 4
"""the least memory that an import needs for each byte of its file"""
READ_BYTES = 1 << 20
HEAD_BYTES, HEAD_FIELDS = 200, (b'"format":', b'"strategy":', b'"exported_at":')
"""how every export begins"""

TokensAbove = Annotated[
    int | None,
    typer.Option(
        help="Start fencing tokens above N, even if this machine's clock is behind.",
        min=0,
        max=REVISION_MAX - 10**12,
        metavar="N",
    ),
]


def export(
    file: Annotated[
        str, typer.Argument(help="The file to write. Default: standard output.", metavar="[FILE]")
    ] = "-",
    local: Annotated[
        bool, typer.Option("--local", help="Read this machine's files, which may lag. Needs no running node.")
    ] = False,
) -> int:
    with usage_errors("export"):
        if local:
            backup = _read_here(Local(Path(find_project_dir())))
        else:
            try:
                with Fleet() as fleet:
                    backup = backups.fetch(fleet)
            except Refused as e:
                hint = "; `fleet export --local` reads this machine's files" * (e.code == UNREACHABLE)
                raise Refused(e.code, f"{e}{hint}") from e
        if file == "-":
            sys.stdout.buffer.write(backups.encode(backup))
            return OK
        _save(Path(file), backups.encode(backup))
    say(f"exported {backup.summary()} to {file}")
    return OK


def _read_here(local: Local) -> Backup:
    """Return the board in this machine's files, and warn of what it may lack."""
    stored = local.latest()
    has_gossiped_notes = stored.backup.strategy not in WITHOUT_GOSSIP and stored.backup.notes
    if stored.damaged and stored.position == (0, 0) and not has_gossiped_notes:
        raise Refused(MALFORMED, stored.damage)
    if stored.damaged:
        say_error(f"warning: {stored.damage}; changes that were stored only there are missing")
    if stored.backup.strategy != "gossip" and not _has_tasks(local, stored):
        say_error("warning: this machine is not a working voter, so its tasks are missing or outdated")
    return stored.backup


def _save(path: Path, data: bytes) -> None:
    """Write a file so that a failure leaves the previous backup intact."""
    try:
        if path.exists() and not path.is_file():
            path.write_bytes(data)
        else:
            target = path.resolve()
            if target.exists() and not _is_export_or_empty(target):
                raise UsageError(f"fleet export: {path} exists, and is no export; name another file")
            keep_out_of_git(target)
            write_atomically(target, data, 0o600, target.with_name(f".{target.name}.partial"))
    except OSError as e:
        raise UsageError(f"fleet export: cannot write {path}: {e.strerror}") from e


def _is_export_or_empty(path: Path) -> bool:
    """Look only at the beginning, so that an export that was cut off does not stop all later backups."""
    with path.open("rb") as file:
        head = file.read(HEAD_BYTES)
    return not head or (head.startswith(b"{") and all(field in head for field in HEAD_FIELDS))


def import_(
    file: Annotated[str, typer.Argument(help="A file from `fleet export`, or `-`.", metavar="FILE")],
    strategy: Annotated[
        str,
        typer.Option(help="`raft`, `hybrid`, `gossip` or `bft`. Default: as in the file.", metavar="NAME"),
    ] = "",
    host: up.Host = "",
    port: up.Port = 0,
    voters: up.Voters = None,
    replace_after: up.ReplaceAfter = None,
    hosts: up.Hosts = None,
    tokens_above: TokensAbove = None,
) -> int:
    from fleet import offline

    local, machines, given = Local(Path.cwd()), ",".join(names(hosts)), hybrid.settings(voters, replace_after)
    with usage_errors("import"):
        backup = _load(file)
        strategy = strategy or ("bft" if local.strategy == "bft" else backup.strategy)
        if strategy == "bft":
            if local.strategy != "bft" or host or port or machines or given:
                raise UsageError(
                    "fleet import: a bft board is imported into a running fleet, without options for its nodes; "
                    "run `splitbrain fleet up --strategy bft` here first, or pass another --strategy"
                )
            _import_through_consensus(local, backups.converted(backup, "bft"), tokens_above)
            return OK
        up.check_new(local, strategy, host, machines, given)
        backup = backups.converted(backup, msgspec.convert(strategy, Strategy))
        revision = offline.first_revision(backup, tokens_above)
        with local.locked():
            if local.exists:
                raise UsageError(
                    f"fleet import: {local.root} already has a board; run `splitbrain fleet down --all` and "
                    "`mv .fleet .fleet.$(date +%s)` first"
                )
            with up.creating(local):
                local.create(successor=True)
                if machines:
                    own, first = up.gossip_nodes(machines, port or PORT, local.generation)
                    local.create_board(backup, revision, {own: first[own]}, {}, first)
                else:
                    config = hybrid.config({**backup.settings, **given}) if strategy == "hybrid" else {}
                    where = hybrid.listening_address(host or LOOPBACK, port)
                    local.create_board(backup, revision, {_first_name(local, strategy): where}, config)
                up.start(local)
            say(
                f"imported {backup.summary()}; changes after {backup.exported_at:%Y-%m-%d %H:%M:%S %Z} are missing"
            )
            _report(local, backup, revision, machines, port or PORT)
    return OK


def _import_through_consensus(local: Local, backup: Backup, tokens_above: int | None) -> None:
    from fleet import offline
    from fleet.bft.importing import empty_part, parts

    rows: list[tuple[str, object]] = [(f"task {task.name!r}", (0, task)) for task in backup.tasks]
    rows += [(f"note {note.key!r}", note) for note in backup.notes]
    for name, row in rows:  # an agent may have filled a request to its limits, and a part adds to that
        if error := rejection(" " * ENVELOPE_BYTES, {"rows": [msgspec.to_builtins(row)]}):
            raise Refused(error["code"], f"{name}: {error['text']}; shorten it in the file")
    first = offline.first_revision(backup, tokens_above)
    with local.client() as fleet:
        fleet.request("import", **empty_part(backup, first))
        for key in backup.keys:
            if key.revoked and key.name != OPERATOR and key.id not in STRANGERS:
                _revoke_again(fleet, key)
        for part in parts(backup, first):
            revision = fleet.request("import", **part)["revision"]
    say(f"imported {backup.summary()}; changes after {backup.exported_at:%Y-%m-%d %H:%M:%S %Z} are missing")
    say(f"all leases have ended, and fencing tokens are above {revision}")
    say("next, for each agent: splitbrain fleet agents issue NAME FILE")


def _revoke_again(fleet: Fleet, key: SavedKey) -> None:
    """Make a board remember a revoked key, by issuing and revoking it. Change nothing if it already does.

    If the agent has a new key, the old one gets another name, because a revocation goes by name.
    """
    for name in (key.name, f"{key.name[:56]}.revoked"):
        try:
            fleet.request("issue", name=name, key=key.id)
        except Refused as e:
            if e.code != TASK_EXISTS:
                raise
        else:
            fleet.request("revoke", name=name)
            return


def recover(
    file: Annotated[
        str,
        typer.Option(
            "--backup", help="Take the tasks from this export if this machine's are older.", metavar="FILE"
        ),
    ] = "",
    host: up.Host = "",
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only say what may be lost.")] = False,
    tokens_above: TokensAbove = None,
    compare: Annotated[
        list[str] | None,
        typer.Option(help="The client addresses of survivors that have moved.", metavar="HOST:PORT,..."),
    ] = None,
    force: Annotated[
        bool, typer.Option("--force", help="Continue from a copy although most voters cannot be compared.")
    ] = False,
) -> int:
    from fleet import offline

    with usage_errors("recover"), (local := Local(Path(find_project_dir()))).locked():
        if local.strategy == "gossip":
            raise UsageError("fleet recover: a gossip fleet needs no majority; run `splitbrain fleet up`")
        if local.strategy == "bft":
            raise UsageError(
                "fleet recover: a bft fleet's validators are fixed; start them with `fleet up`, or use "
                "`fleet export --local` and import the file into a new fleet"
            )
        stored, process = local.latest(), next(iter(local.processes.values()))
        lost, stored = _lost_voters(local, stored, names(compare), force=force)
        saved = backups.converted(_load(file), stored.backup.strategy) if file else None
        if saved is None and stored.position == (0, 0):
            why = f" ({stored.damage})" if stored.damaged else ""
            raise UsageError(
                f"fleet recover: this machine has no copy of the tasks{why}. Run this on a surviving voter, or pass "
                "--backup FILE. To continue with only the notes, use `fleet export --local` and `fleet import`."
            )
        backup = _newer(stored.backup, saved)
        offline.first_revision(backup, tokens_above)
        where = (
            hybrid.listening_address(host, 0) if host and not process.address.startswith(f"{host}:") else ""
        )
        _tell_losses(local, stored, backup, lost)
        if dry_run:
            return OK
        end(local.workers)
        local.stop()
        backup = _newer(_read_again(local, stored).backup, saved)  # with the notes that arrived meanwhile
        revision = offline.first_revision(backup, tokens_above)
        with local.replacement() as new:
            new.create(successor=True)
            nodes = {_first_name(new, backup.strategy): where or process.address}
            new.create_board(backup, revision, nodes, process.config)
        say(f"the old board's files are kept in {local.root / EARLIER}")
        up.start(local)
        _report(local, backup, revision, "", 0)
    return OK


def _read_again(local: Local, announced: Stored) -> Stored:
    """Read the stopped nodes. Raises Refused if one has become unreadable, because the others may be behind it."""
    stored = local.latest()
    if stored.position < announced.position or stored.damaged.keys() - announced.damaged.keys():
        why = "the nodes are stopped, and their files are unchanged; run the command again"
        raise Refused(MALFORMED, f"{why}: {stored.damage}")
    return stored


def _load(file: str) -> Backup:
    source = "standard input" if file == "-" else file
    try:
        with nullcontext(sys.stdin.buffer) if file == "-" else Path(file).open("rb") as stream:
            data = _read_export(stream, source)
    except OSError as e:
        raise refused_file(file, e, "a file from `fleet export`") from e
    return backups.decode(data, source)


def _read_export(stream: BinaryIO, source: str) -> bytes:
    """Read a file, but stop as soon as it cannot be an export, or cannot be imported in this machine's memory."""
    limit = os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") // MEMORY_PER_BYTE
    pieces = [stream.read(READ_BYTES).removeprefix(codecs.BOM_UTF8)]
    if not pieces[0].lstrip().startswith(b"{"):
        return pieces[0]
    size = os.fstat(stream.fileno()).st_size if source != "standard input" else 0
    while pieces[-1] and max(size, len(pieces) * READ_BYTES) <= limit:
        pieces.append(stream.read(READ_BYTES))
    if pieces[-1]:
        why = f"has more than {limit:,} bytes, which is too much for this machine's memory"
        raise Refused(MALFORMED, f"{source} {why}")
    return b"".join(pieces)


def _first_name(local: Local, strategy: str) -> str:
    return hybrid.unique_name() if strategy == "hybrid" else node_name(1, local.generation)


def _has_tasks(local: Local, stored: Stored) -> bool:
    return stored.position > (0, 0) and not local.processes.keys().isdisjoint(stored.voters)


def _rosters(local: Local) -> tuple[dict[str, Roster], dict[str, str]]:
    """Return the roster of each node here, and the errors of those that cannot be read. These count as empty."""
    from fleet import offline

    rosters: dict[str, Roster] = {}
    errors: dict[str, str] = {}
    for name in local.processes:
        try:
            rosters[name] = local.roster(name)
        except OSError as e:
            if not is_disk_failure(e):
                raise
            rosters[name] = Roster()
            errors[name] = offline.unreadable(local.root / name, e)
    return rosters, errors


def _lost_voters(local: Local, stored: Stored, moved: list[str], *, force: bool) -> tuple[list[str], Stored]:
    """Return the voters that are silent or damaged, and ``stored`` with the damage that other machines report.

    Raises UsageError if this is not the time or place to recover. The old board must be unable to continue, and no
    log that responds may be later than this machine's. A copy, or a machine with a damaged node, must also compare
    the complete logs of a majority of the voters, because one of those has every acknowledged change.
    """
    processes = local.processes
    rosters, unreadable = _rosters(local)
    known = stored.peers | {n: e.address for roster in rosters.values() for n, e in roster.nodes.items()}
    known |= dict(peers.identify(local, client) for client in moved)
    # Ask the board itself: a firewall may block the health pages.
    if peers.serves(local, {Addresses.of(where).client for where in known.values() if where}):
        raise UsageError(
            "fleet recover: the board has a leader and a majority, so there is nothing to recover"
        )
    if (is_copy := local.original or local.restored) and not force:
        copies.check_not_dialled(local, known, "recover")
    own = {each.address for each in processes.values() if not is_copy}  # a copy's original may respond there
    elsewhere = fetch_health({name: where for name, where in known.items() if where not in own})
    pages = {name: page for name, page in elsewhere.items() if page and page.get("node") == name}
    broken = {name: f"the snapshots of {name} are damaged" for name in pages if pages[name].get("damaged")}
    stored = stored._replace(damaged=broken | unreadable | stored.damaged)
    pages = {name: page for name, page in pages.items() if name not in broken}
    others = {name: peers.roster_at(local, name, known[name]) for name in pages}
    peers.find_outdated([*rosters.items(), *others.items()])
    survivors = {name for name, each in rosters.items() if not (is_copy or each.outdated or each.unconfirmed)}
    survivors -= stored.damaged.keys()
    usable = survivors | {name for name, page in pages.items() if not page.get("unconfirmed")}
    lost = [name for name in stored.voters if name not in usable]
    if _has_tasks(local, stored) and 2 * len(lost) < len(stored.voters):
        raise UsageError(
            "fleet recover: a majority of the voters is left; run `splitbrain fleet up` on their machines"
        )
    # A log is complete unless its node ran on after it was copied. Only a stopped node's copy can be started.
    whole = survivors | {name for name, each in rosters.items() if each.stopped or each.unconfirmed}
    complete = {name for name in whole if not (rosters[name].outdated or name in stored.damaged)}
    complete |= {name for name, page in pages.items() if "log_index" in page and not others[name].outdated}
    for name, page in sorted(pages.items()):
        if "log_index" in page and (page["log_term"], page["log_index"]) > stored.position:
            why = f"{name} at {known[name]} has later changes than this machine"
            raise UsageError(f"fleet recover: {why}; run this there")
    has_majority = 2 * len(complete & {*stored.voters}) > len(stored.voters)
    if survivors != processes.keys() and not (has_majority or force):
        if stored.damaged:
            raise UsageError(
                f"fleet recover: {stored.damage}, so acknowledged changes may be lost; to accept that, add --force"
            )
        raise UsageError(
            "fleet recover: this is a copy, and too few voters respond to tell whether it lags. If they were moved "
            "too, start them and pass their new addresses as --compare HOST:PORT,...; if they are lost, add --force"
        )
    return lost, stored


def _newer(own: Backup, saved: Backup | None) -> Backup:
    """Return a survivor's content, with that of an export in place of what is older. Gossiped notes stay."""
    if saved is None or saved.revision <= own.revision:
        return own
    return replace(saved, notes=(saved if own.strategy == "raft" else own).notes)


def _tell_losses(local: Local, stored: Stored, backup: Backup, lost: list[str]) -> None:
    logs = (path for name in local.processes for path in (local.root / name).glob("wal*"))
    written = datetime.fromtimestamp(max((path.stat().st_mtime for path in logs), default=0), UTC)
    for damage in stored.damaged.values():
        say(damage)
    say(f"the new board starts with {backup.summary()}, as of revision {backup.revision}")
    say("what may be lost:")
    if backup.revision != stored.backup.revision:
        say(f"  all changes to tasks after the export of {backup.exported_at:%Y-%m-%d %H:%M:%S %Z}")
    elif not _has_tasks(local, stored):
        say(
            "  all changes to tasks since this machine stopped being a voter; --backup FILE may have later ones"
        )
    else:
        say(
            f"  changes that only {', '.join(lost)} had stored, even acknowledged ones; this machine last wrote "
            f"its log at {written:%Y-%m-%d %H:%M:%S %Z}"
        )
    if backup.strategy == "hybrid":
        say("  notes that had not reached this machine")
    say("  a task whose result is lost runs again; a request whose outcome was unknown may take effect")


def _report(local: Local, backup: Backup, revision: int, hosts: str, port: int) -> None:
    if backup.leases:
        held = [f"{lease.kind} {lease.name} ({lease.holder})" for lease in backup.leases]
        say(f"leases that have ended: {join_names(held, len(held))}")
    tokens = "" if backup.strategy == "gossip" else f", and fencing tokens above {revision}"
    say(f"this is a new board with a new key{tokens}; restart all workers and agents")
    say("on each other machine that ran the old board, first run:")
    say("  splitbrain fleet down --all --yes && mv .fleet .fleet.$(date +%s)")
    say()
    up.show_state(local)
    up.print_next_steps(local, hosts, port)
