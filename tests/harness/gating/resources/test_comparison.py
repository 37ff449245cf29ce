"""The gate's long runs, on edited copies of protocols."""

import shutil
from collections import Counter
from pathlib import Path

import pytest
from msgspec.structs import replace

from harness.gating.costs.results import ranked
from harness.gating.costs.slowdowns import slowdowns
from harness.gating.simulated.costs import long_scenarios, resource_decision
from harness.gating.simulated.costs.leaks import Sizes
from harness.gating.simulated.costs.long_scenarios import BOUNDED, GROWING, Usage, long_setups, measure_pair
from harness.gating.simulated.costs.paired_runs import undecided
from harness.gating.simulated.costs.resource_decision import LongTrial
from harness.gating.simulated.measuring.memory import Holder
from harness.gating.simulated.measuring.setups import CostSetup, setups
from harness.planning.spec import RunSpec
from harness.planning.system_registry import under_test
from splitbrain_loader.names import ROOT
from tests.text import mentions

DELTA_SET = "benchmarks/protocols/delta_set.py"
JOIN, FIELD = "self.set.join(news)\n", "self.token = 0\n"
NEW_FIELD = FIELD, f"{FIELD}        self.recent = []\n"


def ranking(trial):
    return ranked(resource_decision.worst([trial]).values())


def after_join(statement):
    return JOIN, f"{JOIN}        {statement}\n"


@pytest.fixture
def compare(tmp_path):
    """Return a function that edits a copy of a file, and returns the findings by their keys."""

    def run(scenario, *edits, file=DELTA_SET, system=None, **tolerances):
        text = (ROOT / file).read_text()
        for old, new in edits:
            assert old in text
            text = text.replace(old, new)
        if system:
            shutil.copytree(ROOT / "nodes", tmp_path / "nodes", ignore=shutil.ignore_patterns("__pycache__"))
        (tmp_path / file).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / file).write_text(text)
        if system:
            spec, base = RunSpec(system=system, version=str(tmp_path)), str(ROOT)
        else:
            spec, base = (
                RunSpec(system=str(tmp_path / file)),
                str(Path(shutil.copy(ROOT / file, tmp_path)).parent),
            )
        old = under_test(replace(spec, version=base))
        short = setups(spec, base, old, under_test(spec))
        setup = next(one for one in long_setups(short, base, old) if one.scenario == scenario)
        trial = LongTrial(setup, measure_pair, tolerances)
        while (number := len(trial.pairs)) < trial.wanted:
            trial.add(number, measure_pair(replace(setup.spec, seed=number + 1), scenario, base))
        assert trial.results
        assert not undecided([trial], ranking(trial))
        results = resource_decision.worst([trial]).values()
        return {finding.key: finding for result in results for finding in slowdowns(ranked([result]))}

    return run


@pytest.fixture
def brief(monkeypatch):
    monkeypatch.setattr(long_scenarios, "FILL_WRITES", 100)
    monkeypatch.setattr(long_scenarios, "ROUND_OPERATIONS", 8)
    monkeypatch.setattr(long_scenarios, "EXTENSIONS", 4)


@pytest.mark.nightly
@pytest.mark.usefixtures("brief")
def test_copies_of_the_state_are_found_at_their_line(compare):
    found = compare(GROWING, after_join("repr(sorted(self.set.store.copy().items()))"))["work_growth"]
    (place,) = found.places
    assert "sorted" in Path(place.file).read_text().splitlines()[place.first - 1]
    assert mentions(found.details[0], "Replica.record")


@pytest.mark.usefixtures("brief")
def test_a_leak_is_found_and_named(compare):
    found = compare(BOUNDED, NEW_FIELD, after_join("self.recent.append(self.sequence)"))
    assert mentions(found["memory_growth"].details[0], "Replica.recent")


@pytest.mark.nightly
@pytest.mark.usefixtures("brief")
def test_a_cache_that_fills_late_is_no_leak(compare):
    assert not compare(BOUNDED, NEW_FIELD, after_join("self.recent = [*self.recent[-100:], news]"))


@pytest.mark.usefixtures("brief")
def test_each_version_has_its_own_log(compare):
    keeps_segments = "(kind and number <", "(kind == SUMMARY and number <"
    assert list(compare(BOUNDED, keeps_segments, file="nodes/wal.py", system="raft")) == ["disk_bytes"]


@pytest.mark.parametrize(("limit", "warnings"), [(99, 1), (5, 0)])
def test_a_leak_beside_a_growing_attribute_gets_a_warning(limit, warnings):
    large, small = Holder("Replica", "log"), Holder("Replica", "set")
    old = [Sizes(n, Counter({large: 900 * n}), 0, 0) for n in range(16)]
    new = [one._replace(memory=one.memory + Counter({small: 16 * min(limit, one.operations)})) for one in old]
    trial = LongTrial(CostSetup(BOUNDED, RunSpec(system=str(ROOT / DELTA_SET))), measure_pair, {})
    trial.add(0, (Usage(sizes=old), Usage(sizes=new)))
    found = resource_decision.possible_leaks([trial], under_test(trial.setup.spec).as_protocol)
    assert [bool(one.places) for one in found] == [True] * warnings


def disk(size, digest):
    return Usage(sizes=[Sizes(1, Counter(), 0, size * 100_000)], digests=[digest])


@pytest.mark.parametrize(
    ("sizes", "digest", "tolerances", "outcome"),
    [
        ([2], 0, {}, "worse"),
        ([2], 0, {"disk_bytes": 150}, "not worse"),
        ([2, 2], 1, {}, "undecided"),
        ([2, 2, 2], 1, {}, "worse"),
        ([2, 1], 1, {}, "not worse"),
    ],
)
def test_an_increase_must_recur_unless_the_steps_were_the_same(sizes, digest, tolerances, outcome):
    trial = LongTrial(CostSetup(GROWING, RunSpec()), measure_pair, tolerances)
    for number, size in enumerate(sizes):
        trial.add(number, (disk(1, 0), disk(size, digest)))
    assert resource_decision.worst([trial])["disk_bytes"].outcome == outcome
    assert bool(undecided([trial], ranking(trial))) == (trial.wanted > len(sizes)) == (outcome == "undecided")


def test_a_change_that_stalls_does_not_pass():
    trial = LongTrial(CostSetup(GROWING, RunSpec()), measure_pair, {})
    while len(trial.pairs) < trial.wanted:
        trial.add(len(trial.pairs), (disk(1, 0), Usage(stall="n1 crashed")))
    assert mentions(undecided([trial], ranking(trial)).text, "n1 crashed")
