"""A stand-in database and API. The API's environment chooses which of the usual mistakes it makes."""

import os
import signal
import socket
import socketserver
import sys
import threading
import time
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

MISTAKE = os.environ.get("MISTAKE", "")
RAN = Path("/tmp/ran")


class Echo(socketserver.StreamRequestHandler):
    def handle(self) -> None:
        for line in self.rfile:
            self.wfile.write(line)


class Pool:
    """One connection to the database, which is opened again after an error."""

    def __init__(self) -> None:
        self.host = socket.gethostbyname("db") if MISTAKE == "resolves-once" else "db"
        self.lock = threading.Lock()
        self.connection: socket.socket | None = None

    def query(self) -> None:
        with self.lock:
            try:
                self.connection = self.connection or socket.create_connection((self.host, 9000), 1)
                self.connection.settimeout(None if MISTAKE == "no-timeout" else 1)
                self.connection.sendall(b"ping\n")
                if not self.connection.recv(99):
                    raise ConnectionError
            except OSError:
                if MISTAKE != "never-reconnects":
                    self.connection = None
                raise


def recover(pool: Pool) -> None:
    """Replay a journal of 30 entries. One mistake is to stop serving for good if that fails."""
    for _ in range(30):
        try:
            pool.query()
        except OSError:
            if MISTAKE == "gives-up-recovery":
                pool.lock.acquire()
                return
        time.sleep(0.1)


def api() -> None:
    time.sleep(float(os.environ.get("BOOT_S", "0")))
    pool = Pool()
    if RAN.exists():
        if MISTAKE == "needs-db-at-start":
            pool.query()
        if MISTAKE == "hangs-without-db":
            try:
                pool.query()
            except OSError:
                threading.Event().wait()
        recover(pool)
    RAN.touch()

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            try:
                pool.query()
            except OSError:
                self.wfile.write(b"HTTP/1.0 502 No database\r\n\r\n")
            else:
                self.wfile.write(b"HTTP/1.0 200 OK\r\n\r\n")

    ThreadingHTTPServer(("", 8000), Handler).serve_forever()


def poll() -> None:
    pool = Pool()
    while True:
        with suppress(OSError):
            pool.query()
        time.sleep(1)


def db() -> None:
    socketserver.ThreadingTCPServer.allow_reuse_address = True
    socketserver.ThreadingTCPServer(("", 9000), Echo).serve_forever()


if __name__ == "__main__":
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    {"api": api, "poll": poll, "db": db}[sys.argv[1]]()
