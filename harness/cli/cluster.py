"""``splitbrain cluster``: manages a cluster for manual experiments, and cleans up after killed test runs."""

from __future__ import annotations

import sys
from contextlib import closing, suppress
from pathlib import Path
from typing import Annotated

import typer
lazy from rich.live import Live

from harness.cli import cluster_faults
from harness.cli.cluster_lookup import EnvOption, NameOption, located, supervised
from harness.cli.cluster_table import Status, show, table, tabulated
from harness.cli.cluster_up import BaseImageOption, up
from harness.cli.common import DEFAULT_STORE, StoreOption, console, say, say_error
from harness.errors import UsageError, nearest
from harness.storage.store import slug
from splitbrain_io.platforms import require_linux
lazy from harness.live.containers import engine
lazy from harness.live.containers.base import BASE
lazy from harness.live.containers.image import NAME, ensure
lazy from harness.live.faults import lazyfs
lazy from harness.live.hosts.environment import sweep_hosts
lazy from harness.live.leftovers import sweep_files
lazy from harness.live.node_logs import log_lines
lazy from harness.live.playground.messages import Answer, Kind
lazy from harness.live.playground.supervised import refreshed
lazy from harness.live.playground.supervisor import LOG


def register(app: typer.Typer) -> None:
    group = typer.Typer(rich_markup_mode=None)
    group.callback()(lambda: require_linux("cluster"))
    group.command("up", help="Start a cluster.")(up)
    group.command("add", help="Start a new node and add it to the cluster.")(add)
    group.command("remove", help="Remove a member from the cluster and delete its data.")(remove)
    group.command("replace", help="Replace a member with a new node.")(replace)
    group.command("status", help="Show each node's state, role and address, and the active faults.")(status)
    group.command("watch", help="Show the status continuously, until Ctrl-C.")(watch)
    group.command("request", help="Send a request through the system's client.")(cluster_faults.request)
    group.command("inject", help="Inject a fault, which lasts until it is healed.")(cluster_faults.inject)
    group.command("heal", help="Heal some faults, or all.")(cluster_faults.heal)
    group.command("logs", help="Show the nodes' logs.")(logs)
    group.command("down", help="Stop the cluster and delete its data.")(down)
    group.command("image", help="Build the nodes' container image, for use with Docker Compose.")(image)
    group.command("sweep", help="Remove containers, networks and files left behind by killed runs.")(sweep)
    app.add_typer(group, name="cluster")


def add(
    node: Annotated[
        str, typer.Argument(help="Name of the new node (default: the next unused name).", metavar="[NODE]")
    ] = "",
    name: NameOption = "play",
    env: EnvOption = "docker",
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    return _change(name, env, store, "add", [node])


def remove(
    node: Annotated[str, typer.Argument(help="Member to remove; it need not be running.", metavar="NODE")],
    name: NameOption = "play",
    env: EnvOption = "docker",
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    return _change(name, env, store, "remove", [node])


def replace(
    node: Annotated[str, typer.Argument(help="Member to remove; it need not be running.", metavar="NODE")],
    by: Annotated[
        str, typer.Option(help="Name of the new node (default: the next unused name).", metavar="NODE")
    ] = "",
    name: NameOption = "play",
    env: EnvOption = "docker",
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    return _change(name, env, store, "replace", [node, by])


def _change(name: str, env: str, store: Path, kind: Kind, nodes: list[str]) -> int:
    """Change the cluster's members, and then show the nodes."""
    show(_status_of(located(name, env, store).change(kind, nodes)))
    return 0


def _status_of(answer: Answer) -> Status:
    return tabulated(answer.nodes, answer.faults)


def status(
    name: NameOption = "play", env: EnvOption = "docker", store: StoreOption = Path(DEFAULT_STORE)
) -> int:
    show(_status_of(located(name, env, store).ask("status")))
    return 0


def watch(
    name: NameOption = "play",
    env: EnvOption = "docker",
    seconds: Annotated[
        float | None, typer.Option(help="Stop after this many seconds.", min=0, metavar="S")
    ] = None,
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    """Show the cluster's status as a live table. If output is not a terminal, print a new table at each refresh."""
    cluster = located(name, env, store)

    def look() -> Status:
        return _status_of(cluster.ask("status"))

    with suppress(KeyboardInterrupt):
        found = look()
        if not sys.stdout.isatty():
            show(found)
            for later in refreshed(look, seconds):
                say()
                show(later)
            return 0
        with Live(table(found), console=console(), auto_refresh=False) as live:
            for later in refreshed(look, seconds):
                live.update(table(later), refresh=True)
    return 0


def logs(
    nodes: Annotated[
        list[str] | None, typer.Argument(help="Nodes to show (default: all).", metavar="[NODE]...")
    ] = None,
    follow: Annotated[bool, typer.Option("--follow", "-f", help="Show new lines, until Ctrl-C.")] = False,
    lines: Annotated[int, typer.Option(help="Number of past lines of each node.", min=0, metavar="N")] = 20,
    name: NameOption = "play",
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    cluster = supervised(name, store)
    cluster.update_logs()
    folder = cluster.folder
    found = {
        path.parent.name: path
        for depth in ("*", "nodes/*")
        for path in sorted(folder.glob(f"{depth}/stderr.log"))
    }
    found |= {path.stem: path for path in folder.glob(LOG)}
    if not found:
        raise UsageError(f"cluster logs: {folder} has no logs; see: splitbrain cluster status")
    for node in nodes or ():
        if node not in found:
            raise UsageError(f"cluster logs: unknown node {node!r}{nearest(node, found)}")
    with suppress(KeyboardInterrupt):
        chosen = {node: found[node] for node in nodes or found}
        for node, line in log_lines(chosen, lines, follow=follow, update=cluster.update_logs):
            say(f"{node} | {line}")
    return 0


def down(
    name: NameOption = "play", env: EnvOption = "docker", store: StoreOption = Path(DEFAULT_STORE)
) -> int:
    if (cluster := located(name, env, store)).exists():
        say(f"{cluster.down()} nodes removed")
    else:
        say(f"no cluster named {slug(name)!r} exists")
    return 0


def image(
    base_image: BaseImageOption = None,
) -> int:
    """Build the node container image, tag it with a content digest and ``latest``, and print the digest tag."""
    with closing(engine.Engine()) as host, engine.reported():
        tag = ensure(host.client, base_image or BASE)
        host.client.images.get(tag).tag(NAME, "latest")
    say(tag)
    return 0


def sweep(
    hosts: Annotated[
        Path | None, typer.Option(help="Clean up the SSH hosts listed in this file.", metavar="FILE")
    ] = None,
    force: Annotated[
        bool,
        typer.Option("--force", help="With --hosts: clean up after all runs, even those still in progress."),
    ] = False,
) -> int:
    if hosts is not None:
        return sweep_over_ssh(hosts, force=force)
    if force:
        raise UsageError("cluster sweep: --force requires --hosts FILE")
    warnings: list[str] = []
    mounts = lazyfs.sweep(warnings.append)  # first, because a mount keeps its directory from being removed
    files = sweep_files()
    swept = engine.Swept()
    if engine.is_there():
        with closing(engine.Engine()) as host, engine.reported():
            swept = engine.sweep(host.client)
    say(
        f"removed: {swept.containers} containers, {swept.networks} networks, {swept.folders + files} "
        "temporary directories" + (f", {mounts} mounts" if mounts else "")
    )
    for warning in warnings:
        say_error(warning)
    return 0


def sweep_over_ssh(path: Path, *, force: bool) -> int:
    """Remove leftover runs from all hosts listed in ``path``, then raise UsageError if any host failed."""
    runs, troubles = sweep_hosts(path, force=force)
    say(f"removed: {runs} {'run' if runs == 1 else 'runs'} from hosts")
    if troubles:
        raise UsageError(f"cluster sweep: {troubles[0]}")
    return 0
