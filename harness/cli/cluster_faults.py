"""The subcommands ``request``, ``inject`` and ``heal`` of ``splitbrain cluster``."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Annotated

import typer

from harness.cli.cluster_lookup import NameOption, supervised
from harness.cli.cluster_table import show, tabulated
from harness.cli.common import DEFAULT_STORE, StoreOption, say
from harness.errors import INVALID, OK, UNKNOWN
from harness.planning.flags import parse_pairs
from harness.running.clients.caller import DEFINITE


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
    answer = supervised(name, store).ask("inject", [fault], given)
    show(tabulated(answer.nodes, answer.faults))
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
    answer = supervised(name, store).ask("heal", faults or [])
    show(tabulated(answer.nodes, answer.faults))
    return OK
