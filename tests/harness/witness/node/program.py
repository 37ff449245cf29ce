#!/usr/bin/env python3
"""The witness as a program. It logs what it experiences to stderr.

With ``SPLITBRAIN_MEMBERS`` it serves clients over TCP and pings over UDP, and otherwise it is a Maelstrom node.
With the argument ``forking``, each client's connection gets a process in a session of its own.
A token is a reading of the true monotonic clock. It names one tick's pings, or one write.
"""

import ctypes
import errno
import json
import os
import signal
import socket
import sys
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path
from typing import Any

PORT = 9000
TICK_S = 0.02
DATA = Path(os.environ["SPLITBRAIN_DATA"])
VERSION = Path(__file__).parent.name
LIBC = ctypes.CDLL("libc.so.6")
SYS_CLOCK_GETTIME = {"x86_64": 228, "aarch64": 113}[os.uname().machine]


def true_ns() -> int:
    """Read the monotonic clock with a system call, past the vDSO and any library that is preloaded."""
    now = (ctypes.c_long * 2)()
    LIBC.syscall(SYS_CLOCK_GETTIME, time.CLOCK_MONOTONIC, now)
    return now[0] * 10**9 + now[1]


def log(event: str, **fields: Any) -> None:
    line = json.dumps({"time": true_ns(), "event": event, **fields})
    os.write(2, f"witness {line}\n".encode())


def spawn(function: Callable[..., None], *arguments: Any) -> None:
    threading.Thread(target=function, args=arguments, daemon=True).start()


def tick(ping: Callable[[int], None]) -> None:
    ballast = []
    while True:
        token = true_ns()
        log("tick", token=token, wall=time.time_ns(), monotonic=time.monotonic_ns())
        ping(token)
        ballast.append(b"x" * 30_000)  # so that a memory limit is reached
        time.sleep(TICK_S)


def write(path: Path, *, sync: bool) -> None:
    token = true_ns()
    result = "synced" if sync else "unsynced"
    try:
        with path.open("ab") as file:
            file.write(b"\n%01000d\n" % token)  # so long that a torn file hardly ever keeps all
            file.flush()
            if sync:
                os.fsync(file.fileno())
    except OSError as e:
        result = errno.errorcode[e.errno]
    log("write", token=token, result=result, took=true_ns() - token)


def keep_writing(synced: Path, unsynced: Path) -> None:
    while True:
        write(unsynced, sync=False)
        write(synced, sync=True)
        time.sleep(2 * TICK_S)


def start(name: str, ping: Callable[[int], None]) -> None:
    files = DATA / f"{name}.synced", DATA / f"{name}.unsynced"
    lines = [line for file in files if file.exists() for line in file.read_bytes().split(b"\n")]
    log("start", found=[int(line) for line in lines if line.isdigit()], version=VERSION)
    spawn(tick, ping)
    spawn(keep_writing, *files)


def answer(request: dict[str, Any]) -> dict[str, Any]:
    if request["type"] == "clock":
        return {"now": time.time()}
    log("request", type=request["type"], echo=request.get("echo"))
    return {"echo": request.get("echo")}


def serve_maelstrom() -> None:
    def send(dest: str, body: dict[str, Any]) -> None:
        os.write(1, json.dumps({"src": name, "dest": dest, "body": body}).encode() + b"\n")

    def ping(token: int) -> None:
        for peer in peers:
            send(peer, {"type": "ping", "token": token})

    for line in sys.stdin:
        message = json.loads(line)
        name, body = message["dest"], message["body"]
        if body["type"] == "init":
            peers = [node for node in body["node_ids"] if node != name]
            start(name, ping)
        if "token" in body:
            log("heard", peer=message["src"], token=body["token"])
        elif "msg_id" in body:
            send(
                message["src"], {"type": f"{body['type']}_ok", "in_reply_to": body["msg_id"], **answer(body)}
            )


def serve_sockets(name: str, addresses: dict[str, str]) -> None:
    def ping(token: int) -> None:
        for peer in addresses.keys() - {name}:
            with suppress(OSError):
                datagrams.sendto(f"{name} {token}".encode(), socket.MSG_DONTWAIT, (addresses[peer], PORT))

    def listen() -> None:
        while True:
            peer, token = datagrams.recv(100).decode().split()
            log("heard", peer=peer, token=int(token))

    def converse(connection: socket.socket) -> None:
        with suppress(OSError), connection:
            for line in connection.makefile():
                connection.sendall(json.dumps(answer(json.loads(line))).encode() + b"\n")

    def converse_in_a_process(connection: socket.socket) -> None:
        if os.fork() == 0:
            os.setsid()
            server.close()
            datagrams.close()
            converse(connection)
            os._exit(0)
        connection.close()

    datagrams = socket.socket(type=socket.SOCK_DGRAM)
    datagrams.bind((addresses[name], PORT))
    start(name, ping)
    spawn(listen)
    server = socket.create_server((addresses[name], PORT))
    while True:
        connection = server.accept()[0]
        if "forking" in sys.argv:
            converse_in_a_process(connection)
        else:
            spawn(converse, connection)


if __name__ == "__main__":
    threading.excepthook = lambda _: os._exit(1)
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)
    if members := os.environ.get("SPLITBRAIN_MEMBERS"):
        serve_sockets(os.environ["SPLITBRAIN_NODE"], dict(pair.split("=") for pair in members.split(",")))
    else:
        serve_maelstrom()
