"""The search for a failure's commit, on scripted histories."""

import pytest

from benchmarks.detection.bisection import SITUATIONS, linear, measure, searched
from harness.bisecting.commit_runs import search_for
from harness.bisecting.history import History
from harness.bisecting.search import Search
from harness.failures import bisection_wording as wording
from harness.failures.record import Record
from harness.planning.spec import RunSpec
from harness.storage.bisection import Counts
from tests.sample_size import sized

# good - a - b ------ merge - c
#   \               /
#    side1 - side2
MERGED = {
    "a": ["good"],
    "b": ["a"],
    "side1": ["good"],
    "side2": ["side1"],
    "merge": ["b", "side2"],
    "c": ["merge"],
}


def since(culprit, special=None):
    """Return runs that always fail from a commit of a linear history on. Some commits have other results."""
    return lambda commit: (special or {}).get(
        int(commit), Counts(failed=1) if int(commit) >= culprit else Counts(passed=1)
    )


def bisect(run, history=None, runs_max=1000):
    return searched(Search(history or linear(64), 1), run, runs_max)


def hashes(commits):
    return [commit.hash for commit in commits]


def test_a_rare_failure_is_found_beside_one_that_is_always_there():
    histories = sized(20, 1000)
    totals = measure(SITUATIONS[0], histories, seed=1)
    assert totals["right"] >= 0.95 * histories
    assert totals["wrong"] <= 0.01 * histories
    assert totals["builds"] <= 10 * histories


@pytest.mark.parametrize("culprit", [1, 2, 37, 64])
def test_a_commit_is_named_with_its_counts_and_those_of_its_parent(culprit):
    search = Search(linear(64), 1)
    result = searched(search, since(culprit))
    assert (result.outcome, result.is_complete, result.merge) == ("found", True, None)
    [suspect], [parent] = result.suspects, result.cleared
    assert (suspect.hash, parent.hash) == (str(culprit), str(culprit - 1))
    assert suspect.counts.failed >= 3
    assert parent.counts.passed >= 5
    assert len(search.counts) <= 8


def test_a_commit_that_passes_by_chance_is_not_trusted():
    lucky = iter(range(4))

    def run(commit):
        return Counts(passed=1) if commit == "32" and next(lucky, None) is not None else since(20)(commit)

    assert hashes(bisect(run).suspects) == ["20"]


@pytest.mark.parametrize("useless", [None, Counts(unknown=1), Counts(ended_by={"crash": 1})])
def test_commits_that_cannot_tell_give_a_range_only_if_they_are_next_to_the_culprit(useless):
    special = dict.fromkeys(range(30, 35), useless)
    assert hashes(bisect(since(36, special)).suspects) == ["36"]
    result = bisect(since(33, special))
    assert (result.outcome, result.is_complete) == ("range", True)
    assert hashes(result.suspects) == ["35", "34", "33", "32", "31", "30"]
    assert hashes(result.cleared) == ["29"]


def test_a_failure_that_rarely_ends_the_suspect_s_runs_hides_where_it_ends_all():
    crash, turns = Counts(ended_by={"crash": 1}), iter(range(1000))

    def run(commit):
        if int(commit) < 10:
            return since(10, {9: crash})(commit)
        return (Counts(failed=1), Counts(passed=1), Counts(passed=1), crash)[next(turns) % 4]

    assert hashes(bisect(run).suspects) == ["10", "9"]


def test_a_long_stretch_of_broken_commits_is_not_built_one_by_one():
    search = Search(linear(64), 1)
    assert hashes(searched(search, since(60, dict.fromkeys(range(15, 50)))).suspects) == ["60"]
    assert len(search.counts) <= 16


def test_both_ends_are_checked():
    assert (bisect(since(0)).outcome, hashes(bisect(since(0)).suspects)) == ("older", ["0"])
    for run in (since(65), since(1, {64: None}), since(1, {64: Counts(unknown=1)})):
        assert (bisect(run).outcome, bisect(run).is_complete) == ("absent", True)


def test_a_bad_commit_is_doubted_only_if_its_runs_passed():
    assert "--bad" in wording.advice(bisect(since(65)), "1234567")
    unclear = bisect(since(1, {64: Counts(unknown=1, problem="no CPU")}))
    assert not wording.advice(unclear, "1234567")
    assert "could not tell" in wording.headline(unclear)
    assert "no CPU" in list(wording.evidence(unclear))[-1]


def test_a_good_commit_that_does_not_build_matters_only_as_the_parent():
    assert hashes(bisect(since(2, {0: None})).suspects) == ["2"]
    result = bisect(since(1, {0: None}))
    assert (result.outcome, hashes(result.suspects), result.cleared) == ("range", ["1", "0"], [])


@pytest.mark.parametrize("runs", range(1, 20, 3))
def test_a_search_that_is_stopped_gives_a_range_with_the_culprit(runs):
    result = bisect(since(37), runs_max=runs)
    assert (result.outcome, result.is_complete) == ("range", False)
    assert "37" in hashes(result.suspects)


@pytest.mark.parametrize(
    ("failing", "culprit", "parents", "merge"),
    [
        ("side2 merge c", "side2", ["side1"], "merge"),
        ("b merge c", "b", ["a"], None),
        ("merge c", "merge", ["b", "side2"], None),
    ],
)
def test_either_side_of_a_merge_or_the_merge_itself_is_named(failing, culprit, parents, merge):
    def run(commit):
        return Counts(failed=1) if commit in failing.split() else Counts(passed=1)

    result = bisect(run, History(MERGED, "good", "c"))
    assert (hashes(result.suspects), hashes(result.cleared)) == ([culprit], parents)
    assert (result.merge and result.merge.hash) == merge


def test_a_branch_is_not_blamed_for_what_it_had_when_it_forked():
    def run(commit):
        return Counts(passed=1) if commit == "good" else Counts(failed=1)

    result = bisect(run, History({"a": ["fork"], "b": ["a"]}, "good", "b"))
    assert (result.outcome, hashes(result.suspects)) == ("older", ["fork"])


def search_for_one_run_in_200():
    record = Record(id="abc", title="", system="db.py", key="", failed_runs=1, runs=200)
    return search_for(record, RunSpec(env="process"), linear(16))


def test_a_real_reproducer_that_always_fails_needs_few_runs_however_rare_the_failure_was():
    search = search_for_one_run_in_200()
    result = searched(search, lambda commit: Counts(failed=1) if int(commit) >= 7 else Counts(passed=1))
    assert [commit.hash for commit in result.suspects] == ["7"]
    assert sum(counts.runs for counts in search.counts.values()) < 50


def test_the_bad_commit_gets_the_runs_that_a_rare_failure_needs():
    search = search_for_one_run_in_200()
    assert searched(search, lambda _: Counts(passed=1)).outcome == "absent"
    assert search.counts["16"].runs > 1000
