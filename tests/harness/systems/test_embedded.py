"""A client that runs inside the node: outcomes cross the connection, and faults hit the library."""

from pathlib import Path

import pytest

from tests.command_line import refused

SKEWED = '''
import sqlite3
from splitbrain.adapters import Embedded, SqlClient

class Cursor:
    """Ignores transactions, and sleeps so that they overlap."""
    def __init__(self, db):
        self.db = db
    def execute(self, statement):
        __import__("time").sleep(0.002)
        self.rows = [] if statement.startswith(("BEGIN", "COMMIT")) else self.db.execute(statement).fetchall()
    def fetchall(self):
        return self.rows
    def cursor(self):
        return self

class Client(SqlClient, Embedded):
    dialect = "sqlite"
    def connect(self, directory):
        db = sqlite3.connect(directory / "db", isolation_level=None)
        db.execute("PRAGMA synchronous = OFF")
        return Cursor(db)
'''
IN_MEMORY = """
from splitbrain.adapters import Embedded
__splitbrain__ = {"workloads": ["g-set"]}
elements = set()
class Client(Embedded):
    def open(self, directory): pass
    def close(self): pass
    def invoke(self, op):
        return set(elements) if op["type"] == "read" else elements.add(op["element"])
"""


def run(call, text, *flags):
    Path("db.py").write_text(text)
    return call("test", "--system", "./db.py", *flags)


@pytest.mark.nightly
def test_a_kill_hits_the_library(call):
    called = run(call, IN_MEMORY, "--nemesis", "kill", "--interval", "1", "--time-limit", "4")
    assert called.code == 1, called
    assert "lost" in called.out


@pytest.mark.nightly
def test_the_report_shows_the_statements_of_a_cycle(call):
    load = ("--rate", "1000", "--concurrency", "8", "--time-limit", "3")
    called = run(call, SKEWED, "--workload", "txn-list-append", *load)
    assert called.code == 1, called
    page = Path("store/latest/report.html").read_text()
    assert "-- T2" in page
    assert "FROM splitbrain_rows" in page


def test_a_bug_in_the_client_is_named_with_its_line(call):
    called = run(call, IN_MEMORY.replace("set(elements)", "elemnts"), "--time-limit", "1")
    assert called.code != 0
    assert "elemnts" in called.out + called.err
    assert "db.py, line 9" in called.out + called.err


def test_a_command_is_rejected(call):
    refused(run(call, IN_MEMORY + "command = ['true']"), "command", "Embedded")
