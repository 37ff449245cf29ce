"""A small protocol in two versions."""

from __future__ import annotations

from pathlib import Path

from msgspec.structs import replace

from harness.planning.spec import RunSpec
from nemeses.fault import Fault

PROTOCOL = """
import dataclasses, msgspec
from splitbrain import *

class Config(msgspec.Struct, forbid_unknown_fields=True):
    period_ms: int = 50

@dataclasses.dataclass
class Lease:
    until: int = 0

class Entry(msgspec.Struct, array_like=True):
    term: int
    index: int
    lease: Lease

class Ping(Message, frozen=True, tag="ping"):
    entries: dict[str, list[Entry]]
    commit: int = 0

class Saved(Record, frozen=True, tag="saved"):
    entry: Entry
    vote: int = 0

class Core:
    def __init__(self, name, names, config):
        self.peers = [peer for peer in names if peer != name]

    def handle(self, event, now):
        entry = Entry(term=1, index=2, lease=Lease(until=3))
        if isinstance(event, Request):
            return [Reply(event.client, event.msg_id, {**event.body, "type": "echo_ok"})]
        if isinstance(event, Receive):
            assert type(event.message) is Ping
        if isinstance(event, Start):
            return [Persist(1, (Saved(entry=entry, vote=4),)), SetTimer("ping", 1, 1)]
        if isinstance(event, Timer):
            ping = Ping(entries={"a": [entry]}, commit=5)
            return [*(Send(peer, ping) for peer in self.peers), SetTimer("ping", 50_000_000, 50_000_000)]
        return []

def own_class(cores):
    return all(type(core) is Core for core in cores.values())

SYSTEM = System(
    "pings", builder("pings", Core, Config, {}), Ping, Saved, frozenset({"echo"}), invariants=(own_class,)
)
"""
THERE_AND_BACK = [
    Fault(start_ms=start, stop_ms=start + 20, family="upgrade", shape=shape, target=("n0",))
    for start, shape in ((100, "canary"), (300, "rollback"), (500, "canary"))
]


def pings(directory: Path, *edits: str, **fields) -> RunSpec:
    """Return a run that upgrades ``PROTOCOL`` to a version with these replacements."""
    changed = PROTOCOL
    for before, after in zip(edits[::2], edits[1::2], strict=True):
        assert before in changed
        changed = changed.replace(before, after)
    for name, text in (("old", PROTOCOL), ("new", changed)):
        (directory / name).mkdir()
        (directory / name / "pings.py").write_text(text)
    spec = RunSpec(
        system=str(directory / "new/pings.py"), upgrade_from=str(directory / "old"), workload="echo"
    )
    return replace(spec, **{"nodes": 3, "time_limit": 0.7, "quiet": 0.2, "faults": THERE_AND_BACK, **fields})
