"""``SqlClient``: serves the register, store, set, bank and transaction workloads with SQL statements."""

from __future__ import annotations

from collections.abc import Callable
from contextlib import suppress
from textwrap import shorten
from typing import Any, TypeVar

from harness.systems.port import (
    KEY_DOES_NOT_EXIST,
    NOT_SUPPORTED,
    PRECONDITION_FAILED,
    STATEMENT,
    UNAVAILABLE,
    UNSERVED,
    RefusedError,
    RequestError,
    UnknownError,
    UnusableClientError,
)
from harness.systems.sql.dialects import AMEND, DIALECTS, SERIALIZABLE, Dialect, dialect_of, level_of
from harness.systems.sql.statements import Statements, is_value
from splitbrain_io.client_errors import CANNOT_OPEN

T = TypeVar("T")

CREATE_TABLES = "create_tables"
"""the request with which the harness sets a cluster up"""
PREVENT_LOST_UPDATES = ("repeatable read", SERIALIZABLE)
STATEMENT_CHARS = 200
MISTAKES = (NameError, AttributeError, TypeError, ImportError, NotImplementedError, UnusableClientError)
"""exceptions of ``connect`` that show a mistake in the client file, and not a database that is down"""


class SqlClient:
    """The base class of a ``Client`` for a SQL database. A subclass defines ``connect``.

    A request that fails before its COMMIT is sent has had no effect, because the transaction is then rolled back or
    its connection is closed. If the COMMIT or a statement outside a transaction fails, the outcome is unknown, unless
    the dialect knows the error as a rejection.
    """

    isolation = SERIALIZABLE
    """the isolation level that sessions ask for, and that transactions are checked against"""
    dialect: str | Dialect | None = None
    """``postgresql``, ``mysql``, ``sqlite`` or a result of ``sql_dialect``; None: the one that the driver speaks"""

    def connect(self, *where: Any) -> Any:
        """Return a new DB-API connection. The arguments are a host and port, or an embedded database's directory."""
        raise NotImplementedError("a SqlClient must define connect(self, host, port)")

    def open(self, *where: Any) -> None:
        self._where = where
        self._request = ""
        self._level = level_of(self.isolation)
        self._connection: Any = None
        self._connect()

    def close(self) -> None:
        connection = self._connection
        self._connection = None
        if connection is not None:
            with suppress(Exception):  # drivers complain if the connection is broken already
                connection.close()

    def execute(self, statement: str) -> list[Any]:
        """Execute a statement of your own outside a transaction, and return its rows."""

        def run(sql: Statements) -> list[Any]:
            sql.execute(statement)
            with suppress(Exception):  # DB-API raises an error if a statement has no result set
                return list(self._cursor.fetchall())
            return []

        return self._alone(run)

    def usual_maintenance(self) -> tuple[str, ...]:
        """Return the statements of the dialect's maintenance operations. The client must be open."""
        return self._dialect.maintenance

    def invoke(self, op: dict[str, Any]) -> Any:
        self._request = repr(op)
        match op:
            case {"type": "txn", "txn": steps}:
                return self._txn(steps)
            case {"type": "read", "key": int(key)}:
                return self._alone(lambda sql: sql.read(key))
            case {"type": "write", "key": int(key), "value": value} if is_value(value):
                return self._alone(lambda sql: sql.write(key, value))
            case {"type": "cas", "key": int(key), "from": old, "to": new} if is_value(old) and is_value(new):
                return self._alone(lambda sql: sql.compare_and_set(key, old, new))
            case {"type": "delete", "key": int(key)}:
                return self._delete(key)
            case {"type": "read"} if "key" not in op:
                return self._alone(Statements.elements)
            case {"type": "add", "element": int(element)}:
                return self._alone(lambda sql: sql.add(element))
            case {"type": "transfer", "from": int(giver), "to": int(taker), "amount": int(amount)}:
                return self._transfer(giver, taker, amount)
            case {"type": kind} if kind == CREATE_TABLES:
                return self._create_tables()
        raise RefusedError(NOT_SUPPORTED, f"the SQL client does not serve {op}; keys and values are integers")

    def _create_tables(self) -> None:
        def run(sql: Statements) -> None:
            try:
                for statement in self._dialect.tables:
                    sql.execute(statement)
                with suppress(Exception):  # without autocommit, the check's ROLLBACK would drop the tables
                    sql.execute("COMMIT")
                sql.check_driver()
            except Exception as e:
                _reject_bad_syntax(e, sql.sent)
                raise

        self._alone(run)

    def _delete(self, key: int) -> None:
        if not self._alone(lambda sql: sql.delete(key)):
            raise RefusedError(KEY_DOES_NOT_EXIST, f"key {key} has no row")

    def _txn(self, steps: list[Any]) -> dict[str, Any]:
        def run(sql: Statements) -> dict[str, Any]:
            done = [_step(sql, step) for step in steps]
            return {"txn": done, "statements": sql.sent}

        return self._in_transaction(run)

    def _transfer(self, giver: int, taker: int, amount: int) -> dict[str, Any]:
        def run(sql: Statements) -> dict[str, Any]:
            if not sql.withdraw(giver, amount):
                raise RefusedError(PRECONDITION_FAILED, f"account {giver} has less than {amount}")
            if not sql.deposit(taker, amount):
                raise RefusedError(PRECONDITION_FAILED, f"account {taker} does not exist")
            return {"statements": sql.sent}

        return self._in_transaction(run)

    def _alone(self, run: Callable[[Statements], T]) -> T:
        """Run statements that commit themselves. At most one of them may change anything."""
        sql = self._statements()
        try:
            return run(sql)
        except Exception as e:
            raise self._failure(e, sql, may_have_committed=True) from e

    def _in_transaction(self, run: Callable[[Statements], T]) -> T:
        sql = self._statements()
        is_committing = False
        try:
            sql.begin(may_reinsert=self._dialect.reinserts and self._level != "read uncommitted")
            result = run(sql)
            is_committing = True
            sql.execute("COMMIT")
        except Exception as e:
            failure = self._failure(e, sql, may_have_committed=is_committing)
            self._roll_back()
            if isinstance(failure, RequestError):
                failure.after(sql.sent)
            raise failure from e
        return result

    def _failure(self, error: Exception, sql: Statements, *, may_have_committed: bool) -> Exception:
        """Return the exception that reports a driver's error. Drop the connection unless it was a rejection."""
        if isinstance(error, RefusedError):
            return RefusedError(error.code, str(error))
        if isinstance(error, UnusableClientError):
            return UnusableClientError(str(error))
        text = _describe(error, sql.sent)
        code = None if isinstance(error, UnknownError) else self._dialect.rejection(error)
        if code is not None:
            return RefusedError(code, text)
        self.close()
        return UnknownError(text) if may_have_committed else RefusedError(UNAVAILABLE, text)

    def _roll_back(self) -> None:
        if self._connection is None:
            return
        try:
            self._cursor.execute("ROLLBACK")
        except Exception:  # noqa: BLE001  closing the connection rolls back too
            self.close()

    def _statements(self) -> Statements:
        if self._connection is None:
            self._connect()
        may_rewrite = self._level in PREVENT_LOST_UPDATES
        return Statements(self._cursor, self._dialect, self._request, may_rewrite=may_rewrite)

    def _connect(self) -> None:
        """Open a connection and set its session up. Raises RefusedError if the database does not let us."""
        sent: list[str] = []
        try:
            self._connection = self.connect(*self._where)
            self._dialect = self._dialect_in_use()
            self._start_session(sent)
        except MISTAKES:
            self.close()
            raise
        except Exception as e:
            self.close()
            _reject_bad_syntax(e, sent)
            raise RefusedError(UNSERVED, f"{CANNOT_OPEN}{_describe(e, sent)}") from e

    def _dialect_in_use(self) -> Dialect:
        if not hasattr(self._connection, "cursor"):
            raise TypeError(f"connect() returned {self._connection!r}; expected a DB-API connection")
        if isinstance(self.dialect, Dialect):
            return self.dialect
        dialect = dialect_of(self._connection) if self.dialect is None else DIALECTS.get(self.dialect)
        if dialect is None:
            driver = type(self._connection).__module__
            raise TypeError(f"set Client.dialect to one of {', '.join(DIALECTS)} for the driver {driver}")
        return dialect

    def _start_session(self, sent: list[str]) -> None:
        """Set the session up, and note in ``sent`` the statement that must succeed."""
        _use_autocommit(self._connection)
        self._cursor = self._connection.cursor()
        if self._dialect.isolate is not None:
            sent.append(self._dialect.isolate.format(level=self._level.upper()))
            self._cursor.execute(sent[-1])
        for statement in self._dialect.tuning:
            with suppress(Exception):
                self._cursor.execute(statement)
                self._cursor.fetchall()


def _step(sql: Statements, step: Any) -> list[Any]:
    """Perform one micro-operation of a transaction, and return it with the value that it read or wrote."""
    match step:
        case ["r", int(key), _]:
            return ["r", key, sql.read(key)]
        case ["w", int(key), int(value)]:
            sql.write(key, value)
        case ["append", int(key), int(value)]:
            sql.append(key, value)
        case _:
            raise RefusedError(NOT_SUPPORTED, f"expected r, w or append with integers, got {step!r}")
    return list(step)


def _use_autocommit(connection: Any) -> None:
    """Stop a driver from beginning transactions by itself. DB-API leaves it to each driver how that is done."""
    if hasattr(connection, "commit"):
        connection.commit()  # ``connect`` may have executed statements
    switch = getattr(connection, "autocommit", None)
    if callable(switch):  # PyMySQL, mysqlclient
        switch(True)
    elif switch is not None:
        connection.autocommit = True
    elif hasattr(connection, "isolation_level"):  # sqlite3 before Python 3.12
        connection.isolation_level = None


def _reject_bad_syntax(error: Exception, sent: list[str]) -> None:
    """Raise UnusableClientError if the database cannot parse the last statement of the setup, as no retry helps."""
    if sent and ("syntax" in str(error).lower() or type(error).__name__.startswith("NotImplemented")):
        raise UnusableClientError(
            f"{_describe(error, sent)}; if the database needs other SQL, {AMEND}"
        ) from error


def _describe(error: Exception, sent: list[str]) -> str:
    """Return a driver's error in one line, with the last of the statements that were ``sent``."""
    statement = f"{STATEMENT}{shorten(sent[-1], STATEMENT_CHARS)}" if sent else ""
    first_line = str(error).strip().partition("\n")[0]
    return f"{type(error).__name__}: {first_line}{statement}"
