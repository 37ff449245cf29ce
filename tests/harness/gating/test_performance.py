"""The gate's question "Did it get slower?", on edited copies of protocols."""

from __future__ import annotations

import shutil
import time
from dataclasses import dataclass
from pathlib import Path
from types import SimpleNamespace

import pytest
from msgspec import Struct
from msgspec.structs import replace

from harness.comparing.metrics import RESOURCES, parse_tolerances
from harness.errors import UsageError
from harness.gating.answers import Answer
from harness.gating.costs.results import ranked
from harness.gating.simulated.costs import performance
from harness.gating.simulated.costs.paired_runs import undecided
from harness.gating.simulated.inquiry import Inquiry
from harness.gating.simulated.measuring.scenarios import NO_CATCH_UP, Measurements, measure
from harness.gating.simulated.measuring.setups import CostSetup, setups
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from tests.text import mentions

ROOT = Path(__file__).parents[3]
PROTOCOLS = ROOT / "benchmarks" / "protocols"
ACK = 'class Ack(Message, frozen=True, tag="ack"):\n    sequence: int\n'


def setups_of(system, base):
    spec = RunSpec(system=system)
    return setups(spec, base, under_test(RunSpec(system=system, version=base)), under_test(spec))


@pytest.fixture
def ask(tmp_path, monkeypatch):
    """Return a function that compares a protocol with an edited copy, in all scenarios or in one."""

    def run(
        old="", new="", only="", *, file="delta_set.py", seconds=600.0, seed=1, config=(), **tolerances
    ) -> Answer:
        source = (PROTOCOLS / file).read_text()
        assert old in source
        for name, text in (("base", source), ("change", source.replace(old, new))):
            (tmp_path / name).mkdir(exist_ok=True)
            (tmp_path / name / file).write_text(text)
        if only:
            monkeypatch.setattr(
                performance, "setups", lambda *a: [s for s in setups(*a) if s.scenario == only][:1]
            )
            monkeypatch.setattr(performance, "long_setups", lambda *_: [])
        spec = RunSpec(system=str(tmp_path / "change" / file), options={"config": dict(config)})
        until = time.monotonic() + seconds
        inquiry = Inquiry(spec, str(tmp_path / "base"), seed, 1, tmp_path / "runs", until, lambda _: None)
        return performance.answer(inquiry, tolerances)

    return run


def test_sending_the_whole_state_is_found(ask) -> None:
    found = ask("if start < self.forgotten:", "if True:", "steady load")
    (finding,) = found.findings
    assert (found.verdict, finding.key) == ("invalid", "bytes")
    assert finding.percent > 50
    assert mentions(finding.text, "bytes per operation", "steady load", "3 nodes")
    assert [row[0] for row in found.table if row[-1] == "worse"] == ["bytes"]
    assert "simulated runs of or-set," in found.summary


@pytest.mark.nightly
def test_a_version_that_never_catches_up_is_found(ask) -> None:
    found = ask("if acked < self.sequence:", "if acked < self.sequence < 20:", "partition")
    assert [finding.key for finding in found.findings] == ["stalls"]
    assert mentions(found.findings[0].text, "n1", "catch up")


@pytest.mark.nightly
def test_a_new_field_passes(ask) -> None:
    found = ask(ACK, f"{ACK}    priority: int = 0\n", "steady load")
    assert found.verdict == "valid"
    assert mentions(found.summary, "not measured", "failover")


@pytest.mark.nightly_except("False")
@pytest.mark.parametrize("is_on", [False, True])
def test_costs_are_measured_with_a_setting_that_the_base_lacks(ask, is_on) -> None:
    old = "class Config(Struct, frozen=True, forbid_unknown_fields=True):\n"
    new = f"{old}    eager: bool = False\n\n    def __post_init__(self):\n"
    new += (
        "        __import__('msgspec').structs.force_setattr(self, 'round_ms', 10 if self.eager else 50)\n\n"
    )
    found = ask(old, new, "steady load", config={"eager": is_on})
    assert found.verdict == ("invalid" if is_on else "valid")


PREFERS_N0 = """
        if self.id != "n0" and self._can_take_over("n0") and self._may_read() and not self.hand_over.successor:
            self.hand_over.begin("n0", self.now_ns + self._timeout_ns)
            self._send_take_over()
"""


@pytest.mark.nightly
def test_a_preferred_leader_that_reaches_only_the_leader_causes_elections(tmp_path) -> None:
    shutil.copytree(ROOT / "nodes", tmp_path / "nodes", ignore=shutil.ignore_patterns("__pycache__", "*.so"))
    core, tick = tmp_path / "nodes/raft/core.py", "self.hand_over.expire(self.now_ns)"
    core.write_text(core.read_text().replace(f"{tick}\n", tick + PREFERS_N0))
    [setup] = (one for one in setups_of("raft", str(ROOT)) if one.scenario == "partial partition")
    key = "leader_changes", "during a partial partition"
    usual, preferring = (
        measure(replace(setup.spec, seed=1, version=version), setup.scenario).values[key]
        for version in (None, str(tmp_path))
    )
    assert usual == 0 < preferring


def test_no_time_is_no_pass(ask) -> None:
    found = ask(seconds=0)
    assert found.verdict == "unknown"
    assert "time ran out" in found.undecided


@pytest.mark.parametrize(("latency", "reason"), [(0.02, "latency"), (0.01, "time ran out")])
def test_too_few_pairs_are_blamed_on_a_metric_only_if_it_has_grown(latency, reason) -> None:
    old = Measurements({("latency_p50", ""): 0.01}, stall="", digest=1)
    new = Measurements({("latency_p50", ""): latency}, stall="", digest=2)
    setup, pairs = setups_of("raft", str(ROOT))[0], dict.fromkeys(range(3), (old, new))
    trial = performance._ShortTrial(setup, performance._short_pair, {}, pairs, peers=[], field_bytes=0)
    trial.peers.append(trial)
    trial.look(last=True)
    assert reason in undecided([trial], ranked(trial.results.values())).text


@pytest.mark.parametrize(("stall", "warnings"), [(f"n2 {NO_CATCH_UP}", 0), ("n2 crashed", 1)])
def test_a_base_that_gets_stuck_is_a_warning_unless_a_node_only_stays_behind(stall, warnings) -> None:
    stuck = Measurements({}, stall, digest=1)
    setup, pairs = CostSetup("partition", RunSpec()), {0: (stuck, stuck)}
    trial = performance._ShortTrial(setup, performance._short_pair, {}, pairs, peers=[], field_bytes=0)
    texts = [finding.text for finding in performance._unmeasured_warnings([trial])]
    assert len(texts) == warnings
    assert mentions(" ".join([performance._summary([trial], [], {}, 0), *texts]), "partition")


def test_tolerances_are_validated() -> None:
    assert parse_tolerances(["bytes=30", "failover=12.5%"]) == {"bytes": 30, "failover": 12.5}
    general = parse_tolerances(["bytes=30", "5"])
    assert (general["bytes"], general["syncs"]) == (30, 5)
    for text in ("byte=3", "bytes=", "bytes=-1", "bytes=nan", "=3", "stalls=3", "gap=3", "bytes"):
        with pytest.raises(UsageError, match="--tolerance"):
            parse_tolerances([text])


@pytest.mark.nightly
def test_a_tolerance_replaces_the_room_for_a_new_field(ask) -> None:
    found = ask(ACK, f"{ACK}    priority: int = 0\n", "steady load", bytes=2)
    assert [finding.key for finding in found.findings] == ["bytes"]


@pytest.mark.nightly
def test_computation_that_grows_with_the_state_is_found(ask) -> None:
    found = ask("self.set.join(news)", "self.set.join(news); self.set.dump()", work=1000)
    assert [finding.key for finding in found.findings] == ["work_growth"]
    assert {row[0] for row in found.table} >= set(RESOURCES)


@pytest.mark.nightly
def test_a_crash_is_found(ask) -> None:
    found = ask("self.set.join(record)", "self.set.merge(record)", "lost quorum")
    assert [finding.key for finding in found.findings] == ["stalls"]
    assert mentions(found.findings[0].text, "crashed", "AttributeError")


@pytest.mark.nightly
def test_a_slower_failover_is_found_again_with_the_same_seed(ask) -> None:
    first, second = (
        ask("election_ms: int = 200", "election_ms: int = 400", "failover", file="zab.py") for _ in "12"
    )
    assert [finding.key for finding in first.findings] == ["failover"]
    assert first == second


@pytest.mark.nightly
@pytest.mark.parametrize("seed", range(1, 4))
def test_a_small_change_of_timing_passes(ask, seed) -> None:
    assert ask("round_ms: int = 50", "round_ms: int = 52", seed=seed).verdict == "valid"


@pytest.mark.nightly
@pytest.mark.parametrize(
    "system",
    [
        "raft",
        "gossip",
        "bft",
        "fleet",
        "notes",
        "hybrid",
        "fleet-bft",
        *map(str, sorted(PROTOCOLS.glob("*.py"))),
    ],
    ids=lambda system: Path(system).stem,
)
def test_every_protocol_gets_through_its_scenarios(system, tmp_path) -> None:
    measured, base = set(), ROOT
    if system.endswith(".py"):
        system, base = shutil.copy(system, tmp_path), tmp_path
    for setup in setups_of(system, str(base)):
        found = measure(replace(setup.spec, seed=7), setup.scenario)
        assert not found.stall, setup
        measured |= {name for name, _ in found.values}
    assert measured >= {"messages", "bytes", "syncs", "latency_p50", "idle_bytes", "quorum_recovery"}


@dataclass
class Tree:
    children: list[Tree]


class Branch(Struct):
    tree: Tree


def test_the_fields_of_a_message_that_contains_itself_are_counted_once():
    assert performance._count_fields(SimpleNamespace(messages=Branch)) == 2
