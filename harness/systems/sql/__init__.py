"""A ready-made client for SQL databases, over any DB-API driver (docs/sql.md).

- ``client.py`` turns requests into transactions, and decides whether a failed one can have taken effect.
- ``statements.py`` has the ways to read and write a row.
- ``dialects.py`` has what differs between PostgreSQL, MySQL and SQLite.
- ``adapter.py`` completes a client file that uses the client.
"""
