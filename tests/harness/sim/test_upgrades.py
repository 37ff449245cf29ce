"""Two versions of a protocol in one simulated cluster: the fault ``upgrade`` and the checker ``compatibility``."""

from __future__ import annotations

import shutil

import pytest
from msgspec.structs import replace

from checkers.faults import faults
from checkers.result import merge
from harness.errors import UsageError
from harness.hunting.recipes.long_runs import drawn
from harness.hunting.recipes.recipe import upgrading
from harness.hunting.recipes.simulated.dense_runs import dense_run
from harness.hunting.recipes.simulated.short_runs import short_run
from harness.hunting.search_space.space import search_space
from harness.hunting.simulating.execute_short_runs import batch
from harness.planning.plan import make_plan
from harness.planning.spec import RunSpec
from harness.planning.upgrades import with_upgrade
from harness.running.run import Recording, execute
from nemeses.fault import Fault
from nemeses.types import upgrade
from splitbrain_loader.names import ROOT
from tests.harness.sim.pings import THERE_AND_BACK, pings
from tests.text import mentions

BOTH = (("old", "new"), ("new", "old"))


def executed(spec: RunSpec):
    (recording := Recording(make_plan(spec), None)).make(None)
    return recording, {result.checker: result for result in recording.results()}


@pytest.mark.nightly_except("edits1")
@pytest.mark.parametrize(
    "edits",
    [
        (),
        ("    commit: int = 0", "    commit: int = 0\n    hint: int = 7"),
        ("    vote: int = 0", "    vote: int = 0\n    hint: int = 0", "vote=4", "vote=4, hint=9"),
        ("    lease: Lease", "    lease: Lease\n    hint: int = 7"),
        ("    vote: int = 0", "", ", vote=4", ""),
        ("index", "position"),
        (
            "commit: int = 0",
            "applied: int = msgspec.field(default=0, name='commit')",
            "commit=5",
            "applied=5",
        ),
        ("commit: int = 0", "hint: str = ''", "commit=5", "hint='x'"),
        ("list[Entry]", "tuple[Entry, ...]", "[entry]", "(entry,)"),
    ],
)
def test_compatible_changes_pass(tmp_path, edits):
    _, results = executed(pings(tmp_path, *edits))
    assert merge(results.values()) == "valid"
    assert results["invariants"].coverage["steps"]
    coverage = results["compatibility"].coverage
    assert coverage["changes"] == 3
    assert coverage["records"]["saved"]
    assert coverage["messages"]["ping"]


@pytest.mark.nightly_except("edits0-expected0", "edits2-expected2", "edits6-expected6")
@pytest.mark.parametrize(
    ("edits", "expected"),
    [
        (
            ("commit", "applied"),
            {("dropped-field", "ping", "commit", "old"), ("dropped-field", "ping", "applied", "new")},
        ),
        (
            ("until", "expiry"),
            {
                ("dropped-field", tag, f"{path}.lease.{name}", writer)
                for tag, path in (("ping", "entries"), ("saved", "entry"))
                for name, writer in (("until", "old"), ("expiry", "new"))
            },
        ),
        (
            ("    term: int\n    index: int", "    index: int\n    term: int"),
            {
                ("moved-field", tag, f"{path}.{name}", writer)
                for tag, path in (("ping", "entries"), ("saved", "entry"))
                for name in ("term", "index")
                for writer in ("old", "new")
            },
        ),
        (
            ("    vote: int", "    hint: int = 0\n    vote: int"),
            {("moved-field", "saved", "vote", "old"), ("moved-field", "saved", "vote", "new")},
        ),
        (
            ('"ping"):', '"beat"):'),
            {("undecodable-message", "ping", "", "old"), ("undecodable-message", "beat", "", "new")},
        ),
        (
            ("commit: int = 0", "commit: int\n    hint: int", "commit=5", "commit=5, hint=1"),
            {("undecodable-message", "ping", "hint", "old")},
        ),
        (('"saved"', '"kept"'), {("undecodable-record", "saved", "", "old")}),
        (
            ("vote: int = 0", "vote: int | str = 0", "vote=4", "vote='n0'"),
            {("undecodable-record", "saved", "vote", "new")},
        ),
    ],
)
def test_incompatible_changes_name_the_type_the_field_and_the_direction(tmp_path, edits, expected):
    _, results = executed(pings(tmp_path, *edits))
    found = results["compatibility"].anomalies
    assert {(a.type, a.data["tag"], a.data["field"], a.data["writer"]) for a in found} == expected
    assert all((a.data["writer"], a.data["reader"]) in BOTH for a in found)
    assert results["bite"].verdict == "valid"


def test_a_node_that_another_fault_keeps_down_changes_its_version_at_its_next_start(tmp_path):
    there, back, _ = THERE_AND_BACK
    kill = Fault(
        start_ms=there.start_ms - 10, stop_ms=there.stop_ms + 10, family="kill", shape="all", target="all"
    )
    recording, _ = executed(pings(tmp_path, faults=[kill, there, back]))
    _, hidden, rollback = faults(recording.history)
    assert not hidden.evidence["bit"]
    assert mentions(upgrade.FAMILY.words.observed(hidden.evidence), "stayed down")
    assert rollback.evidence["nodes"]["n0"]["version_before"] == "new"


def test_a_node_keeps_its_version_and_the_record_names_both(tmp_path):
    kill = Fault(start_ms=200, stop_ms=220, family="kill", shape="all", target="all")
    spec = pings(tmp_path, faults=[THERE_AND_BACK[0], kill, THERE_AND_BACK[1]])
    recording, results = executed(spec)
    up, _, back = faults(recording.history)
    changes = [
        (f.evidence["nodes"]["n0"]["version_before"], f.evidence["nodes"]["n0"]["version_after"])
        for f in (up, back)
    ]
    assert tuple(changes) == BOTH
    assert results["compatibility"].coverage["changes"] == 2
    assert mentions(
        upgrade.FAMILY.words.phrase(["n0"], back.detail).clause,
        "rolled back",
        spec.upgrade_from,
        "working tree",
    )
    assert executed(spec)[0].history == recording.history


@pytest.mark.nightly
def test_the_report_names_the_old_version(tmp_path):
    spec = pings(tmp_path)
    execute(spec, tmp_path / "run")
    assert "working tree, upgraded from" in (tmp_path / "run/report.html").read_text()


def test_a_run_in_which_no_version_changed_is_unknown(tmp_path):
    _, results = executed(pings(tmp_path, faults=[THERE_AND_BACK[1]]))
    assert (results["compatibility"].verdict, results["bite"].verdict) == ("unknown", "unknown")


def test_the_old_version_runs_without_a_new_setting(tmp_path):
    edits = ("    period_ms", "    burst: int = 1\n    period_ms")
    _, results = executed(pings(tmp_path, *edits, options={"config": {"burst": 2, "period_ms": 9}}))
    assert merge(results.values()) == "valid"


def test_upgrade_from_implies_the_fault_unless_faults_are_listed(tmp_path):
    spec = pings(tmp_path)
    assert with_upgrade(spec) == spec
    assert with_upgrade(replace(spec, faults=[], nemesis=["kill"])).nemesis == ["kill", "upgrade"]


def test_unusable_upgrades_are_rejected(tmp_path):
    with pytest.raises(UsageError, match="--upgrade-from"):
        make_plan(RunSpec(nemesis=["upgrade"]))
    with pytest.raises(UsageError, match="permanent"):
        make_plan(pings(tmp_path, faults=[replace(THERE_AND_BACK[0], permanent=True)]))


@pytest.mark.parametrize("shape", [shape.name for shape in upgrade.FAMILY.shapes])
def test_each_planned_fault_changes_its_nodes_and_moves_no_other(tmp_path, shape):
    spec = pings(tmp_path, faults=[], time_limit=5.0)
    for seed, nodes in enumerate((2, 3, 5, 20) * 3):
        plain = replace(spec, seed=seed, nodes=nodes, nemesis=["kill"], upgrade_from=None)
        mixed = replace(plain, nemesis=[f"upgrade:{shape}", "kill"], upgrade_from=spec.upgrade_from)
        planned = make_plan(mixed).schedule.faults
        assert [f for f in planned if f.family != "upgrade"] == make_plan(plain).schedule.faults
        new, free_ms = set(), 0
        for fault in (f for f in planned if f.family == "upgrade"):
            assert free_ms <= fault.start_ms < fault.stop_ms <= 5000
            assert all((node in new) == (fault.shape == "rollback") for node in fault.target)
            new, free_ms = new ^ set(fault.target), fault.stop_ms
        assert len(new) in {"canary": range(1, nodes), "rollback": range(nodes)}.get(shape, [nodes])


@pytest.fixture(scope="module")
def copy(tmp_path_factory) -> str:
    path = tmp_path_factory.mktemp("protocols")
    for package in ("nodes", "fleet"):
        shutil.copytree(ROOT / package, path / package, ignore=shutil.ignore_patterns("__pycache__"))
    return str(path)


@pytest.mark.nightly
@pytest.mark.parametrize("nemesis", [(), ("partition",), ("upgrade:rollback",)])
def test_every_run_of_a_hunt_has_an_upgrade(copy, nemesis):
    space = search_space(RunSpec(upgrade_from=copy), ["register"], nemesis)
    for seed in range(5):
        dense = upgrading(space, dense_run(space, seed, {"append": 5.0}))
        for spec in (drawn(space, seed), short_run(space, seed), dense):
            allowed = [fault for fault in make_plan(spec).schedule.faults if space.allows(fault)]
            assert any(f.family == "upgrade" and upgrade.destination(f) == "new" for f in allowed)


@pytest.mark.nightly
def test_byzantine_nodes_cause_no_alarm(copy):
    spec = RunSpec(
        system="bft",
        upgrade_from=copy,
        nodes=4,
        nemesis=["byzantine", "upgrade:rolling"],
        time_limit=2.0,
        rate=10,
    )
    _, results = executed(spec)
    assert merge(results.values()) == "valid"
    assert results["compatibility"].coverage["messages"]


@pytest.mark.nightly
@pytest.mark.parametrize("system", ["raft", "gossip", "bft", "fleet", "notes", "hybrid", "fleet-bft"])
def test_a_protocol_upgrades_to_itself(copy, system):
    made = batch(search_space(RunSpec(system=system, upgrade_from=copy)), range(40))
    assert made.failed == []
