"""Members that come and go while clients work, in simulation."""

from __future__ import annotations

import json

import pytest
from msgspec.structs import replace

from harness.errors import UsageError
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.running.run import execute
from nemeses.fault import Fault
from tests.sample_size import sized

SPEC = RunSpec(system="gossip", workload="g-set", nemesis=["membership"], time_limit=6.0)


def test_spares_are_drawn_where_members_are_to_change() -> None:
    numbers = {make_plan(replace(SPEC, seed=seed)).spec.spares for seed in range(12)}
    assert numbers == {1, 2, 3}
    assert make_plan(RunSpec()).spec.spares is None
    assert make_plan(replace(SPEC, spares=5)).spec.node_names()[-1] == "n9"


@pytest.mark.parametrize(
    ("change", "said"),
    [
        (
            {"system": "bft", "nodes": 4, "nemesis": [], "spares": 1},
            "bft .*membership",
        ),
        ({"system": "bft", "nodes": 4}, "'membership' is not supported"),
        ({"spares": 0}, "1 spare"),
    ],
)
def test_what_cannot_change_its_members_is_refused(change: dict[str, object], said: str) -> None:
    with pytest.raises(UsageError, match=said):
        make_plan(replace(SPEC, **change))


@pytest.mark.nightly
@pytest.mark.parametrize("nemesis", [["membership"], ["membership", "kill", "partition"]])
@pytest.mark.parametrize(("system", "workload"), [("gossip", "g-set"), ("raft", "register")])
def test_members_come_and_go_and_nothing_is_lost(
    system: str, workload: str, nemesis: list[str], tmp_path
) -> None:
    bit = set()
    for seed in range(3):
        spec = replace(
            SPEC, system=system, workload=workload, seed=seed, nemesis=nemesis, rate=sized(50, 200)
        )
        outcome = execute(spec, tmp_path / str(seed), report=False)
        assert outcome.verdict == "valid", [r.why for r in outcome.results if r.why]
        bit |= {shape for shape, counts in outcome.summary["shapes"].items() if counts["bit"]}
    assert len([shape for shape in bit if shape.startswith("membership:")]) > 2


@pytest.mark.nightly
@pytest.mark.parametrize("workload", ["broadcast", "pn-counter"])
def test_no_spare_is_asked_before_a_run_begins(workload: str, tmp_path) -> None:
    outcome = execute(replace(SPEC, workload=workload, time_limit=3.0), tmp_path, report=False)
    assert outcome.verdict == "valid"


@pytest.mark.nightly
def test_replacing_every_member_keeps_the_cluster_size(tmp_path) -> None:
    fault = Fault(start_ms=500, stop_ms=3000, family="membership", shape="turnover", target="all")
    spec = replace(SPEC, nemesis=[], faults=[fault], spares=5)
    outcome = execute(spec, tmp_path, report=False)
    assert outcome.verdict == "valid"
    ops = [json.loads(line) for line in (tmp_path / "history.jsonl").read_text().splitlines()]
    stop = next(op["value"] for op in ops if op["f"] == "membership" and op["value"]["phase"] == "stop")
    others = [f"n{n}" for n in range(5, 10)]
    views = stop["evidence"]["members"]
    assert list(views) == others
    # The change counts as done once most members report it; the rest may not have heard of the last leave yet.
    assert list(views.values()).count(others) >= 3
    assert all(set(others) <= set(view) for view in views.values())
    assert stop["evidence"]["undone"] == []


def test_a_gossip_spare_joins_after_all_first_members_have_gone(tmp_path) -> None:
    steps = [("n2", "n3"), ("n2", "n4")]
    faults = [
        Fault(start_ms=at_ms, stop_ms=at_ms + 3000, family="membership", shape="explicit", target=members)
        for at_ms, members in zip((1000, 12_000), steps, strict=True)
    ]
    spec = RunSpec(
        system="gossip", workload="g-set", nodes=2, spares=3, rate=10, time_limit=20, faults=faults
    )
    outcome = execute(spec, tmp_path, report=False)
    assert outcome.verdict == "valid", [r.why for r in outcome.results if r.why]
    assert outcome.summary["bite"]["membership"]["bit"] == 2
