"""The adapter for etcd with an observer."""

from __future__ import annotations

from collections.abc import Mapping
from email.utils import parsedate_to_datetime

from observer import Status, Web, observe

from harness.systems import etcd
from splitbrain.adapters import Place


class Probe(Web):
    def status(self) -> Status:
        headers, state = self.ask("POST", "/v3/maintenance/status", "{}")
        return {
            "clock": parsedate_to_datetime(headers["Date"]).timestamp(),
            "sees_peers": "leader" in state,  # a leader without a quorum steps down
            "stored": int(state["header"]["revision"]),
        }


class Observed(etcd.Etcd):
    settings: Mapping[str, str] = {**etcd.Etcd.settings, "flag": "a further argument of etcd"}

    def command(self, place: Place) -> list[str]:
        observe(place, {etcd.CLIENT_PORT: Probe})
        return [*super().command(place), *place.config.get("flag", "").split()]


ADAPTER = Observed()
