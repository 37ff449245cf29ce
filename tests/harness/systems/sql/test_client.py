"""The SQL client: what its statements do, and which failures it calls definite."""

import sqlite3

import pytest

from harness.errors import UsageError
from harness.planning.checker_options import options_of
from harness.planning.plan import make_plan
from harness.planning.promises import fitting_workloads
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from harness.systems.port import (
    KEY_DOES_NOT_EXIST,
    PRECONDITION_FAILED,
    TXN_CONFLICT,
    UNAVAILABLE,
    UNSERVED,
    UnusableClientError,
)
from harness.systems.sql.client import CREATE_TABLES
from harness.systems.sql.dialects import DIALECTS
from splitbrain.adapters import RefusedError, SqlClient, UnknownError, sql_dialect


class Breaking:
    """A connection and cursor that raises an error at one kind of statement, before or after executing it."""

    def __init__(self, path, client):
        self.db = sqlite3.connect(path, isolation_level=None)
        self.client = client

    def cursor(self):
        return self

    def execute(self, statement):
        word, error = self.client.breaks or ("\0", None)
        if statement.startswith(word):
            self.client.breaks = None
            raise error
        self.rows = self.db.execute(statement).fetchall()

    def fetchall(self):
        return self.rows

    def close(self):
        self.db.close()


class Client(SqlClient):
    dialect = "sqlite"
    breaks = None

    def connect(self, directory):
        return Breaking(directory / "db", self)


@pytest.fixture
def client(tmp_path):
    opened = Client()
    opened.open(tmp_path)
    opened.invoke({"type": CREATE_TABLES})
    yield opened
    opened.close()


def txn(client, *steps):
    return client.invoke({"type": "txn", "txn": [list(step) for step in steps]})


def read(client, key):
    return client.invoke({"type": "read", "key": key})


def test_every_way_to_append_and_read_gives_the_same_lists(client):
    sent = []
    for value in range(60):
        key = value // 3
        done = txn(client, ("append", key, value), ("r", key, None))
        assert done["txn"][1] == ["r", key, list(range(3 * key, value + 1))]
        sent += done["statements"]
    for way in (
        "ON CONFLICT",
        "UPDATE splitbrain",
        "WHERE id =",
        "WHERE copy =",
        "WHERE id >",
        "IMMEDIATE",
        "DELETE",
    ):
        assert any(way in statement for statement in sent), way


def test_the_same_request_sends_the_same_statements(client):
    steps = [("r", key, None) for key in range(10)]
    assert txn(client, *steps)["statements"] == txn(client, *steps)["statements"]


def test_registers_and_sets(client):
    assert read(client, 1) is None
    assert client.invoke({"type": "cas", "key": 1, "from": 1, "to": 2}) is False
    client.invoke({"type": "write", "key": 1, "value": 1})
    assert client.invoke({"type": "cas", "key": 1, "from": 1, "to": 2}) is True
    assert client.invoke({"type": "cas", "key": 1, "from": 1, "to": 3}) is False
    assert read(client, 1) == 2
    client.invoke({"type": "add", "element": 7})
    assert client.invoke({"type": "read"}) == [7]


def test_transfers_keep_the_total_and_reject_overdrafts(client):
    txn(client, ("w", 0, 28), ("w", 1, 0))
    for amount in range(1, 8):
        client.invoke({"type": "transfer", "from": 0, "to": 1, "amount": amount})
    for amount in range(1, 8):
        for giver, taker in ((0, 1), (1, 9)):
            with pytest.raises(RefusedError) as refusal:
                client.invoke({"type": "transfer", "from": giver, "to": taker, "amount": amount})
            assert refusal.value.code == PRECONDITION_FAILED
    assert (read(client, 0), read(client, 1)) == (0, 28)


def test_a_lost_connection_before_the_commit_is_definite_and_the_client_reconnects(client):
    client.breaks = "SELECT val", ConnectionResetError("gone")
    with pytest.raises(RefusedError):
        txn(client, ("w", 1, 5), ("r", 1, None))
    assert read(client, 1) is None


@pytest.mark.parametrize("error", [ConnectionResetError("gone"), sqlite3.OperationalError("disk I/O error")])
def test_a_failed_commit_or_single_statement_is_unknown(client, error):
    client.breaks = "COMMIT", error
    with pytest.raises(UnknownError):
        txn(client, ("w", 1, 5))
    client.breaks = "INSERT", error
    with pytest.raises(UnknownError):
        client.invoke({"type": "add", "element": 1})


def test_a_rejected_commit_is_definite_and_rolled_back(client):
    client.breaks = "COMMIT", error(sqlite_errorcode=5)
    with pytest.raises(RefusedError) as refusal:
        txn(client, ("w", 1, 5))
    assert refusal.value.code == TXN_CONFLICT
    assert read(client, 1) is None


def test_text_never_reaches_a_statement(client):
    for request in ({"type": "read", "key": "1 OR 1"}, {"type": "txn", "txn": [["w", 1, "2; --"]]}):
        with pytest.raises(RefusedError):
            client.invoke(request)


def test_a_damaged_list_is_returned_for_the_checker_to_reject(client):
    client.execute("INSERT INTO splitbrain_rows VALUES (1, 1, NULL, '1 2x')")
    assert read(client, 1) == [1, "2x"]


def test_a_database_that_cannot_be_opened_is_down(tmp_path):
    with pytest.raises(RefusedError) as refusal:
        Client().open(tmp_path / "missing")
    assert refusal.value.code == UNSERVED


def error(*arguments, **attributes):
    return type("Error", (Exception,), attributes)(*arguments)


@pytest.mark.parametrize(
    ("dialect", "raised", "code"),
    [
        ("postgresql", error(sqlstate="40001"), TXN_CONFLICT),
        ("postgresql", error(pgcode="40P01"), TXN_CONFLICT),
        ("postgresql", error({"C": "25006"}), UNAVAILABLE),
        ("postgresql", error(sqlstate="40003"), None),
        ("postgresql", error(sqlstate="57P01"), None),
        ("postgresql", error("closed"), None),
        ("mysql", error(1213, "deadlock"), TXN_CONFLICT),
        ("mysql", error(errno=1020), TXN_CONFLICT),
        ("mysql", error(2013, "lost"), None),
        ("mysql", error(1180, "during commit"), None),
        ("sqlite", error(sqlite_errorcode=517), TXN_CONFLICT),
        ("sqlite", error(result=5), TXN_CONFLICT),
        ("sqlite", error(sqlite_errorcode=1034), None),
        ("sqlite", error("database is locked"), None),
    ],
)
def test_only_documented_rejections_are_definite(dialect, raised, code):
    assert DIALECTS[dialect].rejection(raised) == code


def spec_of(tmp_path, body, **fields):
    file = tmp_path / "db.py"
    head = (
        "from splitbrain.adapters import SqlClient\nport = 1\ncommand = ['true']\nclass Client(SqlClient):\n"
    )
    file.write_text(head + "".join(f"    {line}\n" for line in body))
    return RunSpec(system=str(file), env="process", **fields)


CONNECT = "def connect(self, host, port): pass"


@pytest.mark.parametrize(
    ("isolation", "model", "has_bank"),
    [
        ("SERIALIZABLE", "serializable", True),
        ("repeatable read", "snapshot-isolation", True),
        ("read-committed", "read-committed", False),
    ],
)
def test_the_isolation_level_decides_what_is_checked(tmp_path, isolation, model, has_bank):
    spec = spec_of(tmp_path, [f"isolation = {isolation!r}", CONNECT], workload="txn-list-append")
    assert options_of(make_plan(spec))["model"] == model
    workloads = fitting_workloads(under_test(spec))
    assert "register" in workloads
    assert ("bank" in workloads) == has_bank


@pytest.mark.parametrize(
    ("declared", "nodes"),
    [
        ("{}", 1),
        ("{'may_fail': 0}", 1),
        ("{'may_fail': 1}", None),
        ("{'leads': lambda host, port: True}", None),  # data
        ("{'membership': __import__('splitbrain').Membership()}", None),
        ("{'may_fail': 1, 'nodes': 4}", 4),
    ],
)
def test_a_run_has_one_node_unless_the_file_describes_a_cluster(tmp_path, declared, nodes):
    spec = spec_of(tmp_path, [f"{CONNECT}\n__splitbrain__ = {declared}"])
    assert under_test(spec).run_defaults.get("nodes") == nodes


@pytest.mark.parametrize("promise", ["isolation", "consistency"])
def test_a_run_can_promise_another_level(tmp_path, promise):
    spec = spec_of(tmp_path, [CONNECT], workload="txn-list-append", promises={promise: "read-committed"})
    assert options_of(make_plan(spec))["model"] == "read-committed"


@pytest.mark.parametrize(
    ("body", "word"),
    [
        (["pass"], "connect"),
        (["isolation = 'strong'", CONNECT], "strong"),
        (["dialect = 'db2'", CONNECT], "db2"),
    ],
)
def test_a_mistake_in_the_class_is_rejected(tmp_path, body, word):
    with pytest.raises(UsageError, match=word):
        make_plan(spec_of(tmp_path, body))


def test_a_committed_update_is_unknown_if_its_rows_cannot_be_counted(client):
    client.invoke({"type": "write", "key": 1, "value": 1})
    client.breaks = "SELECT changes", error(sqlite_errorcode=5)
    with pytest.raises(UnknownError):
        client.invoke({"type": "cas", "key": 1, "from": 1, "to": 2})
    assert read(client, 1) == 2
    client.breaks = "SELECT changes", error(sqlite_errorcode=5)
    with pytest.raises(RefusedError):
        client.invoke({"type": "transfer", "from": 1, "to": 2, "amount": 1})
    assert read(client, 1) == 2


def test_a_deleted_key_is_absent_until_it_is_written_again(client):
    for value in range(8):
        client.invoke({"type": "write", "key": 1, "value": value})
        assert read(client, 1) == value
        client.invoke({"type": "delete", "key": 1})
        assert read(client, 1) is None
    with pytest.raises(RefusedError) as rejection:
        client.invoke({"type": "delete", "key": 1})
    assert rejection.value.code == KEY_DOES_NOT_EXIST


def amended(directory, **changes):
    opened = Client()
    opened.dialect = sql_dialect("sqlite", **changes)
    opened.open(directory)
    opened.invoke({"type": CREATE_TABLES})
    return opened


@pytest.mark.parametrize(
    ("changes", "word"), [({"reinserts": False}, "DELETE"), ({"on_conflict": None}, "CONFLICT")]
)
def test_a_dialect_can_do_without_a_way_to_write(client, tmp_path, changes, word):
    for writer, is_used in ((client, True), (amended(tmp_path, **changes), False)):
        done = [txn(writer, ("w", 1, value), ("r", 1, None)) for value in range(20)]
        assert [one["txn"][1][2] for one in done] == list(range(20))
        assert (word in str(done)) == is_used


@pytest.mark.parametrize(
    ("changes", "word"),
    [
        ({"count_changes": lambda _: -1}, "rowcount is -1"),
        ({"count_changes": lambda _: 0}, "rowcount is 0"),
        ({"count_changes": None}, "rowcount is None"),
        ({"isolate": "SET LEVEL {level}"}, "SET LEVEL SERIALIZABLE"),
        ({"tables": ["MAKE TABLE t"]}, "MAKE TABLE t"),
        ({"on_conflict": "OR ELSE"}, "OR ELSE"),
    ],
)
def test_a_dialect_that_does_not_fit_is_rejected_during_setup(tmp_path, changes, word):
    with pytest.raises(UnusableClientError, match=word):
        amended(tmp_path, **changes)


def test_a_driver_without_autocommit_is_rejected(tmp_path):
    class Implicit(Client):
        def connect(self, directory):
            connection = super().connect(directory)
            connection.db.isolation_level = "DEFERRED"
            return connection

    opened = Implicit()
    opened.open(tmp_path)
    with pytest.raises(UnusableClientError, match="autocommit"):
        opened.invoke({"type": CREATE_TABLES})


def test_the_setup_leaves_no_row(client):
    assert client.execute("SELECT * FROM splitbrain_rows") == []


@pytest.mark.parametrize(
    "changes", [{"begin": ["BEGIN"]}, {"begins": "BEGIN"}, {"begins": []}, {"rejection": 1}]
)
def test_a_wrong_amendment_is_rejected(changes):
    with pytest.raises(ValueError, match=next(iter(changes))):
        sql_dialect("mysql", **changes)


def test_an_error_names_its_statement(client):
    client.breaks = "INSERT", OSError("gone")
    with pytest.raises(UnknownError, match="INSERT INTO splitbrain_elements"):
        client.invoke({"type": "add", "element": 1})


def test_a_large_value_comes_back_whole(client):
    first, second = "1" + " \t" * 5000, "2" + "\t " * 5000
    client.invoke({"type": "write", "key": 1, "value": first})
    assert read(client, 1) == first
    assert client.invoke({"type": "cas", "key": 1, "from": first, "to": second})
    assert read(client, 1) == second
    with pytest.raises(RefusedError):
        client.invoke({"type": "write", "key": 1, "value": "1 ' --"})
