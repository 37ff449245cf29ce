"""What `splitbrain advise` answers, what it refuses, and that its answers can be tested."""

from __future__ import annotations

import json
from pathlib import Path

import msgspec
import pytest

from fleet.advice import Advice, Requirements, advise, campaign
from harness.campaigns.defining.campaign import Campaign, Overrides, load, plan
from harness.cli.run import check_plan
from tests.command_line import Call, refused


def loaded(answer: Advice, directory: Path) -> Campaign:
    file = directory / "advice.yaml"
    file.write_bytes(msgspec.yaml.encode(campaign(answer)))
    return load(file)


@pytest.mark.parametrize(
    ("flags", "expected"),
    [
        ("", ("raft", 1, 1, 0, 0)),
        ("--machines 2", ("raft", 1, 1, 0, 0)),
        ("--machines 3", ("raft", 3, 2, 1, 0)),
        ("--survive 2", ("raft", 5, 3, 2, 0)),
        ("--machines 5 --survive 2", ("raft", 5, 3, 2, 0)),
        ("--machines 9 --survive 3", ("raft", 7, 4, 3, 0)),
        ("--machines 4 --survive 1", ("hybrid", 4, 2, 1, 0)),
        ("--machines 40 --survive 2", ("hybrid", 40, 3, 2, 0)),
        ("--cut-off --tasks", ("hybrid", 3, 2, 1, 0)),
        ("--cut-off --tasks --survive 2", ("hybrid", 5, 3, 2, 0)),
        ("--cut-off --machines 3", ("gossip", 3, 1, 2, 0)),
        ("--liars 1", ("tendermint", 4, 3, 0, 1)),
        ("--liars 1 --tasks", ("tendermint", 4, 3, 0, 1)),
        ("--liars 1 --survive 1", ("tendermint", 7, 5, 1, 1)),
    ],
)
def test_the_arithmetic(call: Call, flags: str, expected: tuple[object, ...]) -> None:
    called = call("advise", *flags.split(), "--json")
    assert called.code == 0, called
    answer = json.loads(called.out)
    names = ("strategy", "members", "quorum", "may_fail", "may_lie")
    assert tuple(answer[name] for name in names) == expected


@pytest.mark.parametrize(
    ("flags", "words"),
    [
        ("--machines 4 --survive 2", ("5 machines", "only 1")),
        ("--machines 1 --survive 1", ("must survive",)),
        ("--machines 3 --liars 1", ("needs 4 machines", "Byzantine")),
        ("--machines 1 --cut-off", ("cannot be partitioned",)),
        ("--liars 1 --cut-off", ("--liars",)),
        ("--cut-off --tasks --machines 2", ("needs 3 machines",)),
        ("--cut-off --tasks --survive 3", ("needs 7 voters", "at most 5")),
        ("--cut-off --tasks --agents 100000", ("20,000",)),
        ("--agents 100000", ("20,000", "1,000")),
        ("--liars 1 --agents 2000", ("400", "200")),
        ("--json --prove", ("mutually exclusive",)),
    ],
)
def test_a_wish_that_cannot_be_granted(call: Call, flags: str, words: tuple[str, ...]) -> None:
    refused(call("advise", *flags.split()), "advise: ", *words)


def test_the_answer_gives_its_reason_and_the_command(call: Call) -> None:
    called = call("advise", "--agents", "40", "--survive", "1")
    assert "3 machines" in called.out
    assert "8 changes" in called.out
    assert called.out.endswith("fleet up --host HOST1\n")
    assert "own machine" in called.out


@pytest.mark.parametrize(
    "wish",
    [
        Requirements(),
        Requirements(survive=1),
        Requirements(machines=3, cut_off=True),
        Requirements(machines=4, cut_off=True, tasks=True),
        Requirements(machines=7, survive=2),
        Requirements(liars=1),
        Requirements(liars=1, survive=1),
    ],
)
def test_every_answer_has_a_campaign_that_can_run(wish: Requirements, tmp_path: Path) -> None:
    answer = advise(wish)
    planned = plan(loaded(answer, tmp_path), Overrides(), "advice")
    check_plan(planned, "advice")
    assert {run.spec.nodes for run in planned} == {answer.members}
    assert {run.spec.env for run in planned} == {"sim", "process"}


@pytest.mark.parametrize(("machines", "nodes"), [(5, 6), (7, 7), (500, 9)])
def test_a_hybrid_is_tested_with_a_spare_node_and_a_voter_that_dies_for_good(
    machines: int, nodes: int, tmp_path: Path
) -> None:
    answer = advise(Requirements(machines=machines, survive=2, cut_off=True, tasks=True))
    specs = [run.spec for run in plan(loaded(answer, tmp_path), Overrides(), "advice")]
    assert {(spec.nodes, spec.options["config"]["voters"]) for spec in specs} == {(nodes, 5)}
    assert {spec.env for spec in specs if any(fault.permanent for fault in spec.faults)} == {"sim", "process"}
