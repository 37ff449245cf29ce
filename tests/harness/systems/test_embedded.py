"""A client that runs inside the node: outcomes cross the connection, and faults hit the library."""

import logging
import os
import re
import signal
import socket
import socketserver
import subprocess
import sys
import warnings
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Barrier, Lock
from types import SimpleNamespace

import pytest

from harness.live.third_party.client_output import LOG_FILE, logging_to
from harness.systems import embedded
from harness.systems.embedded import Library, Session
from harness.systems.libraries import libraries_of
from harness.systems.port import RefusedError
from tests.command_line import refused
from tests.text import mentions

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


def test_each_version_of_the_client_file_has_the_same_module_name_in_the_node(call):
    names = set()
    for version in ("one", "two"):
        called = run(
            call, f"{IN_MEMORY}print('module', __name__, flush=True)  # {version}", "--time-limit", "0.5"
        )
        assert called.code == 0, called
        names.update(re.findall(r"module (\S+)", Path("store/latest/nodes/n0/stderr.log").read_text()))
    assert len(names) == 1


def test_a_command_is_rejected(call):
    refused(run(call, IN_MEMORY + "command = ['true']"), "command", "Embedded")


@pytest.fixture
def clock(monkeypatch):
    """Replace the node's clocks with ones that advance only when the test sets them."""
    clock = SimpleNamespace(now=0.0, cpu_s=0.0)
    clocks = SimpleNamespace(monotonic=lambda: clock.now, process_time=lambda: clock.cpu_s)
    monkeypatch.setattr(embedded, "time", clocks)
    return clock


@pytest.mark.parametrize(
    ("cpu_s", "later_s", "calls"),
    [(0.1, 0.3, 1), (0.1, 0.45, 2), (0.001, 0.01, 2), (9, 0.6, 2), (0.1, -60, 2)],
)
def test_a_costly_open_that_failed_is_repeated_after_a_pause(tmp_path, clock, cpu_s, later_s, calls):
    opened = []

    def fail(directory):
        opened.append(directory)
        clock.cpu_s += cpu_s
        raise RuntimeError("bad index")

    library = Library(fail, tmp_path)
    for now in (0, later_s):
        clock.now = now
        with pytest.raises(RefusedError, match="bad index"):
            library.handle()
    assert len(opened) == calls


@pytest.mark.usefixtures("clock")
def test_clients_that_wait_for_an_open_share_its_failure(tmp_path):
    clients = 4
    opened = []
    all_waiting = Barrier(clients)
    lock = Lock()

    class CrowdedLock:
        """Admits the first client only when all of them wait."""

        def __enter__(self):
            all_waiting.wait()
            lock.acquire()

        def __exit__(self, *_):
            lock.release()

    def fail(directory):
        opened.append(directory)
        raise RuntimeError("bad index")

    library = Library(fail, tmp_path)
    library._lock = CrowdedLock()
    with ThreadPoolExecutor(clients) as pool:
        attempts = [pool.submit(library.handle) for _ in range(clients)]
    assert all("bad index" in str(attempt.exception()) for attempt in attempts)
    assert len(opened) == 1


@pytest.mark.usefixtures("clock")
def test_a_library_is_opened_once_after_any_failures_and_then_closed(tmp_path):
    library = Library(lambda directory: (directory / "data").open(), tmp_path)
    with pytest.raises(RefusedError, match="FileNotFoundError"):
        library.handle()
    (tmp_path / "data").touch()
    handle = library.handle()
    assert library.handle() is handle
    library.close()
    assert handle.closed


def first_answer(open_once, directory):
    client = SimpleNamespace(open=lambda _handle: None)
    session = Session({"Client": lambda: client}, Library(open_once, directory))
    return session.answer({"workload": "g-set", "config": {"sync": "never"}})


def test_open_once_receives_the_config_if_it_asks(tmp_path):
    seen = []
    assert first_answer(lambda _, config: seen.append(config), tmp_path) == {"ok": {}}
    assert first_answer(lambda _, config="own": seen.append(config), tmp_path) == {"ok": {}}
    assert seen == [{"sync": "never"}, "own"]


def test_a_mistake_in_open_once_is_no_matter_of_unknown_errors(tmp_path):
    answer = first_answer(lambda _, sync: sync, tmp_path)
    assert mentions(answer["unusable"], "open_once", "TypeError", "sync")


def test_a_stop_leaves_a_connection_open_that_is_being_handed_over():
    accepted = []

    class Server(socketserver.TCPServer):
        timeout = 0

        def process_request(self, request, _address):
            accepted.append(request)
            os.kill(os.getpid(), signal.SIGTERM)

    handlers = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT)}
    try:
        with Server(("127.0.0.1", 0), None) as server, socket.create_connection(server.server_address):
            embedded._serve_until_stopped(server)
    finally:
        for number, handler in handlers.items():
            signal.signal(number, handler)
    with accepted[0] as connection:
        assert connection.fileno() >= 0


def test_the_imported_distributions_are_named_with_their_versions(tmp_path):
    (tmp_path / "db.py").write_text("import os, pytest\nfrom splitbrain.adapters import Embedded")
    assert libraries_of(tmp_path / "db.py") == [f"pytest {pytest.__version__}"]


@pytest.mark.filterwarnings("always")
def test_a_drivers_log_and_warnings_stay_with_the_run(tmp_path, capsys, monkeypatch):
    logger = logging.getLogger("driver")
    monkeypatch.setattr(logger, "propagate", False)  # to pytest's handlers
    with logging_to(tmp_path):
        logger.warning("rollback failed")
        warnings.warn("100% unsafe fork", stacklevel=1)
    logged = (tmp_path / LOG_FILE).read_text()
    assert "rollback failed" in logged
    assert "100% unsafe fork" in logged
    assert not capsys.readouterr().err


HANGING = """
import ctypes, sqlite3
from splitbrain.adapters import Embedded
__splitbrain__ = {"workloads": ["g-set"], "open_once": lambda directory: set()}
def deadlock():
    while True:
        ctypes.PyDLL(None).sleep(100)  # holds the GIL
class Client(Embedded):
    def open(self, elements): self.elements = elements
    def close(self): pass
    def invoke(self, op):
        if len(self.elements) > 5:
            deadlock()
        return set(self.elements) if op["type"] == "read" else self.elements.add(op["element"])
"""


@pytest.mark.nightly
def test_the_issue_of_a_hang_has_the_library_the_error_and_the_stacks(call):
    assert run(call, HANGING, "--time-limit", "2").code == 1
    assert call("export", "latest", "--issue", "-o", "issue").code == 0
    issue = Path("issue/issue.md").read_text()
    assert issue.startswith("# SQLite 3.")
    assert "in deadlock" in issue
    assert "## Errors that" in issue
    assert "sys.path" not in issue


def test_a_node_starts_without_loading_the_checkers():
    code = "import sys, harness.systems.embedded; sys.exit('checkers' in sys.modules)"
    assert subprocess.run([sys.executable, "-c", code], check=False).returncode == 0
