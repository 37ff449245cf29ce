"""A server with one file for each key. A connection carries one request: KEY to read, or KEY VALUE to write."""
# Importing pathlib would slow down every start.
# ruff: noqa: PTH105, PTH110, PTH123, PTH208

import os
import signal
import socket
import sys


def reply(words, is_broken):
    path = f"{os.environ['SPLITBRAIN_DATA']}/key-{words[0]}"
    if len(words) == 1:
        if not os.path.exists(path):
            return "none"
        with open(path) as file:
            return file.read()
    with open(f"{path}.new", "w") as file:
        file.write("-1" if is_broken else words[1])
    os.replace(f"{path}.new", path)
    return "ok"


def plugins(directory):
    total = 0
    for name in os.listdir(directory):
        if name.endswith(".py"):
            names = {}
            with open(f"{directory}/{name}") as file:
                exec(file.read(), names)
            total += names["PLUGIN"]
    return total


def serve(total):
    total += sum(int(value) for name, value in os.environ.items() if name.startswith("KV_SWITCH_"))
    signal.signal(signal.SIGTERM, lambda *_: os._exit(0))  # a container's first process would ignore it
    listener = socket.create_server((sys.argv[1], 9000))
    while True:
        connection, _ = listener.accept()
        try:
            if words := connection.recv(100).decode().split():
                connection.sendall(reply(words, total % 2).encode())
        except OSError:
            pass
        connection.close()
