"""``splitbrain cluster``: manages a cluster for manual experiments, and cleans up after killed test runs."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import msgspec
import typer

from harness.cli.common import DEFAULT_STORE, StoreOption, console, say, say_error
from harness.errors import UsageError, nearest, one_line
from harness.storage.store import slug

if TYPE_CHECKING:
    from rich.table import Table

    from harness.live.containers.engine import Swept
    from harness.live.containers.playground import Play, PlayNode

NODES_MAX = 50
REFRESHES_S = 2.0
PLACES = ("docker", "process")

NameOption = Annotated[str, typer.Option(help="Name of the cluster.", metavar="NAME")]
EnvOption = Annotated[str, typer.Option(help="Where the nodes run: `docker` or `process`.", metavar="ENV")]


def register(app: typer.Typer) -> None:
    group = typer.Typer(
        help="Start and manage a local cluster for manual experiments.", rich_markup_mode=None
    )
    group.command("up", help="Start a cluster.")(up)
    group.command("add", help="Start a new node and add it to the cluster.")(add)
    group.command("remove", help="Remove a member from the cluster and delete its data.")(remove)
    group.command("replace", help="Replace a member with a new node.")(replace)
    group.command("status", help="Show each node's role, term, commit index and list of members.")(status)
    group.command("watch", help="Show the status continuously, until Ctrl-C.")(watch)
    group.command("down", help="Stop the cluster and delete its data.")(down)
    group.command("image", help="Build the nodes' container image, for use with Docker Compose.")(image)
    group.command("sweep", help="Remove containers, networks and files left behind by killed runs.")(sweep)
    app.add_typer(group, name="cluster")


def up(
    nodes: Annotated[int, typer.Option(help="Number of nodes.", min=1, max=NODES_MAX, metavar="N")] = 5,
    system: Annotated[
        str, typer.Option(help="System to run; see: splitbrain list systems.", metavar="NAME")
    ] = "raft",
    bug: Annotated[
        str | None, typer.Option(help="Enable this deliberate bug; see: splitbrain list bugs.", metavar="BUG")
    ] = None,
    config: Annotated[
        str, typer.Option(help="The system's parameters, as a JSON object.", metavar="JSON")
    ] = "{}",
    name: NameOption = "play",
    env: EnvOption = "docker",
    base_image: Annotated[
        str | None, typer.Option(help="Base container image; it must have python3.", metavar="IMAGE")
    ] = None,
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    """Start a cluster and wait until all nodes respond and, in leader-based systems, a leader is elected."""
    from harness.live.containers.playground import Wanted, await_ready  # noqa: PLC0415
    from nodes.systems import SYSTEMS  # noqa: PLC0415

    bugs = SYSTEMS[system].bugs if system in SYSTEMS else {}
    for flag, value, known in (("--system", system, SYSTEMS), ("--bug", bug, bugs)):
        if value is not None and value not in known:
            raise UsageError(f"cluster up: {flag}: unknown {flag[2:]} {value!r}{nearest(value, known)}")
    wanted = Wanted(slug(name), nodes, system, bug, base_image or _base(), _config(system, config))
    with place(env, store) as play:
        play.up(wanted)
        described = SYSTEMS[system]
        found = await_ready(play, wanted.name, led=described.roles.leader is not None)
    show(found)
    if parting := described.cuts(tuple(wanted.names()), wanted.config):
        say(f"the cluster will be partitioned if any of these nodes fails: {', '.join(parting)}")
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

    with place(env, store) as play:
        change(play, slug(name), come=come, go=go)
        show(look(play, slug(name)))
    return 0


def status(
    name: NameOption = "play", env: EnvOption = "docker", store: StoreOption = Path(DEFAULT_STORE)
) -> int:
    from harness.live.containers.playground import look  # noqa: PLC0415

    with place(env, store) as play:
        show(look(play, slug(name)))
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
    from harness.live.containers.playground import look, looks  # noqa: PLC0415

    cluster = slug(name)
    with place(env, store) as play, suppress(KeyboardInterrupt):
        found = look(play, cluster)
        if not sys.stdout.isatty():
            show(found)
            for later in looks(play, cluster, 1 / REFRESHES_S, seconds):
                say()
                show(later)
            return 0
        from rich.live import Live  # noqa: PLC0415

        with Live(table(found), console=console(), auto_refresh=False) as live:
            for later in looks(play, cluster, 1 / REFRESHES_S, seconds):
                live.update(table(later), refresh=True)
    return 0


def down(
    name: NameOption = "play", env: EnvOption = "docker", store: StoreOption = Path(DEFAULT_STORE)
) -> int:
    with place(env, store) as play:
        count = play.down(slug(name))
    say(f"{count} nodes removed" if count else f"no cluster named {slug(name)!r} exists")
    return 0


def image(
    base_image: Annotated[
        str | None, typer.Option(help="Base container image; it must have python3.", metavar="IMAGE")
    ] = None,
) -> int:
    """Build the node container image, tag it with a content digest and ``latest``, and print the digest tag."""
    from harness.live.containers import engine  # noqa: PLC0415
    from harness.live.containers.image import NAME, ensure  # noqa: PLC0415

    host = engine.Engine()
    try:
        tag = ensure(host.client, base_image or _base())
        host.client.images.get(tag).tag(NAME, "latest")
    except engine.TROUBLE as e:
        raise UsageError(f"docker: {engine.one_line(e)}") from e
    finally:
        host.close()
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
    swept = _sweep_engine() if engine.is_there() else engine.Swept()
    say(
        f"removed: {swept.containers} containers, {swept.networks} networks, {swept.folders + files} "
        "temporary directories" + (f", {mounts} mounts" if mounts else "")
    )
    for warning in warnings:
        say_error(warning)
    return 0


def _sweep_engine() -> Swept:
    """Remove containers and networks left behind by dead harness processes. Raises UsageError on Docker errors."""
    from harness.live.containers import engine  # noqa: PLC0415

    host = engine.Engine()
    try:
        return engine.sweep(host.client)
    except engine.TROUBLE as e:
        raise UsageError(f"docker: {engine.one_line(e)}") from e
    finally:
        host.close()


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

    if env not in PLACES:
        raise UsageError(f"cluster: --env: expected {' or '.join(PLACES)}, got {env!r}{nearest(env, PLACES)}")
    if env == "process":
        yield ProcessPlay(store / "clusters")
        return
    try:
        made = DockerPlay(store / "clusters")
    except UsageError as e:
        raise UsageError(f"{e}; `--env process` works without a container engine") from e
    with closing(made) as play:
        yield play


def _config(system: str, text: str) -> dict[str, Any]:
    """Parse a system's parameters. Raises UsageError if the system refuses them."""
    from nodes.systems import SYSTEMS  # noqa: PLC0415

    try:
        found = msgspec.json.decode(text, type=dict[str, Any])
        SYSTEMS[system].check(None, found)
    except ValueError as e:  # msgspec's errors are ValueErrors
        raise UsageError(f"cluster up: --config: {one_line(str(e))}") from e
    return found


def _base() -> str:
    from harness.live.containers.image import BASE  # noqa: PLC0415

    return BASE


def figures(nodes: list[PlayNode]) -> list[str]:
    """List the names of the status fields that nodes report, such as the term."""
    return list(dict.fromkeys(name for node in nodes if node.health for name in node.health.told))


def heads(told: list[str]) -> list[str]:
    return ["node", "state", "role", *(name.removesuffix("_index") for name in told), "clients", "metrics"]


def row(node: PlayNode, told: list[str]) -> list[str]:
    health = node.health
    cells = (
        [health.role, *(str(health.told.get(f, "-")) for f in told)] if health else ["-"] * (1 + len(told))
    )
    ports = [f"{node.host}:{port}" if port else "-" for port in (node.client, node.metrics)]
    return [node.name, node.state, *cells, *ports]


def show(nodes: list[PlayNode]) -> None:
    """Print the nodes' status: as a coloured table on a terminal, otherwise as plain aligned columns."""
    if sys.stdout.isatty():
        console().print(table(nodes))
        return
    told = figures(nodes)
    rows = [heads(told), *(row(node, told) for node in nodes)]
    widths = [max(len(line[i]) for line in rows) for i in range(len(rows[0]))]
    for line in rows:
        say("  ".join(word.ljust(width) for word, width in zip(line, widths, strict=True)).rstrip())


def table(nodes: list[PlayNode]) -> Table:
    from rich.table import Table  # noqa: PLC0415

    told = figures(nodes)
    made = Table(*heads(told))
    for node in nodes:
        style = "red" if node.health is None else "bold green" if node.health.leads else ""
        made.add_row(*row(node, told), style=style)
    return made
