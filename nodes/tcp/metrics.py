"""A node's metrics, in Prometheus text format 0.0.4. Counters are plain attributes that other modules increase."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

import msgspec

from nodes.description import GAUGES, LED, Roles
from nodes.kernel import Series, Trace

BUCKETS_US = (50, 100, 200, 400, 800, 1_600, 3_200, 6_400, 12_800, 25_600, 102_400, 409_600, 1_638_400)
"""upper bounds, in µs, of the buckets in the histogram of sync times"""
ESCAPES = str.maketrans({"\\": r"\\", '"': r"\"", "\n": r"\n"})


def labelled(series: Series) -> str:
    """Render gauges whose labels may contain any text."""
    lines = []
    for name, samples in series.items():
        lines.append(f"# TYPE splitbrain_{name} gauge\n")
        for labels, value in samples:
            pairs = ",".join(f'{label}="{text.translate(ESCAPES)}"' for label, text in labels.items())
            lines.append(f"splitbrain_{name}{{{pairs}}} {value}\n")
    return "".join(lines)


class LinkCounters(msgspec.Struct):
    """The counters of one peer, for both directions."""

    sent_frames: int = 0
    sent_bytes: int = 0
    lost_frames: int = 0
    """messages that were not sent because the peer was unreachable, or did not read what was sent before"""
    received_frames: int = 0
    received_bytes: int = 0
    forged_frames: int = 0
    replayed_frames: int = 0
    dials: int = 0
    connections: int = 0
    """how many handshakes that this node began with the peer have succeeded"""
    refusals: int = 0
    """how many handshakes that this node began have failed because the peer could not prove who it is"""
    queue_frames: int = 0
    queue_bytes: int = 0


class Metrics:
    """A node's metrics. ``observe`` extracts the epoch and gauges from trace events into ``reported``."""

    def __init__(
        self, peers: Iterable[str], roles: Roles = LED, gauges: Mapping[str, tuple[str, str]] = GAUGES
    ) -> None:
        self.links = {peer: LinkCounters() for peer in peers}
        self.role = "starting"
        self.reported: dict[str, Any] = dict.fromkeys((roles.epoch, *gauges), 0)
        self._roles = roles
        self._gauges: dict[str, list[tuple[str, str]]] = {}
        """kind of trace event -> (field of the event, gauge that shows it)"""
        for gauge, (kind, field) in gauges.items():
            self._gauges.setdefault(kind, []).append((field, gauge))
        self.accepted = 0
        """how many handshakes that peers began have succeeded"""
        self.refused = 0
        """how many handshakes that others began have failed"""
        self.client_connections = 0
        self.client_requests = 0
        self.client_replies = 0
        self.client_bytes_in = 0
        self.client_bytes_out = 0
        self.turns = 0
        self.events = 0
        self._syncs = [0] * (len(BUCKETS_US) + 1)
        self._sync_ns = 0

    def link(self, peer: str) -> LinkCounters:
        """Return a peer's counters, creating them on first use."""
        return self.links.setdefault(peer, LinkCounters())

    def observe(self, trace: Trace) -> None:
        kind, data = trace.kind, trace.data
        for field, gauge in self._gauges.get(kind, ()):
            value = data[field]  # may be non-numeric; only /healthz shows such values
            self.reported[gauge] = (",".join(value) or "none") if isinstance(value, list) else value
        if kind in ("role", "started"):
            self.role = str(data.get("role", self._roles.first))
            self.reported[self._roles.epoch] = self._roles.number(data)

    def synced(self, took_ns: int) -> None:
        self._sync_ns += took_ns
        self._syncs[bisect_left(BUCKETS_US, took_ns // 1000)] += 1

    def render(self, **gauges: int) -> str:
        """Render all metrics in Prometheus format. ``gauges`` adds more, named without the ``splitbrain_`` prefix."""
        lines: list[str] = []
        for name, kind, samples in self._families(gauges):
            lines.append(f"# TYPE splitbrain_{name} {kind}")
            lines += (f"splitbrain_{name}{suffix} {value}" for suffix, value in samples)
        return "\n".join(lines) + "\n"

    def _families(
        self, gauges: dict[str, int]
    ) -> Iterator[tuple[str, str, Iterable[tuple[str, int | float]]]]:
        yield "role", "gauge", [(f'{{role="{self.role}"}}', 1)]
        numbers = [
            (name, value)
            for name, value in self.reported.items()
            if type(value) is int and name not in gauges
        ]
        for name, value in (*numbers, ("client_connections", self.client_connections)):
            yield name, "gauge", [("", value)]
        for name, value in gauges.items():
            yield name, "gauge", [("", value)]
        for name in ("queue_frames", "queue_bytes"):
            yield f"link_{name}", "gauge", self._by_peer(name)
        for name in LinkCounters.__struct_fields__:
            if not name.startswith("queue_"):
                yield f"link_{name}_total", "counter", self._by_peer(name)
        for name in (
            "accepted",
            "refused",
            "client_requests",
            "client_replies",
            "client_bytes_in",
            "client_bytes_out",
            "turns",
            "events",
        ):
            yield f"{name}_total", "counter", [("", getattr(self, name))]
        yield "fsync_seconds", "histogram", list(self._histogram())

    def _by_peer(self, name: str) -> list[tuple[str, int | float]]:
        return [(f'{{peer="{peer}"}}', getattr(link, name)) for peer, link in self.links.items()]

    def _histogram(self) -> Iterator[tuple[str, int | float]]:
        total = 0
        for bound, count in zip((*BUCKETS_US, 0), self._syncs, strict=True):
            total += count
            yield f'_bucket{{le="{bound / 1e6 if bound else "+Inf"}"}}', total
        yield "_sum", self._sync_ns / 1e9
        yield "_count", total
