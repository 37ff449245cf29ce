"""What a client file or an adapter for a third-party system needs (docs/your-system.md)."""

from splitbrain_loader.names import own_packages

with own_packages():
    from harness.systems.connections import Connections
    from harness.systems.embedded import Embedded
    from harness.systems.http import HttpError
    from harness.systems.http_client import HttpClient
    from harness.systems.launching import together, without_root, write_config
    from harness.systems.port import Adapter, Client, Event, Place, RefusedError, UnknownError, led, role
    from harness.systems.sql.client import SqlClient
    from harness.systems.sql.dialects import sql_dialect

__all__ = [
    "Adapter",
    "Client",
    "Connections",
    "Embedded",
    "Event",
    "HttpClient",
    "HttpError",
    "Place",
    "RefusedError",
    "SqlClient",
    "UnknownError",
    "led",
    "role",
    "sql_dialect",
    "together",
    "without_root",
    "write_config",
]
