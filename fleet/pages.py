"""Serves a node's whole state in pages. All pages come from the moment of the first, while writes go on."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import TypeVar

import msgspec
from msgspec.structs import asdict

from fleet.requests import Export, RejectedError
from nodes import kernel
from nodes.machine import Body

PAGE_BYTES = 500_000
COPIES_MAX = 4
"""how many exports a node serves at once; a further one makes the oldest start over"""

Row = tuple[str, str, msgspec.Struct]
"""the name of a table, a key in it, and the key's immutable record"""
T = TypeVar("T")


def first_page(items: Iterable[T]) -> list[T]:
    """Return the first items, as many as fit into ``PAGE_BYTES`` of JSON, but at least one."""
    page: list[T] = []
    size = 0
    for item in items:
        size += len(msgspec.json.encode(item))
        if page and size > PAGE_BYTES:
            break
        page.append(item)
    return page


class Pages:
    """The exports in progress at one node. They are not replicated."""

    def __init__(self, rows: Callable[[], list[Row]]) -> None:
        self._rows = rows
        self._copies: dict[str, tuple[int, list[Row]]] = {}

    def page(self, request: Export, version: int) -> Body:
        """Return a page. ``version`` identifies the current state; each page has that of its copy."""
        copies = self._copies
        if request.copy not in copies:
            if request.start:
                raise RejectedError(kernel.PRECONDITION_FAILED, "this node does not have the export's copy")
            if len(copies) == COPIES_MAX:
                del copies[next(iter(copies))]
            copies[request.copy] = version, self._rows()
        version, rows = copies[request.copy]
        page: list[list[object]] = []
        size = 0
        for table, key, record in rows[request.start :]:
            size += len(msgspec.json.encode((key, asdict(record))))
            if page and size > PAGE_BYTES:
                break
            page.append([table, key, asdict(record)])
        else:
            del copies[request.copy]
        return {"version": version, "rows": page, "total": len(rows)}
