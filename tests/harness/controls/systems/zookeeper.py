"""The adapter for ZooKeeper with an observer."""

from __future__ import annotations

import re
import struct
from collections.abc import Mapping
from contextlib import closing
from pathlib import Path

from observer import TIMEOUT_S, Status, Stream, observe

from harness.systems import zookeeper
from splitbrain.adapters import Place

EXISTS = 3
KEYS = range(8)
"""the first keys of the workload"""
REPLY = struct.Struct(">iqiqqqqi")
"""id, zxid and error; then the znode's czxid, mzxid, ctime, mtime and version"""


class Session(Stream):
    def __init__(self, host: str, port: int) -> None:
        super().__init__(host, port)
        self.ask(struct.pack(">iqiqi16s", 0, 0, TIMEOUT_S * 1000, 0, 16, b""))

    def ask(self, request: bytes) -> bytes:
        self.send(len(request).to_bytes(4) + request)
        return self.read(int.from_bytes(self.read(4)))

    def version(self, path: bytes) -> int:
        reply = self.ask(struct.pack(">iii", 1, EXISTS, len(path)) + path + b"\0")
        return REPLY.unpack_from(reply)[-1] if len(reply) >= REPLY.size else 0


class Probe:
    """Keeps a session. A server without a quorum grants none, and says so in answer to the command ``srvr``.

    The command ``cons`` says when each session's connection was established, by the server's clock.
    """

    def __init__(self, host: str, port: int) -> None:
        self.endpoint = host, port
        self.session: Session | None = None

    def command(self, word: bytes) -> str:
        with closing(Stream(*self.endpoint)) as stream:
            stream.send(word)
            return stream.file.read().decode()

    def status(self) -> Status:
        status: Status = {"sees_peers": True}
        if self.session is None:
            if "not currently serving" in self.command(b"srvr"):
                return {"sees_peers": False}
            self.session = Session(*self.endpoint)
            status["clock"] = max(map(int, re.findall(r"est=(\d+)", self.command(b"cons")))) / 1000
        versions = [self.session.version(zookeeper.path(key).encode()) for key in KEYS]
        return {**status, "stored": sum(versions)}

    def close(self) -> None:
        if self.session is not None:
            self.session.close()


class Observed(zookeeper.ZooKeeper):
    settings: Mapping[str, str] = {**zookeeper.ZooKeeper.settings, "flag": "a further argument of Java"}

    def command(self, place: Place) -> list[str]:
        observe(place, {zookeeper.PORT: Probe})
        *java, main, configuration = super().command(place)
        path = Path(configuration)
        path.write_text(path.read_text().replace("whitelist=srvr", "whitelist=srvr,cons"))
        return [*java, *place.config.get("flag", "").split(), main, configuration]


ADAPTER = Observed()
