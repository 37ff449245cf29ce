"""The client file. Each kind of project appends its `command` and `client_switch`."""

import socket
from pathlib import Path

HERE = Path(__file__).absolute().parent
port = 9000
requests = {"read", "write"}


class Client:
    def open(self, host, port):
        self.address = (host, port)

    def invoke(self, op):
        words = [op["key"]]
        if op["type"] == "write":
            words.append(-1 if client_switch() % 2 else op["value"])  # noqa: F821
        try:
            connection = socket.create_connection(self.address, timeout=5)
        except ConnectionRefusedError:
            return False
        with connection:
            connection.sendall(" ".join(map(str, words)).encode())
            [reply] = connection.recv(100).decode().split()  # ValueError if the server hung up
        if op["type"] == "read":
            return None if reply == "none" else int(reply)
        return reply == "ok"

    def close(self):
        pass
