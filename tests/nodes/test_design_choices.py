"""A choice of the design fails only Splitbrain's own cores. A requirement fails any, and correct variants pass."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording
from nodes.bft.core import Tendermint
from nodes.bft.ledger import Ledger
from nodes.bft.rules import PROPOSE
from nodes.description import builder
from nodes.design_choices import CHOICE, DEPARTED, REQUIREMENT, UNCHECKED
from nodes.gossip.core import Gossip
from nodes.gossip.detector import Detector
from nodes.kernel import Send
from nodes.raft import reads
from nodes.raft.config import RaftConfig
from nodes.raft.core import Raft
from nodes.systems import SYSTEMS
from tests.nodes.bft.checked import checked_chain, grow
from tests.text import mentions


def checked(system, **fields):
    spec = RunSpec(**{"system": system, "seed": 1, "nodes": 4, "rate": 20, "time_limit": 3, **fields})
    recording = Recording(make_plan(spec), None)
    recording.make(None)
    return next(result for result in recording.results() if result.checker == "invariants")


def checked_subclass(monkeypatch, core):
    build = builder("mine", core, RaftConfig, {})
    monkeypatch.setitem(SYSTEMS, "mine", replace(SYSTEMS["raft"], name="mine", build=build))
    return checked("mine")


class Reluctant(Raft):
    """Lets its first two election timeouts pass."""

    def _on_election_timeout(self, usual=Raft._on_election_timeout):
        self.timeouts = getattr(self, "timeouts", 0) + 1
        if self.timeouts > 2:
            usual(self)
        else:
            self._reset_election_timer()


class ReluctantAndHasty(Reluctant):
    def handle(self, event, now):
        return [replace(e, after=None) if type(e) is Send else e for e in super().handle(event, now)]


def test_another_choice_warns_in_a_subclass_and_fails_in_our_core(monkeypatch):
    result = checked_subclass(monkeypatch, Reluctant)
    assert (result.verdict, [one.type for one in result.tolerated]) == ("valid", [DEPARTED])
    monkeypatch.setattr(Raft, "_on_election_timeout", Reluctant._on_election_timeout)
    assert checked("raft").why.endswith(CHOICE)
    assert "choice" not in CHOICE, "a failure must not read as if it were intended"


def test_requirements_are_still_checked_after_a_warning(monkeypatch):
    result = checked_subclass(monkeypatch, ReluctantAndHasty)
    assert (result.verdict, len(result.tolerated)) == ("invalid", 1)
    assert result.why.endswith(REQUIREMENT)


@pytest.mark.parametrize(("system", "workload"), [("raft", "lin-kv"), ("bft", "lin-kv"), ("gossip", "g-set")])
def test_every_rule_fits_our_cores(system, workload):
    result = checked(system, workload=workload)
    assert (result.verdict, result.tolerated) == ("valid", [])


def test_the_limit_of_a_renamed_table_warns(monkeypatch):
    monkeypatch.setitem(reads.TABLE_LIMITS, "_former", lambda _: 0)
    [warning] = checked("raft").tolerated
    assert mentions(f"{warning.type} {warning.example}", UNCHECKED, "rounds._former")


def test_a_new_table_that_grows_without_a_limit_warns(monkeypatch):
    def remembering(core, event, now, handle=Raft.handle):
        vars(core).setdefault("times", []).append(now)
        return handle(core, event, now)

    monkeypatch.setattr(Raft, "handle", remembering)
    [warning] = checked("raft").tolerated
    assert "`times`" in warning.example


def test_one_leaked_entry_exceeds_a_limit(monkeypatch):
    def play():
        chain = checked_chain(snapshot_heights=1)
        grow(chain, 8)
        for _ in range(8):
            chain.pass_time("status", "n0", "n1", "n2", "n3")

    def keeping_an_offer(ledger, prune=Ledger._prune):
        oldest = [*ledger._offers.items()][:1]
        prune(ledger)
        ledger._offers = dict(oldest) | ledger._offers

    play()
    monkeypatch.setattr(Ledger, "_prune", keeping_an_offer)
    with pytest.raises(AssertionError, match=r"ledger\._offers"):
        play()


def test_plain_gossip_has_no_room_for_the_addresses_of_strangers(monkeypatch):
    def keeping_addresses(core, event, now, handle=Gossip.handle):
        core.membership.addresses.update({f"former{number}": "somewhere" for number in range(9)})
        return handle(core, event, now)

    assert checked("gossip", workload="g-set", time_limit=10).verdict == "valid"
    monkeypatch.setattr(Gossip, "handle", keeping_addresses)
    [anomaly] = checked("gossip", workload="g-set", time_limit=10).anomalies
    assert "membership.addresses" in anomaly.explanation


def failed_probes_always_cost_health(detector, probe, now_ns, judge=Detector._judge):
    probe.nacks = min(probe.nacks, probe.helpers - 1)
    judge(detector, probe, now_ns)


def any_message_answers_a_probe(core, src, message, receive=Gossip._receive):
    receive(core, src, message)
    if core.detector._probe and core.detector._probe.target == src:
        core.detector._probe.answered = True


def proposals_get_more_time(core, name, base_ms, time=Tendermint._time):
    return time(core, name, base_ms + 70 * (name == PROPOSE))


GOSSIP = {"system": "gossip", "workload": "g-set", "nodes": 5, "rate": 5, "time_limit": 60}


@pytest.mark.parametrize(
    ("owner", "method", "variant", "fields"),
    [
        (Detector, "_judge", failed_probes_always_cost_health, GOSSIP | {"nemesis": ["kill"]}),
        (Gossip, "_receive", any_message_answers_a_probe, GOSSIP | {"nemesis": ["partition"]}),
        (Tendermint, "_time", proposals_get_more_time, {"system": "bft"}),
    ],
)
def test_a_correct_variant_passes_even_as_an_edit(monkeypatch, owner, method, variant, fields):
    monkeypatch.setattr(owner, method, variant)
    result = checked(**fields)
    assert result.verdict == "valid", result.why
