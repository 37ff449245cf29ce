"""The runs that a change to the runtime always gets."""

import asyncio
import shutil
import sys
from unittest.mock import AsyncMock

import pytest
from msgspec.structs import replace

from harness.gating.real.asking.runtime_runs import runtime_runs
from harness.hunting.search_space.space import SearchSpace
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.clients.large_values import with_large_values
from harness.running.run import execute
from harness.storage.provenance import PACKAGES
from nodes.request_limits import BYTES_MAX, rejection
from splitbrain_loader.names import ROOT


def runs_of(system="raft", workload="register"):
    base = RunSpec(system=system, env="process", transport="tcp")
    return dict(runtime_runs(SearchSpace(base, [workload], {}), 1))


def of_type(spec, family):
    return [fault for fault in spec.faults if fault.family == family]


def active_at(spec, time_ms):
    return [fault for fault in spec.faults if fault.start_ms < time_ms < fault.stop_ms]


@pytest.mark.parametrize(
    ("system", "workload"), [("raft", "register"), ("gossip", "g-set"), ("bft", "register")]
)
def test_the_fixed_schedules_suit_each_protocol(system, workload):
    fixed = [spec for spec in runs_of(system, workload).values() if spec.faults]
    assert fixed
    for spec in fixed:
        assert make_plan(spec).schedule.faults == sorted(spec.faults, key=lambda fault: fault.start_ms)


@pytest.mark.parametrize("name", ["unfinished-syncs", "failed-syncs", "full-disks"])
def test_no_two_nodes_are_connected_between_their_recovery_and_the_first_power_loss(name):
    spec = runs_of()[name]
    disk, loss = of_type(spec, "disk")[0], of_type(spec, "power-loss")[0]
    cuts = active_at(spec, loss.start_ms)
    assert loss.when_ready
    assert all(cut.family == "partition" and cut.start_ms < disk.stop_ms for cut in cuts)
    assert len({cut.target for cut in cuts}) == spec.nodes - 1


@pytest.mark.parametrize("name", ["failed-syncs", "full-disks"])
def test_the_last_power_loss_waits_for_a_write_after_the_error(name):
    spec = runs_of()[name]
    disk, loss = spec.faults[-2:]
    assert (disk.family, loss.family, loss.when_ready) == ("disk", "power-loss", True)
    assert not active_at(spec, loss.start_ms)


@pytest.mark.parametrize("family", ["kill", "power-loss"])
def test_each_kind_of_crash_interrupts_slow_syncs(family):
    spec = runs_of()["unfinished-syncs"]
    crash = of_type(spec, family)[-1]
    [disk] = active_at(spec, crash.start_ms)
    assert disk.shape == "slow"
    assert disk.stop_ms < crash.stop_ms


def test_the_largest_request_nearly_fills_the_limit():
    size = runs_of()["largest-messages"].options["value_bytes"]
    translate, ask = with_large_values(None, size, is_random=True), AsyncMock()
    asyncio.run(translate(ask, ask, {"type": "cas", "key": 0, "from": 4, "to": 5}))
    [body] = ask.call_args.args
    assert rejection("c1", body) is None
    assert len(body["from"] + body["to"]) > 0.9 * BYTES_MAX
    assert body["from"][-1000:] != body["to"][-1000:]


@pytest.mark.nightly
@pytest.mark.skipif(sys.platform != "linux", reason="needs IP_MINTTL")
@pytest.mark.parametrize(
    ("file", "old", "new", "verdict"),
    [
        ("incoming.py", "", "", "valid"),
        ("incoming.py", "older.abort()", "self._inbound.links[src] = older; return self.abort()", "invalid"),
        ("outgoing.py", "give_up_unacknowledged(wire)", "pass", "invalid"),
    ],
    ids=["correct", "receiver-keeps-it", "sender-keeps-it"],
)
def test_a_node_must_give_up_a_half_open_connection(tmp_path, file, old, new, verdict):
    tree = tmp_path / "tree"
    for package in PACKAGES:
        shutil.copytree(ROOT / package, tree / package)
    source = tree / "nodes/tcp" / file
    source.write_text(source.read_text().replace(old, new))
    spec = replace(runs_of()["half-open-connections"], version=str(tree))
    assert execute(spec, tmp_path / "run").verdict == verdict
