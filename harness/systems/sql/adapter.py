"""Completes a client file whose ``Client`` is a ``SqlClient``: its workloads, its promises and its tables."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any

from msgspec.structs import replace

from harness.systems.port import Client, Place, RefusedError, UnknownError
from harness.systems.sql.client import CREATE_TABLES, SqlClient
from harness.systems.sql.dialects import DIALECTS, LEVELS, Dialect, level_of
from nodes.promises import Promises

SINGLE_ROWS = ("register", "g-set", "store")
TRANSACTIONS = ("txn-list-append", "txn-rw-register")
WORKLOADS = {
    "read uncommitted": TRANSACTIONS,
    "read committed": (*SINGLE_ROWS, *TRANSACTIONS),
    "repeatable read": (*SINGLE_ROWS, *TRANSACTIONS, "bank"),
    "serializable": (*SINGLE_ROWS, *TRANSACTIONS, "bank"),
}
"""isolation level -> the workloads whose guarantees hold at that level"""


def client_file(namespace: Mapping[str, Any]) -> dict[str, Any]:
    """Add the settings that follow from the client's isolation level. Raises ValueError for an invalid client."""
    client: type[SqlClient] = namespace["Client"]
    if client.connect is SqlClient.connect:
        raise ValueError("class Client is missing connect, which must return a DB-API connection")
    if not isinstance(client.dialect, Dialect) and client.dialect not in (None, *DIALECTS):
        raise ValueError(f"Client.dialect: expected one of {', '.join(DIALECTS)}, got {client.dialect!r}")
    level = level_of(client.isolation)
    promises: Promises = namespace.get("promises", Promises())
    if promises.isolation is None:
        promises = replace(promises, isolation=LEVELS[level])
    return {"workloads": WORKLOADS[level], **namespace, "promises": promises}


async def create_tables(places: Mapping[str, Place], client_of: Callable[[Place], Client]) -> None:
    """Create the tables through the first node that accepts writes. Raises ConnectionError if none does yet."""
    errors = []
    for place in places.values():
        client = client_of(place)
        try:
            await client.request({"type": CREATE_TABLES})
        except (RefusedError, UnknownError) as e:
            errors.append(f"{place.name}: {e}")
        else:
            return
        finally:
            await client.close()
    raise ConnectionError(f"cannot create the tables: {'; '.join(errors)}")
