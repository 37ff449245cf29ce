"""``splitbrain cluster``: manages a cluster for manual experiments, and cleans up after killed test runs."""

from __future__ import annotations

import sys
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import msgspec
import typer

from harness.cli import cluster_system
from harness.cli.cluster_system import NameOption, supervised
from harness.cli.cluster_table import Row, Status, show, table
from harness.cli.common import DEFAULT_STORE, BugOption, ImageOption, StoreOption, console, say, say_error
from harness.errors import UsageError, nearest, one_line
from harness.storage.store import slug
from nodes.systems import SYSTEMS
from splitbrain_io.platforms import require_linux

if TYPE_CHECKING:
    from harness.live.containers.playground import Play, PlayNode

NODES, NODES_MAX = 5, 50
REFRESHES_S = 2.0
PLACES = ("docker", "process")

EnvOption = Annotated[str, typer.Option(help="Where the nodes run: `docker` or `process`.", metavar="ENV")]
BaseImageOption = Annotated[
    str | None, typer.Option(help="Base container image: Debian, or one with python3.", metavar="IMAGE")
]


def register(app: typer.Typer) -> None:
    group = typer.Typer(rich_markup_mode=None)
    group.callback()(lambda: require_linux("cluster"))
    group.command("up", help="Start a cluster.")(up)
    group.command("add", help="Start a new node and add it to the cluster.")(add)
    group.command("remove", help="Remove a member from the cluster and delete its data.")(remove)
    group.command("replace", help="Replace a member with a new node.")(replace)
    group.command("status", help="Show each node's state, role and address, and the active faults.")(status)
    group.command("watch", help="Show the status continuously, until Ctrl-C.")(watch)
    group.command("request", help="Send a request through the system's client.")(cluster_system.request)
    group.command("inject", help="Inject a fault, which lasts until it is healed.")(cluster_system.inject)
    group.command("heal", help="Heal some faults, or all.")(cluster_system.heal)
    group.command("logs", help="Show the nodes' logs.")(logs)
    group.command("down", help="Stop the cluster and delete its data.")(down)
    group.command("image", help="Build the nodes' container image, for use with Docker Compose.")(image)
    group.command("sweep", help="Remove containers, networks and files left behind by killed runs.")(sweep)
    app.add_typer(group, name="cluster")


def up(
    nodes: Annotated[
        int | None, typer.Option(help="Number of nodes (default: 5).", min=1, max=NODES_MAX, metavar="N")
    ] = None,
    system: Annotated[
        str,
        typer.Option(help="System to run, by name or file; see: splitbrain list systems.", metavar="NAME"),
    ] = "raft",
    bug: BugOption = None,
    config: Annotated[
        str, typer.Option(help="The system's parameters, as a JSON object.", metavar="JSON")
    ] = "{}",
    name: NameOption = "play",
    env: Annotated[
        str | None,
        typer.Option(
            help="Where the nodes run: `docker`, or `process` (the default for client files and adapters).",
            metavar="ENV",
        ),
    ] = None,
    base_image: BaseImageOption = None,
    store: StoreOption = Path(DEFAULT_STORE),
    nemesis: Annotated[
        list[str] | None,
        typer.Option(
            help="Prepare for faults that change how nodes start: `clock`, `power-loss`, `lose-reply`, `membership`.",
            metavar="NAMES",
        ),
    ] = None,
    workload: Annotated[
        str | None, typer.Option(help="The workload that a client file is told.", metavar="NAME")
    ] = None,
    image: ImageOption = None,
    option: Annotated[
        list[str] | None,
        typer.Option(help="Set an option, such as `init_timeout_s=60`; repeatable.", metavar="NAME=VALUE"),
    ] = None,
) -> int:
    """Start a cluster and wait until all nodes respond and, in leader-based systems, a leader is elected."""
    from harness.live.containers.playground import Wanted, await_ready  # noqa: PLC0415

    if env is not None:
        _check_env(env)
    is_own = system in SYSTEMS
    for_others = {"--nemesis": nemesis, "--workload": workload, "--image": image, "--option": option}
    for flag, value in (for_others if is_own else {"--bug": bug, "--base-image": base_image}).items():
        if value:
            raise UsageError(f"cluster up: {flag} does not apply to {system}")
    if not is_own:
        given = {"nodes": nodes, "env": env, "workload": workload}
        settings = {"config": _parsed(config), "image": image}
        return cluster_system.up(system, name, store, given, nemesis or [], option or [], settings)
    if bug is not None and bug not in SYSTEMS[system].bugs:
        raise UsageError(f"cluster up: --bug: unknown bug {bug!r}{nearest(bug, SYSTEMS[system].bugs)}")
    wanted = Wanted(slug(name), nodes or NODES, system, bug, base_image or _base(), _config(system, config))
    supervised(name, store).clear()
    with place(env or "docker", store) as play:
        play.up(wanted)
        described = SYSTEMS[system]
        found = await_ready(play, wanted.name, led=described.roles.leader is not None)
    show(status_of(found))
    if parting := described.cuts(tuple(wanted.names()), wanted.config):
        say(f"the cluster will be partitioned if any of these nodes fails: {', '.join(parting)}")
    if described.may_lie(NODES) and not described.may_lie(wanted.nodes):
        say(f"warning: a {system} cluster of {wanted.nodes} tolerates no faulty node; use --nodes 4 or more")
    if "write" not in described.requests or described.translate is not None:
        return 0
    say()
    request = '{"type": "write", "msg_id": 1, "key": "x", "value": 5}'
    if described.sign is None:
        say(f"(echo '{request}'; sleep 1) | nc -q0 {found[0].host} {found[0].client}")
    else:
        addresses = " ".join(f"{node.host}:{node.client}" for node in found)
        keys = store / "clusters" / wanted.name / "signing-keys" / "clients"
        say(f"python -m nodes.tcp.ask --signing-keys {keys} {system} {addresses} '{request}'")
    return 0


def add(
    node: Annotated[
        str, typer.Argument(help="Name of the new node (default: the next unused name).", metavar="[NODE]")
    ] = "",
    name: NameOption = "play",
    env: EnvOption = "docker",
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    return changed(name, env, store, come=node)


def remove(
    node: Annotated[str, typer.Argument(help="Member to remove; it need not be running.", metavar="NODE")],
    name: NameOption = "play",
    env: EnvOption = "docker",
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    return changed(name, env, store, go=node)


def replace(
    node: Annotated[str, typer.Argument(help="Member to remove; it need not be running.", metavar="NODE")],
    by: Annotated[
        str, typer.Option(help="Name of the new node (default: the next unused name).", metavar="NODE")
    ] = "",
    name: NameOption = "play",
    env: EnvOption = "docker",
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    return changed(name, env, store, come=by, go=node)


def changed(name: str, env: str, store: Path, *, come: str | None = None, go: str | None = None) -> int:
    """Add the member ``come``, remove the member ``go``, or both, and then show the nodes."""
    from harness.live.containers.operator import change  # noqa: PLC0415
    from harness.live.containers.playground import look  # noqa: PLC0415

    if supervised(name, store).exists():
        raise UsageError(
            "cluster: change a third-party system's members with `splitbrain cluster inject membership`"
        )
    with place(env, store) as play:
        change(play, slug(name), come=come, go=go)
        show(status_of(look(play, slug(name))))
    return 0


def status(
    name: NameOption = "play", env: EnvOption = "docker", store: StoreOption = Path(DEFAULT_STORE)
) -> int:
    with _observed(name, env, store) as look:
        show(look())
    return 0


@contextmanager
def _observed(name: str, env: str, store: Path) -> Iterator[Callable[[], Status]]:
    """Yield a function that fetches the status of a cluster of either kind."""
    from harness.live.containers.playground import look  # noqa: PLC0415

    if (cluster := supervised(name, store)).exists():
        yield lambda: cluster_system.status(cluster)
        return
    with place(env, store) as play:
        yield lambda: status_of(look(play, slug(name)))


def watch(
    name: NameOption = "play",
    env: EnvOption = "docker",
    seconds: Annotated[
        float | None, typer.Option(help="Stop after this many seconds.", min=0, metavar="S")
    ] = None,
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    """Show the cluster's status as a live table. If output is not a terminal, print a new table at each refresh."""
    from harness.live.containers.playground import looks  # noqa: PLC0415

    with _observed(name, env, store) as look, suppress(KeyboardInterrupt):
        found = look()
        if not sys.stdout.isatty():
            show(found)
            for later in looks(look, 1 / REFRESHES_S, seconds):
                say()
                show(later)
            return 0
        from rich.live import Live  # noqa: PLC0415

        with Live(table(found), console=console(), auto_refresh=False) as live:
            for later in looks(look, 1 / REFRESHES_S, seconds):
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
    from harness.live.node_logs import log_lines  # noqa: PLC0415
    from harness.live.third_party.supervisor import LOG  # noqa: PLC0415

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
        raise UsageError(
            f"cluster logs: {folder} has no logs; for a built-in protocol in containers, use `docker logs`"
        )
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
    if (cluster := supervised(name, store)).exists():
        say(f"{cluster.down()} nodes removed")
        return 0
    with place(env, store) as play:
        count = play.down(slug(name))
    say(f"{count} nodes removed" if count else f"no cluster named {slug(name)!r} exists")
    return 0


def image(
    base_image: BaseImageOption = None,
) -> int:
    """Build the node container image, tag it with a content digest and ``latest``, and print the digest tag."""
    from harness.live.containers import engine  # noqa: PLC0415
    from harness.live.containers.image import NAME, ensure  # noqa: PLC0415

    with closing(engine.Engine()) as host, engine.reported():
        tag = ensure(host.client, base_image or _base())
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
    from harness.live.containers import engine  # noqa: PLC0415
    from harness.live.faults import lazyfs  # noqa: PLC0415
    from harness.live.leftovers import sweep_files  # noqa: PLC0415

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
    from harness.live.hosts.environment import sweep_hosts  # noqa: PLC0415

    runs, troubles = sweep_hosts(path, force=force)
    say(f"removed: {runs} {'run' if runs == 1 else 'runs'} from hosts")
    if troubles:
        raise UsageError(f"cluster sweep: {troubles[0]}")
    return 0


@contextmanager
def place(env: str, store: Path) -> Iterator[Play]:
    """Yield a cluster manager for ``env`` (``docker`` or ``process``). Raises UsageError if it is unavailable."""
    from harness.live.containers.playground import DockerPlay, ProcessPlay  # noqa: PLC0415 (loads the engine's client)

    _check_env(env)
    if env == "process":
        yield ProcessPlay(store / "clusters")
        return
    try:
        made = DockerPlay(store / "clusters")
    except UsageError as e:
        raise UsageError(f"{e}; `--env process` works without a container engine") from e
    with closing(made) as play:
        yield play


def _check_env(env: str) -> None:
    if env not in PLACES:
        raise UsageError(f"cluster: --env: expected {' or '.join(PLACES)}, got {env!r}{nearest(env, PLACES)}")


def _parsed(config: str) -> dict[str, Any]:
    try:
        return msgspec.json.decode(config, type=dict[str, Any])
    except msgspec.MsgspecError as e:
        raise UsageError(f"cluster up: --config: {one_line(str(e))}") from e


def _config(system: str, text: str) -> dict[str, Any]:
    """Parse a system's parameters. Raises UsageError if the system refuses them."""
    found = _parsed(text)
    try:
        SYSTEMS[system].check(None, found)
    except ValueError as e:
        raise UsageError(f"cluster up: --config: {one_line(str(e))}") from e
    return found


def _base() -> str:
    from harness.live.containers.image import BASE  # noqa: PLC0415

    return BASE


def status_of(nodes: list[PlayNode]) -> Status:
    """Tabulate the nodes of a built-in protocol, with the status fields that they report, such as the term."""
    told = list(dict.fromkeys(name for node in nodes if node.health for name in node.health.told))
    heads = ["node", "state", "role", *(name.removesuffix("_index") for name in told), "clients", "metrics"]
    return Status(
        heads,
        [Row(row(node, told), bool(node.health), bool(node.health and node.health.leads)) for node in nodes],
    )


def row(node: PlayNode, told: list[str]) -> list[str]:
    health = node.health
    cells = (
        [health.role, *(str(health.told.get(f, "-")) for f in told)] if health else ["-"] * (1 + len(told))
    )
    ports = [f"{node.host}:{port}" if port else "-" for port in (node.client, node.metrics)]
    return [node.name, node.state, *cells, *ports]
