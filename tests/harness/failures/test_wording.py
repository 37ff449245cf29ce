"""How a failure's needs, times and counts read."""

import pytest

from harness.campaigns.results.recurrence import Recurrence, count_by_state, overlap_note
from harness.diagnosis import prose
from harness.diagnosis.fault_types import alternatives_in_words
from harness.diagnosis.identity import ANY_INVARIANT, Identity
from harness.executing.entries.verdict_counts import RunTally
from harness.failures.record import Record, Sample, Seen


@pytest.mark.parametrize(
    ("needs", "words"),
    [
        ([[]], "no fault"),
        ([["kill"], ["power-loss"], ["restart"]], "a kill, a power loss or a restart"),  # data
        (
            [["kill"], ["clock", "disk:bit-flip"]],
            "a kill, or a clock fault and a bit-flip disk fault",  # data
        ),
    ],
)
def test_needs_are_nouns(needs, words):
    assert alternatives_in_words(needs) == words


@pytest.mark.parametrize(("runs", "shown"), [(9, "20261122T235900Z"), (0, "20261123T000100Z")])
def test_a_sighting_has_the_time_of_its_hunt_unless_it_is_a_repetition(runs, shown):
    sample = Sample("20261123T000100Z", source="hunt-raft/20261122T235900Z-1", runs=runs, is_seen=True)
    record = Record(id="", title="", system="", key="", trend=[sample])
    assert record.time_of(Seen(sample.at)) == shown


@pytest.mark.parametrize(("invalid", "is_explained"), [(8, True), (9, False)])
def test_counts_that_overlap_are_explained(invalid, is_explained):
    fields = {"state": "new", "sign": "a:b", "system": "raft", "workload": "register"}
    statuses = [Recurrence(**fields, runs=runs) for runs in (7, 3)]
    assert bool(overlap_note(statuses, RunTally(invalid=invalid, accepted=1))) is is_explained


def test_only_a_wrong_result_can_be_named_unlike_its_run():
    failure = Identity(ANY_INVARIANT, invariants=("invariant Durable",))
    assert failure.is_named_unlike("Stale read")
    assert not failure.is_named_unlike("invariant Durable violated: lost")
    assert not Identity("a:b", crash="KeyError").is_named_unlike("A node crashed")


def test_texts_are_cut_between_words():
    assert prose.cut("got Put from n0", 11) == "got Put \u2026"
    assert prose.without_middle("alpha beta gamma omega", 16) == "alpha \u2026 omega"


@pytest.mark.parametrize(
    ("states", "words"),
    [
        ([], ""),
        (["new", "new"], "2 new failures"),
        (["regression"], "1 regression"),
        (["more frequent"], "1 failure: 1 more frequent"),
        (["regression", "regression", "accepted"], "3 failures: 2 regressions, 1 accepted"),
    ],
)
def test_gates_and_campaigns_count_failures_alike(states, words):
    assert count_by_state(states) == words


def test_a_failed_baseline_is_not_taken_for_a_run_with_several_failures():
    statuses = [
        Recurrence(state="new", sign="a:b", system="", workload="", runs=n, of_runs=3) for n in (1, 2)
    ]
    assert not overlap_note(statuses, RunTally(invalid=2))
    assert overlap_note([*statuses, statuses[0]], RunTally(invalid=2))
