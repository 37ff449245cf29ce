"""``splitbrain cluster up``: starts a cluster of any system under a supervisor."""

from __future__ import annotations

import secrets
import shlex
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import msgspec
import typer

from harness.cli.cluster_lookup import NameOption, check_env, supervised
from harness.cli.cluster_table import show, tabulated
from harness.cli.common import DEFAULT_STORE, BugOption, ImageOption, StoreOption, say
from harness.errors import OK, UsageError, as_usage_error, nearest, one_line
from harness.planning.clones import reject_other_copy
from harness.planning.fields import resolve_base, split_names
from harness.planning.flags import parse_pairs
from harness.planning.options import warn_of_unused
from harness.planning.promises import default_workload
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.planning.system_under_test import SystemUnderTest
from harness.planning.traits import traits_of
from harness.storage.store import create_root
from nodes.systems import SYSTEMS

if TYPE_CHECKING:
    from harness.live.playground.messages import Node

NODES = 5
NODES_MAX = 50
"""the most nodes of a cluster, including the spares that it reserves for ``add``"""

BaseImageOption = Annotated[
    str | None, typer.Option(help="Base container image: Debian, or one with python3.", metavar="IMAGE")
]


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
            help="Where the nodes run: `docker`, or `process` (the default for your own files and for adapters).",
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
    options = parse_pairs(option or [], "cluster up: --option")
    options |= _given({"config": _parsed(config), "image": image, "base_image": base_image})
    sut = under_test(RunSpec(system=system, options=options))
    unused = {"--workload": workload, "--image": image} if sut.can_simulate else {"--bug": bug}
    for flag in _given(unused):
        raise UsageError(f"cluster up: {flag} does not apply to {system}")
    if env is not None:
        check_env(env)
    is_file = Path(system).suffix in (".py", ".yaml", ".yml")
    fields = {
        "system": str(Path(system).absolute()) if is_file else system,
        "env": env,
        "nodes": nodes,
        "bug": bug,
        "workload": workload or default_workload(sut),
        "nemesis": [one for text in nemesis or () for one in split_names(text)],
        "options": options,
    }
    if sut.can_simulate:
        _check_protocol(sut, bug, options.get("config", {}))
        fields |= _protocol_fields(sut, nodes or NODES, env or _default_env(system))
    spec, _ = resolve_base(_given(fields), "cluster up")
    warn_of_unused([spec], sut)
    create_root(store)
    cluster = supervised(name, store)
    cluster.up(spec)
    started = cluster.ask("status").nodes
    show(tabulated(started))
    _warn(sut, spec)
    _suggest_commands(sut, started[0].name, name, store)
    if system in SYSTEMS:
        _suggest_direct_request(system, started, cluster.key_file, cluster.client_keys)
    return OK


def _given(values: dict[str, Any]) -> dict[str, Any]:
    return {key: value for key, value in values.items() if value}


def _parsed(config: str) -> dict[str, Any]:
    try:
        return msgspec.json.decode(config, type=dict[str, Any])
    except msgspec.MsgspecError as e:
        raise UsageError(f"cluster up: --config: {one_line(str(e))}") from e


def _default_env(protocol: str) -> str:
    return "docker" if protocol in SYSTEMS else "process"


def _check_protocol(sut: SystemUnderTest, bug: str | None, config: dict[str, Any]) -> None:
    reject_other_copy(sut.as_protocol)
    if bug is not None and bug not in sut.bugs:
        raise UsageError(f"cluster up: --bug: unknown bug {bug!r}{nearest(bug, sut.bugs)}")
    with as_usage_error(ValueError, "cluster up: --config: "):
        sut.as_protocol.check(None, config)


def _protocol_fields(sut: SystemUnderTest, nodes: int, env: str) -> dict[str, Any]:
    """Return the fields that let users connect to a protocol's nodes, and add as many nodes again."""
    fields: dict[str, Any] = {"nodes": nodes, "seed": secrets.randbits(48), "env": env}
    if traits_of(env).has_native_processes:
        fields["transport"] = "tcp"
    if sut.membership is not None:
        fields["spares"] = min(nodes, NODES_MAX - nodes)
    return fields


def _warn(sut: SystemUnderTest, spec: RunSpec) -> None:
    if parting := sut.cuts(spec.member_names(), spec.options.get("config", {})):
        say(f"the cluster will be partitioned if any of these nodes fails: {', '.join(parting)}")
    if sut.may_lie(NODES) and not sut.may_lie(spec.nodes):
        say(f"warning: a {sut.name} cluster of {spec.nodes} tolerates no faulty node; use --nodes 4 or more")


def _suggest_commands(sut: SystemUnderTest, node: str, name: str, store: Path) -> None:
    which = []
    if name != "play":
        which += ["--name", name]
    if store != Path(DEFAULT_STORE):
        which += ["--store", str(store)]
    write = ["request write key=1 value=5"] if "write" in sut.requests else []
    say()
    for command in (*write, f"inject kill:{node}", "heal", "logs --follow", "down"):
        say(f"splitbrain cluster {command} {shlex.join(which)}".rstrip())


def _suggest_direct_request(system: str, nodes: list[Node], key_file: Path, signing_keys: Path) -> None:
    """Show how a program sends a request to a reference cluster without Splitbrain's command."""
    described = SYSTEMS[system]
    if "write" not in described.requests or described.translate is not None:
        return
    ask = ["python", "-m", "nodes.tcp.ask", "--key-file", str(key_file)]
    addresses = [node.addresses[0] for node in nodes]
    if described.sign is None:
        addresses = addresses[:1]
    else:
        ask += ["--signing-keys", str(signing_keys)]
    say(shlex.join([*ask, system, *addresses, '{"type": "write", "key": "x", "value": 5}']))
