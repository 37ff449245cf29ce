"""Prints the status of a cluster's nodes."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from typing import NamedTuple

lazy from rich.console import Group
lazy from rich.table import Table
lazy from rich.text import Text

from harness.cli.common import console, say
from splitbrain_io.columns import columns
from splitbrain_io.printable import printable
lazy from harness.live.playground.messages import Node


class Row(NamedTuple):
    cells: list[str]
    is_well: bool
    leads: bool


class Status(NamedTuple):
    """A table with a row for each node, and ``notes`` below it."""

    heads: list[str]
    rows: list[Row]
    notes: Sequence[str] = ()


def tabulated(nodes: Sequence[Node], faults: Sequence[str] = ()) -> Status:
    """Tabulate the nodes. Those of a protocol also have columns for what they report, such as the term."""
    is_protocol = not any(node.place for node in nodes)
    figures = list(dict.fromkeys(name for node in nodes for name in node.figures))
    heads = ["node", "state", "role", *(name.removesuffix("_index") for name in figures)]
    heads += ["clients", "metrics"] if is_protocol else ["address"]
    rows = []
    for node in nodes:
        cells = [node.name, node.state, node.role, *(str(node.figures.get(name, "-")) for name in figures)]
        cells.append(" ".join(node.addresses) or "-")
        if is_protocol:
            cells.append(node.metrics or "-")
        rows.append(Row(cells, is_well=node.state == "running", leads=node.is_leader))
    exits = [f"{node.name} {node.exit_reason}" for node in nodes if node.exit_reason]
    return Status(heads, rows, [*exits, *(f"fault {fault}" for fault in faults)])


def show(status: Status) -> None:
    """Print the status: as a coloured table on a terminal, otherwise as plain aligned columns."""
    if sys.stdout.isatty():
        console().print(table(status))
        return
    for line in (*columns([status.heads, *(row.cells for row in status.rows)]), *status.notes):
        say(line)


def table(status: Status) -> Group:
    made = Table(*status.heads)
    for row in status.rows:
        made.add_row(*row.cells, style="red" if not row.is_well else "bold green" if row.leads else "")
    return Group(made, *(Text(printable(note)) for note in status.notes))
