"""The fault that is long enough to check availability, and the setting that a warning names if a run has none."""

from __future__ import annotations

from pathlib import Path

import pytest
import yaml
from msgspec.structs import replace

import splitbrain
from harness.campaigns.calibration.single_run import plan_of
from harness.campaigns.defining.campaign import Campaign, Overrides, plan
from harness.campaigns.runner import read_state
from harness.planning.fields import resolve, resolve_base
from harness.planning.timeouts import allowance_s
from harness.running.replay import load_spec
from splitbrain_loader.names import ROOT
from tests.command_line import Call
from tests.sample_size import sized
from tests.text import mentions

SMALL = {"nodes": 3, "rate": 10, "quiet": 0.5}


@pytest.mark.parametrize(
    "fields",
    [
        {"nemesis": "kill"},
        {"nemesis": "kill:n1"},
        {"nemesis": "partition,clock,pause", "nodes": 4},
        {"nemesis": "partition:halves"},
        {"nemesis": "clock"},
        {"nemesis": "link,disk", "swarm": 1},
        {"nemesis": "kill", "system": "gossip", "time_limit": 24},
        {"nemesis": "byzantine,kill", "system": "bft", "nodes": 4},
    ],
    ids=str,
)
def test_the_last_fault_outlasts_the_allowance_alone(fields: dict[str, object]) -> None:
    for seed in range(sized(5, 100)):
        planned = plan_of(resolve({**fields, "seed": seed}))
        *earlier, last = planned.schedule.faults
        assert last.stop_ms - last.start_ms > 1000 * (allowance_s(planned) + planned.spec.op_timeout)
        assert last.stop_ms == 1000 * planned.spec.time_limit <= 2.5 * last.start_ms
        assert max(fault.end_ms for fault in earlier) < last.start_ms
        assert {fault.family for fault in earlier} >= {name.partition(":")[0] for name in planned.nemesis}
        assert len({fault.target for fault in planned.schedule.faults if fault.family == "byzantine"}) <= 1
        assert plan_of(planned.spec).schedule == planned.schedule


@pytest.mark.parametrize(
    "fields",
    [
        {"interval": 1},
        {"nemesis": "kill,pause:1s"},
        {"heal": "quorum"},
        {"time_limit": 7},
        {"nemesis": "kill:all"},
        {"nemesis": "kill,byzantine"},
        {"nodes": 2},
    ],
    ids=str,
)
def test_the_schedule_stays_if_lengths_are_chosen_or_no_long_fault_fits(fields: dict[str, object]) -> None:
    spec = resolve({"nemesis": "kill", **fields})
    assert (
        plan_of(replace(spec, long_fault=True)).schedule == plan_of(replace(spec, long_fault=False)).schedule
    )


def test_only_hunts_stored_runs_and_runs_that_say_so_have_none(tmp_path: Path) -> None:
    fields = {"nemesis": "kill"}
    (tmp_path / "run.yaml").write_text("{format: 1, nemesis: [kill]}")
    without = [resolve_base(fields)[0], load_spec(tmp_path)[0]]
    without += [resolve({**fields, "long_fault": False}), resolve({**fields, "exact": True})]
    assert [spec.long_fault for spec in without] == [False] * 4
    (expected,) = plan(Campaign(name="c", defaults=fields, expect="invalid"), Overrides(), "c.yaml")
    assert expected.spec.long_fault
    assert resolve(fields).long_fault


def run(call: Call, **fields: object) -> str:
    campaign = {"name": "c", "baseline": False, "defaults": {**SMALL, **fields}}
    Path("c.yaml").write_text(yaml.safe_dump(campaign))
    called = call("run", "c.yaml", "--jobs", "1")
    assert called.code == 0, called
    return called.out


def test_a_campaign_checks_availability_by_default_and_replays_exactly(call: Call) -> None:
    assert "warning" not in run(call, nemesis="kill")
    (entry,) = read_state(Path("store/latest")).runs
    assert entry.scope.long_fault
    assert call("replay", f"store/latest/{entry.folder}").code == 0


def test_there_is_no_warning_if_no_fault_leaves_a_quorum(call: Call) -> None:
    assert "warning" not in run(call, nemesis="kill:all", time_limit=2)


KILL = {"start_ms": 500, "stop_ms": 700, "family": "kill", "shape": "one", "target": "one"}


@pytest.mark.parametrize(
    ("fields", "named", "changed"),
    [
        ({"nemesis": "pause:one"}, "`time_limit: 8`", {"time_limit": 8}),
        ({"nemesis": "pause:one", "interval": 0.5}, "`pause:one:5s`", {"nemesis": "pause:one,pause:one:5s"}),
        ({"faults": [KILL]}, "5 s", {"faults": [{**KILL, "stop_ms": 5500}], "time_limit": 5.5}),
    ],
    ids=["time_limit", "nemesis", "faults"],
)
def test_the_setting_that_the_warning_names_removes_it(call: Call, fields, named: str, changed) -> None:
    fields = {"time_limit": 1.5, **fields}
    out = run(call, **fields)
    assert mentions(out, "warning", "too short", named)
    assert "warning" not in run(call, **fields | changed)


@pytest.mark.parametrize("concurrency", ["1n", "2n"])
@pytest.mark.usefixtures("call")
def test_the_long_fault_exposes_a_system_that_never_fails_over(concurrency: str) -> None:
    source = (ROOT / "examples/primary/primary.py").read_text()
    Path("boaster.py").write_text(source.replace("may_fail=lambda members: 0", "may_fail=lambda members: 1"))
    fields = {**SMALL, "system": "./boaster.py", "nemesis": "pause:one:n0", "concurrency": concurrency}
    fields |= {"recovery_s": 0.5, "rate": 20, "long_fault": True}
    assert {splitbrain.run(**fields, seed=seed).verdict for seed in range(sized(4, 30))} == {"invalid"}
