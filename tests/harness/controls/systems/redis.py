"""The adapter for Redis with an observer of both programs of a node."""

from __future__ import annotations

import re

from observer import Status, Stream, observe

from harness.systems import redis
from splitbrain.adapters import Place

LAG_S = 2
"""A replica reports to its master every second."""


class Probe(Stream):
    def info(self) -> dict[str, str]:
        self.send(b"INFO\r\n")
        size = int(self.line().removeprefix("$"))
        return dict(re.findall(r"(\w+):(.*)\r", self.read(size + 2).decode()))


class Server(Probe):
    def status(self) -> Status:
        info = self.info()
        lags = [int(info[f"slave{n}"].rpartition("lag=")[2]) for n in range(int(info["connected_slaves"]))]
        self.send(f"SCARD {redis.SET}\r\n".encode())
        return {
            "clock": int(info["server_time_usec"]) / 1e6,
            "sees_peers": info.get("master_link_status") == "up" or any(lag <= LAG_S for lag in lags),
            "stored": int(self.line().removeprefix(":")),
        }


class Sentinel(Probe):
    def status(self) -> Status:
        return {"clock": int(self.info()["server_time_usec"]) / 1e6}


class Observed(redis.Redis):
    def command(self, place: Place) -> list[str]:
        observe(place, {redis.PORT: Server, redis.SENTINEL_PORT: Sentinel})
        return super().command(place)


ADAPTER = Observed()
