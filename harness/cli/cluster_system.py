"""The part of ``splitbrain cluster`` for third-party systems: client files, adapters and Compose files."""

from __future__ import annotations

import json
import shlex
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Any

import typer

from harness.cli.cluster_table import Row, Status, show
from harness.cli.common import DEFAULT_STORE, StoreOption, say
from harness.errors import INVALID, OK, UNKNOWN, UsageError
from harness.planning.fields import PYTHON, resolve, split_names
from harness.planning.flags import parse_pairs
from harness.planning.options import warn_of_unused
from harness.planning.promises import default_workload
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.running.caller import DEFINITE
from harness.storage.store import slug

if TYPE_CHECKING:
    from harness.live.third_party.supervised import Supervised
    from harness.live.third_party.supervisor import Answer

NameOption = Annotated[str, typer.Option(help="Name of the cluster.", metavar="NAME")]


def supervised(name: str, store: Path) -> Supervised:
    from harness.live.third_party.supervised import Supervised  # noqa: PLC0415 (imports every system)

    return Supervised(store / "clusters" / slug(name))


def up(
    system: str,
    name: str,
    store: Path,
    fields: dict[str, Any],
    nemesis: list[str],
    pairs: list[str],
    settings: dict[str, Any],
) -> int:
    """Start a cluster. ``fields`` and ``settings`` are the fields and options of its ``RunSpec``, unless empty."""
    options = parse_pairs(pairs, "cluster up: --option") | {key: one for key, one in settings.items() if one}
    sut = under_test(RunSpec(system=system, options=options))
    if sut.can_simulate:
        raise UsageError(f"cluster up: {system} is a protocol of your own; run it with `splitbrain test`")
    usual = {
        "system": str(Path(system).absolute()) if Path(system).suffix in (".py", ".yaml", ".yml") else system,
        "workload": default_workload(sut),
        "nemesis": [one for text in nemesis for one in split_names(text)],
        "options": options,
    }
    spec = resolve(usual | {key: one for key, one in fields.items() if one}, PYTHON, "cluster up")
    warn_of_unused([spec])
    cluster = supervised(name, store)
    cluster.up(spec)
    show(found := status(cluster))
    which = [] if name == "play" else ["--name", name]
    which += [] if store == Path(DEFAULT_STORE) else ["--store", str(store)]
    write = ["request write key=1 value=5"] if "write" in sut.requests else []
    say()
    for command in (*write, f"inject kill:{found.rows[0].cells[0]}", "heal", "logs --follow", "down"):
        say(f"splitbrain cluster {command} {shlex.join(which)}".rstrip())
    return OK


def status(cluster: Supervised) -> Status:
    return _tabulated(cluster.ask("status"))


def _tabulated(answer: Answer) -> Status:
    rows = [
        Row([n.name, n.state, n.role, " ".join(n.addresses)], n.state == "running", n.role == "leader")
        for n in answer.nodes
    ]
    exits = [f"{node.name} {node.exit_reason}" for node in answer.nodes if node.exit_reason]
    return Status(
        ["node", "state", "role", "address"], rows, [*exits, *(f"fault {f}" for f in answer.faults)]
    )


def request(
    kind: Annotated[str, typer.Argument(help="Type of the request, such as `write`.", metavar="TYPE")],
    fields: Annotated[
        list[str] | None,
        typer.Argument(
            help="Its fields, such as `key=1 value=5`; values are YAML.", metavar="[NAME=VALUE]..."
        ),
    ] = None,
    node: Annotated[
        str | None,
        typer.Option("--node", help="Node to ask (default: the leader, or a running node).", metavar="NODE"),
    ] = None,
    name: NameOption = "play",
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    """Print the outcome as a history would record it. The exit code is 0 for ok, 1 for fail and 2 for unknown."""
    body = {**parse_pairs(fields or [], "cluster request: field"), "type": kind}
    node, reply = supervised(name, store).request(node, body)
    if reply.pop("type") != "error":
        say(f"{node}: ok {json.dumps(reply, default=repr) if reply else ''}".rstrip())
        return OK
    is_definite = reply["code"] in DEFINITE
    say(f"{node}: {'no effect' if is_definite else 'outcome unknown'}: {reply['text']}")
    return INVALID if is_definite else UNKNOWN


def inject(
    fault: Annotated[
        str,
        typer.Argument(
            help="Fault, such as `kill:leader`, `pause:n1` or `partition:n0/n1`; see: splitbrain list nemeses.",
            metavar="FAULT",
        ),
    ],
    parameters: Annotated[
        list[str] | None,
        typer.Argument(
            help="Its parameters, such as `offset_ms=5000` (default: random).", metavar="[NAME=VALUE]..."
        ),
    ] = None,
    name: NameOption = "play",
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    values = parse_pairs(parameters or [], "cluster inject: parameter")
    given = {key: value if type(value) is int else str(value) for key, value in values.items()}
    show(_tabulated(supervised(name, store).ask("inject", [fault], given)))
    return OK


def heal(
    faults: Annotated[
        list[str] | None,
        typer.Argument(
            help="Faults by name or type. Without any, heal all and restart crashed nodes.",
            metavar="[FAULT]...",
        ),
    ] = None,
    name: NameOption = "play",
    store: StoreOption = Path(DEFAULT_STORE),
) -> int:
    show(_tabulated(supervised(name, store).ask("heal", faults or [])))
    return OK
