"""A system that believes its members, with one that lies."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from checkers import honest_trace
from checkers.exemptions import exemptions
from checkers.history import read
from harness.planning.spec import RunSpec
from harness.running.run import Outcome, execute
from harness.storage.trace_file import TraceFile


def run(folder: Path, nemesis: str, seed: int = 1, **options: Any) -> Outcome:
    spec = RunSpec(nemesis=[nemesis], seed=seed, time_limit=2.0, interval=0.5, quiet=1.0, **options)
    return execute(spec, folder, report=False)


@pytest.mark.nightly_except("equivocate")
@pytest.mark.parametrize("shape", ["equivocate", "replay"])
def test_raft_believes_what_one_member_says(tmp_path: Path, shape: str) -> None:
    outcome = run(tmp_path, f"byzantine:{shape}")
    assert outcome.verdict == "invalid"
    assert "nonlinearizable" in outcome.summary["anomalies"]


def test_gossip_spreads_what_one_member_says(tmp_path: Path) -> None:
    outcome = run(tmp_path, "byzantine:equivocate", system="gossip", workload="or-set")
    assert outcome.verdict == "invalid"
    assert "phantom-element" in outcome.summary["anomalies"]


@pytest.mark.nightly_except("withhold")
@pytest.mark.parametrize("shape", ["delay", "withhold"])
def test_what_looks_like_a_bad_network_raft_bears(tmp_path: Path, shape: str) -> None:
    """No checker blames the others for a liar's silence."""
    assert run(tmp_path, f"byzantine:{shape}").verdict == "valid"


def test_a_liar_is_no_witness(tmp_path: Path) -> None:
    outcome = run(tmp_path, "byzantine:delay", liars=2)
    (invariants,) = (result for result in outcome.results if result.checker == "raft-invariants")
    assert [(one.count, one.unit) for one in exemptions(invariants)] == [(2, "node trace")]
    names = honest_trace.liars(read(tmp_path / "history.jsonl"))
    assert len(names) == 2
    trace = TraceFile(tmp_path / "trace.jsonl")
    last = {event.node: event.kind for event in honest_trace.HonestTrace(trace)}
    assert {last[name] for name in names} == {"lying"}
    assert {event.kind for event in trace if event.node in names} >= {"lying", "honest", "apply"}


def chain(folder: Path, nemesis: str, **options: Any) -> Outcome:
    spec = RunSpec(
        system="bft", nodes=4, nemesis=[nemesis], time_limit=1.5, interval=0.5, quiet=1.0, rate=30, **options
    )
    return execute(spec, folder, report=False)


@pytest.mark.nightly
@pytest.mark.parametrize("shape", ["equivocate", "twin", "amnesia", "censor"])
def test_of_four_members_of_a_chain_one_may_lie(tmp_path: Path, shape: str) -> None:
    assert chain(tmp_path, f"byzantine:{shape}").verdict == "valid"


@pytest.mark.nightly
def test_two_of_four_make_the_others_disagree(tmp_path: Path) -> None:
    outcome = chain(tmp_path, "byzantine:equivocate", liars=2)
    assert outcome.verdict == "invalid"
    assert "fork" in outcome.summary["anomalies"]
