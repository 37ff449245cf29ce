"""Runs two versions of a protocol in one simulated cluster, and traces what one cannot read of the other.

A message is decoded when it arrives, because its receiver may have changed its version since it was sent. A log is
examined when its node starts on another version. The checker ``compatibility`` reads the trace events.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from functools import partial
from typing import Any

import msgspec
from msgspec.structs import replace

from checkers.replicas.compatibility import MESSAGE, MISMATCH, RECORD, SUMMARY
from harness.planning.spec import RunSpec
from harness.planning.system_registry import upgraded_from
from harness.planning.upgrades import old_settings, version_names
from harness.sim.event_loop import World
from harness.sim.log_audit import WAL
from harness.sim.node import Program, SimNode
from harness.sim.step_faults import tag_of
from harness.sim.translation import classes, decoder, encode, translated
from nemeses.types.upgrade import NEW, OLD
from nodes.description import System
from nodes.wal import Wal
from nodes.wal_files import WalCorruptError

OTHER = {OLD: NEW, NEW: OLD}
UNTYPED = list[Any] | dict[Any, Any]
"""decodes the records of any version"""


class MixedVersions:
    """The versions of a cluster's ``nodes``. ``system`` is the new one."""

    def __init__(self, world: World, spec: RunSpec, system: System, nodes: Mapping[str, SimNode]) -> None:
        old = upgraded_from(spec)
        assert old is not None
        self.names = version_names(spec)
        self.running = dict.fromkeys(spec.node_names(), OLD)
        """node -> the version of its latest start"""
        self.installed = dict(self.running)
        """node -> the version of its next start"""
        self.byzantine: set[str] = set()
        """the nodes that may send anything"""
        self._world, self._spec, self._nodes = world, spec, nodes
        self._systems = {OLD: old, NEW: system}
        self._messages = {version: classes(one.messages) for version, one in self._systems.items()}
        self._programs: dict[str, dict[str, Program]] = {}
        self._logs: dict[str, tuple[str, dict[bytes, str]]] = dict.fromkeys(self.running, (OLD, {}))
        """node -> the version for which its log was last examined, and the writer of each record that it had"""
        self._crossed = {MESSAGE: Counter[str](), RECORD: Counter[str]()}
        self._changes = 0
        self._reported: set[tuple[str, ...]] = set()

    def first_program(self, node: str, new: Program) -> Program:
        """Note a node's program in the new version, and return the one on which it starts."""
        spec, old = self._spec, self._systems[OLD]
        members, spares = spec.member_names(), spec.node_names()[spec.nodes :]
        bug, config = old_settings(spec, old, node)
        build = partial(old.core, node, members, spares, bug, config)
        knows_addresses = new.addresses and hasattr(build(), "address")
        first = replace(
            new,
            build=build,
            records=old.records,
            wal=old.log(bug),
            lies=old.lies,
            addresses=new.addresses if knows_addresses else {},
            stepped=None,
        )
        self._programs[node] = {OLD: first, NEW: new}
        return first

    def is_new(self, node: str) -> bool:
        return self.running[node] == NEW

    def prepare(self, node: str) -> None:
        """Give a node that is about to start its installed version."""
        version = self.installed[node]
        self._changes += version != self.running[node]
        self.running[node] = version
        self._nodes[node]._program = self._programs[node][version]  # noqa: SLF001
        if self._logs[node][0] != version:
            self._examine_log(node, version)

    def receive(self, node: str, src: str, message: Any) -> None:
        """Deliver a message. One that the receiver cannot decode is dropped, as a real node drops it."""
        receiver, reader = self._nodes[node], self.running[node]
        is_own, is_other = (type(message) in self._messages[one] for one in (reader, OTHER[reader]))
        crosses = is_other if is_own != is_other else self.running[src] != reader
        if crosses and receiver.up:
            message = self._read(node, MESSAGE, message, src)
        if message is None:
            receiver.received += 1
        else:
            receiver.receive(src, message)

    def conclude(self) -> None:
        """Record what has crossed versions, without which the checker cannot say that they are compatible."""
        node = min(self._nodes, key=lambda name: name in self.byzantine)  # checkers ignore Byzantine nodes
        crossed = {f"{what}s": dict(sorted(tags.items())) for what, tags in self._crossed.items()}
        self._world.trace(node, SUMMARY, {"versions": self.names, "changes": self._changes, **crossed})

    def _examine_log(self, node: str, reader: str) -> None:
        """Read the records that the other version wrote, from a copy of the node's disk."""
        previous, known = self._logs[node]
        try:
            found = Wal(self._nodes[node]._storage.files.copy(), UNTYPED, WAL).recover()  # noqa: SLF001
        except WalCorruptError, OSError:
            return  # the node will not start either
        writers = {data: known.get(data, previous) for data in map(encode, found)}
        self._logs[node] = reader, writers
        decode = decoder(self._systems[OTHER[reader]].records).decode
        for data in (data for data, writer in writers.items() if writer != reader):
            try:
                record = decode(data)
            except msgspec.MsgspecError:
                continue  # its own version cannot read it either
            self._read(node, RECORD, record, node)

    def _read(self, node: str, what: str, value: Any, src: str) -> Any:
        """Return the other version's message or record as ``node`` decodes it; None if it cannot."""
        reader, tag = self.running[node], tag_of(type(value))
        system = self._systems[reader]
        decoded, mismatches = translated(value, system.messages if what == MESSAGE else system.records)
        if src in self.byzantine or node in self.byzantine:
            return decoded
        self._crossed[what][tag] += 1
        for problem, field, why in mismatches:
            if (key := (problem, what, tag, field, reader)) not in self._reported:
                self._reported.add(key)
                found = {"problem": problem, "what": what, "tag": tag, "field": field, "why": why}
                sides = {"writer": OTHER[reader], "reader": reader, "src": src, "versions": self.names}
                self._world.trace(node, MISMATCH, found | sides)
        return decoded
