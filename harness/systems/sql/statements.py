"""The tables of the SQL client, and the different ways in which a transaction reads and writes their rows.

A database takes another path through its code for each way, and bugs hide in single paths. All keys and values are
integers, so they are written into the statements: no driver's parameter style is needed, and a report can quote them.
"""

from __future__ import annotations

from collections.abc import Sequence
from hashlib import blake2b
from typing import Any, TypeVar

from harness.systems.port import UnknownError
from harness.systems.sql.dialects import Dialect

T = TypeVar("T")

ROWS = "splitbrain_rows"
"""one row for each key: ``id`` and ``copy`` hold the key, ``val`` a number and ``list`` numbers joined by spaces"""
ELEMENTS = "splitbrain_elements"
"""one row for each element of the set"""
COLUMNS = "id BIGINT PRIMARY KEY, copy BIGINT NOT NULL, val BIGINT, list TEXT, UNIQUE (copy, id)"
TABLES = (
    f"CREATE TABLE IF NOT EXISTS {ROWS} ({COLUMNS})",
    f"CREATE TABLE IF NOT EXISTS {ELEMENTS} (element BIGINT PRIMARY KEY)",
)
CONDITIONS = ("id = {0}", "id = {0}", "copy = {0}", "id > {0} - 1 AND id < {0} + 1")
"""The ways to find a row: by primary key (the most likely), by a secondary index, and by a range."""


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

    def execute(self, statement: str) -> None:
        self.sent.append(statement)
        self._cursor.execute(statement)

    def query(self, statement: str) -> list[Any]:
        self.execute(statement)
        return list(self._cursor.fetchall())

    def begin(self) -> None:
        self.execute(self._choose(self._dialect.begins))

    def read(self, key: int) -> Any:
        """Return the number or the list of a key; None if it has no row.

        Several rows for one key, or a damaged list, become a value that was never written, which checkers reject.
        """
        rows = self.query(f"SELECT val, list FROM {ROWS} WHERE {self._condition(key)}")
        values = [number if text is None else _list_of(text) for number, text in rows]
        if len(values) > 1:
            return [f"{len(values)} rows: {values}"]
        return values[0] if values else None

    def write(self, key: int, value: int) -> None:
        self._upsert(key, "val", inserted=str(value), updated=str(value))

    def append(self, key: int, value: int) -> None:
        joined = self._dialect.concatenation.format(f"{ROWS}.list", f"' {value}'")
        self._upsert(key, "list", inserted=f"'{value}'", updated=joined)

    def compare_and_set(self, key: int, old: int, new: int) -> bool:
        if old == new:  # MySQL counts only the rows whose value has changed
            return bool(self.read(key) == old)
        return self._update(key, f"val = {new}", f" AND val = {old}")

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
        [byte] = blake2b(f"{self._choices} {self._request}".encode(), digest_size=1).digest()
        return ways[byte % len(ways)]

    def _toss(self) -> bool:
        return self._choose((True, False))

    def _condition(self, key: int) -> str:
        return self._choose(CONDITIONS).format(key)

    def _upsert(self, key: int, column: str, *, inserted: str, updated: str) -> None:
        """Set a column with one statement, or else with an UPDATE and, if that finds no row, an INSERT."""
        insert = f"INSERT INTO {ROWS} (id, copy, {column}) VALUES ({key}, {key}, {inserted})"
        if self._toss():
            self.execute(f"{insert} {self._dialect.on_conflict} {column} = {updated}")
        elif not self._update(key, f"{column} = {updated}"):
            self.execute(insert)

    def _update(self, key: int, assignment: str, condition: str = "") -> bool:
        """Update a key's row, and return whether that changed it."""
        self.execute(f"UPDATE {ROWS} SET {assignment} WHERE {self._condition(key)}{condition}")
        if self._dialect.count_changes is None:
            return bool(self._cursor.rowcount > 0)
        try:
            self._cursor.execute(self._dialect.count_changes)
            [(count,)] = self._cursor.fetchall()
        except Exception as e:  # even a rejection of this query does not undo the update
            raise UnknownError(f"cannot count the updated rows: {e}") from e
        return bool(count)


def _list_of(text: str) -> list[int | str]:
    return [int(word) if word.removeprefix("-").isdecimal() else word for word in text.split()]
