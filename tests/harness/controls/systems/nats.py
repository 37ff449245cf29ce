"""The adapter for NATS with an observer of its port for clients and of its monitoring port."""

from __future__ import annotations

from collections.abc import Mapping
from datetime import datetime

from observer import Status, Stream, Web, observe

from harness.systems import nats
from splitbrain.adapters import Place


class Ping(Stream):
    def __init__(self, host: str, port: int) -> None:
        super().__init__(host, port)
        self.send(b'CONNECT {"verbose": false}\r\n')

    def status(self) -> Status:
        self.send(b"PING\r\n")
        while (line := self.line()) != "PONG":
            if line == "PING":
                self.send(b"PONG\r\n")
        return {}


class Monitor(Web):
    def status(self) -> Status:
        _, state = self.ask("GET", "/jsz")
        return {
            "clock": datetime.fromisoformat(state["now"]).timestamp(),
            "sees_peers": bool(state["meta_cluster"].get("leader")),  # a leader without a quorum steps down
            "stored": state["messages"],
        }


class Observed(nats.Nats):
    settings: Mapping[str, str] = {**nats.Nats.settings, "flag": "a further argument of nats-server"}

    def command(self, place: Place) -> list[str]:
        observe(place, {nats.PORT: Ping, nats.MONITOR_PORT: Monitor})
        return [*super().command(place), *place.config.get("flag", "").split()]


ADAPTER = Observed()
