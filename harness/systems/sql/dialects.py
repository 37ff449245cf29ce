"""What differs between the SQL of PostgreSQL, MySQL and SQLite, and between the errors of their drivers."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import Any, get_type_hints

import msgspec

from harness.errors import nearest
from harness.systems.port import TXN_CONFLICT, UNAVAILABLE

SERIALIZABLE = "serializable"
LEVELS = {
    "read uncommitted": "read-uncommitted",
    "read committed": "read-committed",
    "repeatable read": "snapshot-isolation",
    SERIALIZABLE: "serializable",
}
"""An isolation level of SQL -> the model that transactions are checked against. PostgreSQL and InnoDB both implement
repeatable read with snapshots, which allow write skew.
"""
ROWS = "splitbrain_rows"
"""One row for each key: ``id`` and ``copy`` hold the key, and ``val`` a number. ``list`` holds numbers joined by
spaces, or the padding of a large ``val``.
"""
ELEMENTS = "splitbrain_elements"
"""one row for each element of the set"""
AMEND = "amend Client.dialect with sql_dialect()"


def _tables(text_type: str) -> tuple[str, ...]:
    columns = f"id BIGINT PRIMARY KEY, copy BIGINT NOT NULL, val BIGINT, list {text_type}, UNIQUE (copy, id)"
    return (
        f"CREATE TABLE IF NOT EXISTS {ROWS} ({columns})",
        f"CREATE TABLE IF NOT EXISTS {ELEMENTS} (element BIGINT PRIMARY KEY)",
    )


class Dialect(msgspec.Struct, frozen=True, kw_only=True):
    """The statements and errors of one family of databases."""

    drivers: tuple[str, ...]
    """the top-level modules of the drivers that speak it"""
    isolate: str | None
    """the statement that sets a session's isolation ``{level}``; None if every transaction is serializable"""
    tuning: tuple[str, ...]
    """statements that shorten the waits for locks. A database may reject them"""
    begins: tuple[str, ...]
    """the ways to begin a transaction"""
    on_conflict: str | None
    """the clause that makes an INSERT update an existing row; the assignments follow it. None if there is none"""
    concatenation: str
    """the expression that joins the texts ``{0}`` and ``{1}``"""
    count_changes: str | Callable[[Any], int] | None
    """How to count the rows that the last statement changed: by a query, or by a function of the cursor. None: the
    cursor's ``rowcount`` has the number.
    """
    maintenance: tuple[str, ...]
    """the statements with which operators checkpoint, compact and analyze a database"""
    rejection: Callable[[Exception], int | None]
    """returns Maelstrom's error code if the error says that the statement had no effect, and otherwise None"""
    tables: tuple[str, ...] = _tables("TEXT")
    """the statements that create the tables, unless they exist"""
    reinserts: bool = True
    """whether a transaction may delete a row and insert it again"""


POSTGRESQL_REJECTIONS = {
    "40001": TXN_CONFLICT,  # serialization_failure
    "40P01": TXN_CONFLICT,  # deadlock_detected
    "23505": TXN_CONFLICT,  # unique_violation
    "55P03": TXN_CONFLICT,  # lock_not_available
    "25006": UNAVAILABLE,  # read_only_sql_transaction
    "0A000": UNAVAILABLE,  # feature_not_supported: a serializable transaction on a standby
    "42P01": UNAVAILABLE,  # undefined_table
}
"""By SQLSTATE. Class 40 is not listed as a whole, because 40003 means that the outcome is unknown."""

MYSQL_REJECTIONS = {
    1020: TXN_CONFLICT,  # ER_CHECKREAD: the row has changed since the snapshot
    1062: TXN_CONFLICT,  # ER_DUP_ENTRY
    1205: TXN_CONFLICT,  # ER_LOCK_WAIT_TIMEOUT
    1213: TXN_CONFLICT,  # ER_LOCK_DEADLOCK
    1146: UNAVAILABLE,  # ER_NO_SUCH_TABLE
    1290: UNAVAILABLE,  # ER_OPTION_PREVENTS_STATEMENT: the server is read-only
    1792: UNAVAILABLE,  # ER_CANT_EXECUTE_IN_READ_ONLY_TRANSACTION
}
"""By error number. The client library's own errors, such as 2013 (connection lost), say nothing about the outcome."""

SQLITE_REJECTIONS = {
    5: TXN_CONFLICT,  # SQLITE_BUSY
    6: TXN_CONFLICT,  # SQLITE_LOCKED
    19: TXN_CONFLICT,  # SQLITE_CONSTRAINT
    8: UNAVAILABLE,  # SQLITE_READONLY
}
"""By primary result code. After SQLITE_IOERR or SQLITE_FULL, a commit may still be in the log."""
PRIMARY_CODE = 0xFF
"""the bits of an extended result code that hold the primary one"""


def _postgresql_rejection(error: Exception) -> int | None:
    state = getattr(error, "sqlstate", None) or getattr(error, "pgcode", None)  # psycopg, psycopg2
    if state is None and error.args and isinstance(error.args[0], Mapping):  # pg8000
        state = error.args[0].get("C")
    return POSTGRESQL_REJECTIONS.get(str(state))


def _mysql_rejection(error: Exception) -> int | None:
    number = getattr(error, "errno", None)  # MySQL's and MariaDB's connectors
    if number is None and error.args:  # PyMySQL, mysqlclient
        number = error.args[0]
    if isinstance(error, OSError) or not isinstance(number, int):
        return None
    return MYSQL_REJECTIONS.get(number)


def _sqlite_rejection(error: Exception) -> int | None:
    code = getattr(error, "sqlite_errorcode", None) or getattr(error, "result", None)  # sqlite3, apsw
    if isinstance(code, int):
        return SQLITE_REJECTIONS.get(code & PRIMARY_CODE)
    # Turso has no codes, and can say "database is locked" about a statement that it has committed.
    return None


DIALECTS = {
    "postgresql": Dialect(
        drivers=("psycopg", "psycopg2", "pg8000"),
        isolate="SET SESSION CHARACTERISTICS AS TRANSACTION ISOLATION LEVEL {level}",
        tuning=("SET deadlock_timeout = '10ms'",),
        begins=("BEGIN",),
        on_conflict="ON CONFLICT (id) DO UPDATE SET",
        concatenation="{0} || {1}",
        count_changes=None,
        maintenance=(
            "CHECKPOINT",
            "ANALYZE splitbrain_rows, splitbrain_elements",
            "VACUUM splitbrain_rows, splitbrain_elements",
            "VACUUM FREEZE splitbrain_rows, splitbrain_elements",
            "VACUUM FULL splitbrain_rows, splitbrain_elements",
            "REINDEX TABLE splitbrain_rows",
            "REINDEX TABLE CONCURRENTLY splitbrain_rows",
        ),
        rejection=_postgresql_rejection,
    ),
    "mysql": Dialect(
        drivers=("pymysql", "MySQLdb", "mysql", "mariadb"),
        isolate="SET SESSION TRANSACTION ISOLATION LEVEL {level}",
        tuning=("SET SESSION innodb_lock_wait_timeout = 1",),
        begins=("BEGIN",),
        on_conflict="ON DUPLICATE KEY UPDATE",
        concatenation="CONCAT({0}, {1})",
        count_changes=None,
        maintenance=(
            "ANALYZE TABLE splitbrain_rows, splitbrain_elements",
            "OPTIMIZE TABLE splitbrain_rows, splitbrain_elements",
            "FLUSH TABLES",
            "FLUSH LOGS",
        ),
        rejection=_mysql_rejection,
        tables=_tables("MEDIUMTEXT"),
    ),
    "sqlite": Dialect(
        drivers=("sqlite3", "apsw", "turso"),
        isolate=None,
        tuning=("PRAGMA busy_timeout = 200",),
        begins=("BEGIN", "BEGIN IMMEDIATE"),
        on_conflict="ON CONFLICT (id) DO UPDATE SET",
        concatenation="{0} || {1}",
        count_changes="SELECT changes()",
        maintenance=(
            "PRAGMA wal_checkpoint(PASSIVE)",
            "PRAGMA wal_checkpoint(FULL)",
            "PRAGMA wal_checkpoint(RESTART)",
            "PRAGMA wal_checkpoint(TRUNCATE)",
            "VACUUM",
            "REINDEX",
            "ANALYZE",
        ),
        rejection=_sqlite_rejection,
    ),
}


def sql_dialect(name: str, **changes: Any) -> Dialect:
    """Return the dialect ``postgresql``, ``mysql`` or ``sqlite`` with other values for some fields (docs/sql.md).

    Raises ValueError for an unknown name or field, or a value of the wrong type.
    """
    if name not in DIALECTS:
        raise ValueError(f"sql_dialect: expected one of {', '.join(DIALECTS)}, got {name!r}")
    checked = {field: _checked(field, value) for field, value in changes.items()}
    dialect = msgspec.structs.replace(DIALECTS[name], **checked)
    if not dialect.begins:
        raise ValueError("sql_dialect: begins: expected at least one statement")
    return dialect


def _checked(field: str, value: Any) -> Any:
    types = get_type_hints(Dialect) | {"count_changes": str | None}
    if field not in types:
        raise ValueError(f"sql_dialect: unknown field {field!r}{nearest(field, types)}")
    if field in ("count_changes", "rejection") and callable(value):
        return value
    try:
        return msgspec.convert(value, types[field])
    except msgspec.ValidationError as e:
        raise ValueError(f"sql_dialect: {field}: {e}") from e


def dialect_of(connection: Any) -> Dialect | None:
    """Return the dialect of a connection's driver; None if the driver is unknown."""
    modules = {ancestor.__module__.partition(".")[0] for ancestor in type(connection).__mro__}
    for dialect in DIALECTS.values():
        if not modules.isdisjoint(dialect.drivers):
            return dialect
    return None


def level_of(isolation: object) -> str:
    """Return an isolation level as ``LEVELS`` spells it. Raises ValueError for an unknown one."""
    level = str(isolation).lower().replace("-", " ").replace("_", " ")
    if level not in LEVELS:
        raise ValueError(
            f"Client.isolation: expected one of {', '.join(map(repr, LEVELS))}, got {isolation!r}"
        )
    return level
