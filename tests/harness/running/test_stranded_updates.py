"""A node that dies for good excuses only the updates that it had no time to replicate."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec import Struct

import splitbrain
from checkers.lost_disks import STRANDED
from harness.cli import main
from harness.report import run_report
from splitbrain import Message, Receive, Record, Reply, Request, Roles, Send, SetTimer, Start, System, Timer

SECOND = 1_000_000_000


class Config(Struct):
    pass


class Own(Message, frozen=True, tag="own"):
    added: list[Any]


class Nothing(Record, frozen=True, tag="nothing"):
    pass


class Shares:
    """A grow-only set in which each node sends its own adds to the others ten times a second."""

    def __init__(self, node_id, node_ids, _config):
        self.id, self.peers = node_id, [node for node in node_ids if node != node_id]
        self.added, self.heard = {node_id: []}, {}

    def tick(self, _now):
        return [Send(peer, Own(list(self.added[self.id]))) for peer in self.peers]

    def value(self):
        return [element for elements in self.added.values() for element in elements]

    def handle(self, event, now):
        match event:
            case Start() | Timer():
                return [SetTimer("tick", SECOND // 10, SECOND // 10), *self.tick(now)]
            case Receive(peer, Own(added)):
                self.added[peer], self.heard[peer] = added, now.monotonic_ns
            case Request(client, msg_id, {"type": "add"} as body):
                self.added[self.id].append(body.get("element", body.get("delta")))
                return [Reply(client, msg_id, {"type": "add_ok"})]
            case Request(client, msg_id, _):
                return [Reply(client, msg_id, {"type": "read_ok", "value": self.value()})]
        return []


class Mute(Shares):
    """The node n2 replicates nothing."""

    def tick(self, now):
        return [] if self.id == "n2" else super().tick(now)


class Purges(Shares):
    """A counter that drops the share of a peer that has been silent for a second."""

    def tick(self, now):
        for peer in [peer for peer, at in self.heard.items() if now.monotonic_ns - at > SECOND]:
            del self.added[peer], self.heard[peer]
        return super().tick(now)

    def value(self):
        return sum(super().value())


def run(core, workload, dies_s, family, store):
    name = core.__name__.lower()
    system = System(
        name=name,
        build=splitbrain.builder(name, core, Config, {}),
        messages=Own,
        records=Nothing,
        requests=frozenset({"read", "add"}),
        roles=Roles(leader=None, names=("member",)),
        may_fail=lambda n: (n - 1) // 2,
        recovery_s=lambda _: 0.5,
        unpromised=("linearizability",),
    )
    death = {"family": family, "shape": "explicit", "target": ["n2"], "permanent": True}
    faults = [{"start_ms": 1000 * dies_s, "stop_ms": 1000 * dies_s + 500, **death}]
    return splitbrain.run(
        system, workload=workload, nodes=3, time_limit=dies_s + 2, rate=10, faults=faults, seed=1, store=store
    )


@pytest.mark.parametrize(
    ("core", "workload", "dies_s", "anomaly"),
    [
        pytest.param(Purges, "g-counter", 30, "impossible-value", marks=pytest.mark.nightly),
        (Purges, "g-counter", 2, "impossible-value"),
        (Mute, "g-set", 15, "lost"),
    ],
)
def test_a_loss_is_caught_although_a_node_died(tmp_path, core, workload, dies_s, anomaly):
    results = run(core, workload, dies_s, "kill", tmp_path).results
    assert {a.type for result in results for a in result.anomalies} == {anomaly}


def test_the_console_and_the_report_show_what_was_excused(tmp_path, capsys):
    outcome = run(Shares, "g-set", 3, "partition", tmp_path)
    assert outcome.verdict == "valid"
    assert main(["check", str(outcome.directory)]) == 0
    assert STRANDED in capsys.readouterr().out
    run_report(outcome.directory)
    assert STRANDED in (outcome.directory / "report.html").read_text()
