"""Broken systems that the general wrappers do not produce, and correct ones that resemble them."""

from __future__ import annotations

from pathlib import Path
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from checkers import check
from checkers.collections.kafka import Kafka
from checkers.collections.sets import SetFull
from harness.hunting.preparing.preparation import prepare
from harness.planning.checker_options import options_of
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import Recording, execute
from nodes.description import Roles
from nodes.kernel import KEY_DOES_NOT_EXIST, PRECONDITION_FAILED, TEMPORARILY_UNAVAILABLE, error
from nodes.systems import SYSTEMS
from tests.checkers.histories import History, types
from tests.text import mentions
from tests.workloads.guarantees import breaks
from tests.workloads.guarantees.breaks import Exchange, Unbroken
from tests.workloads.guarantees.rows import ROWS
from tests.workloads.guarantees.services import MS, Body
from tests.workloads.guarantees.table import SYSTEM, Cell, run, spec_of, system_of, wrapper_of

ROW = {row.name: row for row in ROWS}


class KeepsTwoMessages(Unbroken):
    """Acknowledges every message, but delivers only the first two of each log."""

    def _reply(self, exchange: Exchange) -> Body | None:
        reply = super()._reply(exchange)
        if "msgs" not in reply:
            return reply
        return {**reply, "msgs": {key: [m for m in rows if m[0] < 2] for key, rows in reply["msgs"].items()}}


class CatchesUpLate(breaks.OldAtOneNode):
    """One node lags until three seconds after the quiet period."""

    def _uses(self, exchange: Exchange, reply: Body) -> bool:
        return super()._uses(exchange, reply) and exchange.time_ns < breaks.FINAL_NS + 4000 * MS


class HasOneErrorCode(Unbroken):
    """Reports conflicts as a client file does that returns False."""

    def _reply(self, exchange: Exchange) -> Body | None:
        reply = super()._reply(exchange)
        return error(TEMPORARILY_UNAVAILABLE, "no") if reply.get("code") == PRECONDITION_FAILED else reply


class RejectsWithOneErrorCode(breaks.RejectsOperation, HasOneErrorCode):
    """Rejects one type of request with the code that it also uses for conflicts."""


def test_a_log_must_deliver_its_end() -> None:
    trial = run(Cell(ROW["kafka"], KeepsTwoMessages), 1)
    result = next(result for result in trial.results if result.checker == "kafka")
    assert set(types(result)) == {"unseen"}
    assert mentions(result.anomalies[0].explanation, "agree_s", "allow")


@pytest.mark.nightly_except("kafka-poll")
@pytest.mark.parametrize(("workload", "read"), [("kafka", "poll"), ("long-fork", "txn")])
def test_a_lagging_replica_gets_time_to_catch_up(workload: str, read: str) -> None:
    trial = run(Cell(ROW[workload], CatchesUpLate, read), 1)
    assert trial.wrapper.seen[-1].time_ns > breaks.FINAL_NS
    assert trial.verdict == "valid"


def test_undelivered_messages_are_mentioned_if_nobody_polled_to_the_end() -> None:
    h = History()
    for offset in range(3):
        h.done(0, "send", [["send", "k", offset]], [["send", "k", [offset, offset]]])
    h.done(1, "poll", [["poll"]], [["poll", {"k": [[0, 0]]}]])
    result = h.judge(Kafka())
    assert result.verdict == "valid"
    [tolerated] = result.tolerated
    assert tolerated.count == 2
    assert types(h.judge(Kafka(), **tolerated.options)) == ["unseen"]
    h.done(1, "poll", [["poll"]], [["poll", {}]])
    assert types(h.judge(Kafka())) == ["unseen"]
    assert h.judge(Kafka(), allow=["unseen"]).verdict == "valid"


@pytest.mark.nightly_except("lock-release", "lease-renew")
@pytest.mark.parametrize(
    ("workload", "request_type"), [("lock", "release"), ("lease", "renew"), ("tasks", "renew")]
)
def test_a_holder_must_be_served_even_if_conflicts_have_no_code(workload: str, request_type: str) -> None:
    assert run(Cell(ROW[workload], HasOneErrorCode), 1).verdict == "valid"
    trial = run(Cell(ROW[workload], RejectsWithOneErrorCode, request_type), 1)
    assert trial.verdict == "invalid"
    result = next(result for result in trial.results if result.checker == "progress")
    assert any(mentions(anomaly.explanation, "error 22") for anomaly in result.anomalies)


@pytest.mark.nightly
def test_the_probe_finds_the_outage_of_a_rare_operation() -> None:
    cell = Cell(
        replace(ROW["kafka"], options={"commit_percent": 3}), breaks.RejectsOperation, "commit_offsets"
    )
    with patch("tests.workloads.guarantees.table.ROLES", Roles()):  # a follower may reject requests
        trials = (run(cell, seed) for seed in range(1, 6))
        assert {trial.verdict for trial in trials if trial.wrapper.seen} == {"invalid"}


@pytest.mark.parametrize(
    ("hunted", "promises", "verdict"),
    [
        (["register", "g-set"], {}, "invalid"),
        (["register", "g-set"], {"fresh_reads": False}, "valid"),
        (["g-set"], {}, "valid"),
    ],
)
def test_a_hunt_demands_as_much_of_sets_as_of_registers(
    hunted: list[str], promises: dict, verdict: str
) -> None:
    cell = Cell(ROW["g-set"], breaks.EmptyOnce, "read")
    wrapper = wrapper_of(cell, 1)
    system = replace(system_of(cell.row, wrapper), requests=frozenset({"add", "read", "write"}))
    with patch.dict(SYSTEMS, {system.name: system}):
        space = prepare(replace(spec_of(cell.row, 1), promises=promises), workload=hunted).space
        with patch("harness.planning.checker_options.SYSTEMS", {}):  # as for a user's system
            recording = Recording(make_plan(space.base), None)
        recording.make(None)
    result = next(result for result in recording.results() if result.checker == "set-full")
    assert wrapper.was_visible()
    assert result.verdict == verdict
    if verdict == "invalid":
        assert mentions(result.why, "fresh_reads=false")
    else:
        assert [one.type for one in result.tolerated] == ["stale"]


@pytest.mark.parametrize(("system", "is_fresh"), [("raft", True), ("gossip", False), ("hybrid", False)])
def test_built_in_hunts_demand_fresh_sets_only_beside_linearizable_registers(
    system: str, is_fresh: bool
) -> None:
    base = prepare(RunSpec(system=system)).space.base
    assert options_of(make_plan(replace(base, workload="g-set"))).get("linearizable", False) == is_fresh


@pytest.mark.parametrize("linearizable", [False, True])
@pytest.mark.parametrize("has_final_phase", [False, True])
@pytest.mark.parametrize(
    ("at_n0", "expected"), [([1], "undurable-read"), ([1, 2], "unacknowledged-divergence")]
)
def test_a_read_of_undurable_data_cites_the_guarantee_that_it_breaks(
    linearizable: bool, has_final_phase: bool, at_n0: list[int], expected: str
) -> None:
    h = History()
    h.done(0, "add", 1, 1, node="n0")
    h.invoke(1, "add", 2, node="n0")
    h.done(2, "read", None, [1, 2], node="n0")
    h.op(1, "info", "add", 2, node="n0")
    if has_final_phase:
        h.phase("final")
    h.done(2, "read", None, at_n0, node="n0")
    h.done(3, "read", None, [1], node="n1")
    assert types(h.judge(SetFull(), linearizable=linearizable)) == [expected]
    allowed = h.judge(SetFull(), linearizable=linearizable, unacknowledged_converge=False)
    assert (allowed.verdict, [one.type for one in allowed.tolerated]) == ("valid", [expected])
    cited = next(one.guarantee for one in SetFull.anomalies.types if one.name == expected)
    assert mentions(cited, "all nodes") == (2 in at_n0)


class DeletesNothing(Unbroken):
    """Says that the key of a delete is absent, and keeps its value."""

    def _reply(self, exchange: Exchange) -> Body | None:
        is_delete = exchange.request["type"] == "delete"
        return error(KEY_DOES_NOT_EXIST, "no such key") if is_delete else super()._reply(exchange)


def test_a_delete_may_not_deny_a_key_that_exists(tmp_path: Path) -> None:
    cell = Cell(ROW["store"], DeletesNothing)
    with patch.dict(SYSTEMS, {SYSTEM: system_of(cell.row, wrapper_of(cell, 1))}):
        outcome = execute(spec_of(cell.row, 1), tmp_path)
    result = next(result for result in outcome.results if result.checker == "linearizability")
    assert result.verdict == "invalid"
    assert mentions(result.anomalies[0].explanation, "delete", "error 20")
    assert check(tmp_path / "history.jsonl", "linearizability", model="kv").verdict == "invalid"


def log_of_two_messages() -> History:
    h = History()
    for offset in range(2):
        h.done(0, "send", [["send", "k", offset]], [["send", "k", [offset, offset]]])
    return h


@pytest.mark.parametrize(("successor_gets", "found"), [([[0, 0], [1, 1]], []), ([[0, 0]], ["unseen"])])
def test_a_consumer_that_timed_out_is_judged_by_its_successor(successor_gets: list, found: list[str]) -> None:
    h = log_of_two_messages()
    poll = [["poll", ["k"]]]
    h.done(0, "poll", poll, [["poll", {"k": [[0, 0], [1, 1]]}]])
    h.done(1, "poll", poll, [["poll", {"k": [[0, 0]]}]])
    h.phase("final")
    h.done(1, "poll", poll, [["poll", {}]])
    assert types(h.judge(Kafka())) == ["unseen"]
    h.invoke(1, "poll", poll)
    h.op(1, "info", "poll", poll)
    h.done(3, "poll", poll, [["poll", {"k": successor_gets}]])
    h.done(3, "poll", poll, [["poll", {}]])
    assert types(h.judge(Kafka())) == found


@pytest.mark.parametrize("how", ["assign", "subscribe"])
@pytest.mark.parametrize(("key", "found"), [("k", ["unseen"]), ("other", [])])
def test_an_empty_poll_covers_only_the_logs_of_its_consumer(how: str, key: str, found: list[str]) -> None:
    h = log_of_two_messages()
    h.done(0, "poll", [["poll"]], [["poll", {"k": [[0, 0]]}]])
    h.done(1, how, [key], [key])
    h.done(1, "poll", [["poll"]], [["poll", {}]])
    result = h.judge(Kafka())
    assert types(result) == found
    assert [one.type for one in result.tolerated] == ([] if found else ["never-polled"])
