"""An adapter for kvd.py, which must be in the current directory (docs/client-reference.md)."""

import sys
from pathlib import Path

from splitbrain.adapters import Adapter, Connections, RefusedError


class Client:
    def __init__(self, place):
        self.connections = Connections(*place.endpoint(9000))

    async def request(self, body):
        match body["type"]:
            case "write":
                words = ("SET", body["key"], body["value"])
            case "cas":
                words = ("CAS", body["key"], body["from"], body["to"])
            case "read":
                words = ("GET", body["key"])
        async with self.connections.one() as (reader, writer):
            writer.write((" ".join(map(str, words)) + "\n").encode())
            answer = (await reader.readuntil()).decode().strip()
        if answer == "NO":
            raise RefusedError(22, "another value")
        return {"value": None if answer == "NONE" else int(answer)}

    async def close(self):
        self.connections.close()


class Kvd(Adapter):
    name, requests, image = "kvd", frozenset({"read", "write", "cas"}), "kvd"

    def command(self, place):
        if place.contained:
            return []  # use the image's command
        return [sys.executable, str(Path("kvd.py").absolute()), place.address]

    def client(self, place):
        return Client(place)

    def port(self):
        return 9000


ADAPTER = Kvd()
