"""The different ways in which the SQL client reads, writes and deletes rows.

A database takes another path through its code for each way, and bugs hide in single paths. All keys and values are
integers, so they are written into the statements: no driver's parameter style is needed, and a report can quote them.

Rows are found by primary key, by a secondary index or by a range. They are written by an upsert, or by an UPDATE and
then an INSERT, and some transactions delete and insert them. The choice depends only on the request, so a replay
sends the same statements.
"""

from __future__ import annotations

import re
from collections.abc import Sequence
from contextlib import suppress
from hashlib import blake2b
from typing import Any, TypeVar

from harness.systems.port import UnknownError, UnusableClientError
from harness.systems.sql.dialects import AMEND, ELEMENTS, ROWS, Dialect

T = TypeVar("T")

CONDITIONS = ("id = {0}", "id = {0}", "copy = {0}", "id > {0} - 1 AND id < {0} + 1")
"""The ways to find a row: by primary key (the most likely), by a secondary index, and by a range."""
REINSERTS_ONE_IN = 4
"""one in this many transactions deletes the rows that it writes, and inserts them again"""
PADDED = re.compile(r"(-?[0-9]+)([ \t]+)")
"""an integer that the run option ``value_bytes`` has made large"""
SPARE_KEY = -(2**31) + 1
"""a key that no workload uses"""


def is_value(value: object) -> bool:
    """Return whether a row can hold a register's value."""
    return isinstance(value, int) or (isinstance(value, str) and PADDED.fullmatch(value) is not None)


class Statements:
    """Executes the statements of one request on a cursor, and keeps their text in ``sent``.

    The ways depend only on the text of the ``request``, so that a replay sends the same statements.
    ``may_rewrite`` says whether a value may be read and then written back, which needs a level that prevents lost
    updates.
    """

    def __init__(self, cursor: Any, dialect: Dialect, request: str, *, may_rewrite: bool) -> None:
        self.sent: list[str] = []
        self._cursor = cursor
        self._dialect = dialect
        self._request = request
        self._choices = 0
        self._may_rewrite = may_rewrite
        self._reinserts = False

    def execute(self, statement: str) -> None:
        self.sent.append(statement)
        self._cursor.execute(statement)

    def query(self, statement: str) -> list[Any]:
        self.execute(statement)
        return list(self._cursor.fetchall())

    def check_driver(self) -> None:
        """Raise UnusableClientError unless the driver counts changed rows, and is in autocommit mode."""
        row = f"id = {SPARE_KEY}"
        delete = f"DELETE FROM {ROWS} WHERE {row}"
        self.execute(delete)  # an earlier attempt may have left it
        insert = _insert(SPARE_KEY, {"val": "0"})
        on_conflict = self._dialect.on_conflict
        self.execute(insert if on_conflict is None else f"{insert} {on_conflict} val = 0")
        if not self._changes(f"UPDATE {ROWS} SET val = 1 WHERE {row}"):
            raise _uncounted(0)
        with suppress(Exception):  # there should be no transaction
            self.execute("ROLLBACK")
        if not self._changes(delete):
            raise UnusableClientError(
                "a ROLLBACK undid a statement outside a transaction; expected connect() to return a connection "
                "in autocommit mode"
            )

    def begin(self, *, may_reinsert: bool) -> None:
        self._reinserts = may_reinsert and self._hashed("reinsert") % REINSERTS_ONE_IN == 0
        self.execute(self._choose(self._dialect.begins))

    def read(self, key: int) -> Any:
        """Return the number or the list of a key; None if it has no row.

        Several rows for one key, or a damaged list, become a value that was never written, which checkers reject.
        """
        rows = self.query(f"SELECT val, list FROM {ROWS} WHERE {self._condition(key)}")
        values = [_value_of(number, text) for number, text in rows]
        if len(values) > 1:
            return [f"{len(values)} rows: {values}"]
        return values[0] if values else None

    def write(self, key: int, value: int | str) -> None:
        columns = _columns(value)
        if self._reinserts:
            self._reinsert(key, columns)
        else:
            self._upsert(key, inserted=columns, updated=columns)

    def delete(self, key: int) -> bool:
        """Delete a key's row, and return whether there was one."""
        return self._changes(f"DELETE FROM {ROWS} WHERE {self._condition(key)}")

    def append(self, key: int, value: int) -> None:
        joined = self._dialect.concatenation.format(f"{ROWS}.list", f"' {value}'")
        self._upsert(key, inserted={"list": f"'{value}'"}, updated={"list": joined})
        if not self._reinserts:
            return
        # The transaction has just written the row, so no isolation level lets this copy lose another's append.
        elements = self.read(key)
        if isinstance(elements, list) and all(isinstance(element, int) for element in elements):
            self._reinsert(key, {"list": f"'{' '.join(map(str, elements))}'"})

    def compare_and_set(self, key: int, old: int | str, new: int | str) -> bool:
        if old == new:  # MySQL counts only the rows whose value has changed
            return bool(self.read(key) == old)
        return self._update(key, _assignments(_columns(new)), f" AND val = {int(old)}")

    def withdraw(self, account: int, amount: int) -> bool:
        """Take ``amount`` from an account, unless it has less."""
        if not self._rewrites():
            return self._update(account, f"val = val - {amount}", f" AND val >= {amount}")
        balance = self.read(account)
        if not isinstance(balance, int) or balance < amount:
            return False
        return self._update(account, f"val = {balance - amount}")

    def deposit(self, account: int, amount: int) -> bool:
        """Add ``amount`` to an account, unless it does not exist."""
        if not self._rewrites():
            return self._update(account, f"val = val + {amount}")
        balance = self.read(account)
        return isinstance(balance, int) and self._update(account, f"val = {balance + amount}")

    def add(self, element: int) -> None:
        self.execute(f"INSERT INTO {ELEMENTS} VALUES ({element})")

    def elements(self) -> list[int]:
        return [element for (element,) in self.query(f"SELECT element FROM {ELEMENTS}")]

    def _rewrites(self) -> bool:
        return self._may_rewrite and self._toss()

    def _choose(self, ways: Sequence[T]) -> T:
        self._choices += 1
        return ways[self._hashed(self._choices) % len(ways)]

    def _hashed(self, choice: int | str) -> int:
        [byte] = blake2b(f"{choice} {self._request}".encode(), digest_size=1).digest()
        return byte

    def _toss(self) -> bool:
        return self._choose((True, False))

    def _condition(self, key: int) -> str:
        return self._choose(CONDITIONS).format(key)

    def _upsert(self, key: int, *, inserted: dict[str, str], updated: dict[str, str]) -> None:
        """Set columns with one statement, or else with an UPDATE and, if that finds no row, an INSERT."""
        insert = _insert(key, inserted)
        if self._toss() and self._dialect.on_conflict is not None:
            self.execute(f"{insert} {self._dialect.on_conflict} {_assignments(updated)}")
        elif not self._update(key, _assignments(updated)):
            self.execute(insert)

    def _reinsert(self, key: int, columns: dict[str, str]) -> None:
        self.delete(key)
        self.execute(_insert(key, columns))

    def _update(self, key: int, assignment: str, condition: str = "") -> bool:
        """Update a key's row, and return whether that changed it."""
        return self._changes(f"UPDATE {ROWS} SET {assignment} WHERE {self._condition(key)}{condition}")

    def _changes(self, statement: str) -> bool:
        """Execute a statement, and return whether it changed a row."""
        self.execute(statement)
        try:
            count = self._count_changes()
        except Exception as e:  # even a rejection of this query does not undo the statement
            raise UnknownError(f"cannot count the changed rows: {e}") from e
        if not isinstance(count, int) or count < 0:
            raise _uncounted(count)
        return count > 0

    def _count_changes(self) -> object:
        how = self._dialect.count_changes
        if how is None:
            return getattr(self._cursor, "rowcount", None)
        if callable(how):
            return how(self._cursor)
        self._cursor.execute(how)
        [(count,)] = self._cursor.fetchall()
        return int(count)


def _uncounted(count: object) -> UnusableClientError:
    return UnusableClientError(
        f"the driver's rowcount is {count!r}; expected the number of changed rows. To set `count_changes`, {AMEND}"
    )


def _columns(value: int | str) -> dict[str, str]:
    """Return the columns that hold a register's value, each with its SQL literal."""
    if isinstance(value, str) and (padded := PADDED.fullmatch(value)):
        return {"val": padded[1], "list": f"'{padded[2]}'"}
    return {"val": str(int(value))}


def _insert(key: int, columns: dict[str, str]) -> str:
    return f"INSERT INTO {ROWS} (id, copy, {', '.join(columns)}) VALUES ({key}, {key}, {', '.join(columns.values())})"


def _assignments(columns: dict[str, str]) -> str:
    return ", ".join(f"{column} = {value}" for column, value in columns.items())


def _value_of(number: int | None, text: str | None) -> Any:
    if text is None:
        return number
    if number is not None and text.isspace():
        return f"{number}{text}"
    return [int(word) if word.removeprefix("-").isdecimal() else word for word in text.split()]
