"""Applies each change that must not alter a verdict to each checker's pairs, and to generated histories."""

import pickle
import subprocess
import sys
from zlib import crc32

import pytest
from hypothesis import Phase, given, seed, settings
from hypothesis import strategies as st
from msgspec.structs import replace

from checkers import check, registry, selftest
from checkers.columns import BULK, columnar
from checkers.linearizability.budget import IDLE_MAX
from checkers.models import MODELS
from tests.checkers.contract import files, plain, spellings
from tests.checkers.contract.padding import padded
from tests.checkers.contract.spellings import respelled
from tests.checkers.contract.subjects import SUBJECTS, checker_of, generated, pairs
from tests.kernels import KERNELS
from tests.sample_size import sized

SAME_VERDICT = (
    "columns.BULK",
    "columns.SHORT",
    "running.KEPT_MAX",
    "collections.set_columns.BLOCK",
    "linearizability.budget.PATIENCE",
    "linearizability.budget.PATIENCE_PER_OPERATION",
    "linearizability.datatypes.appends.SHOWN_MAX",
    "linearizability.datatypes.sets.SHOWN_MAX",
    "linearizability.earliest.EFFORT",
    "linearizability.engine_choice.EXPLAINED_KEYS_MAX",
    "linearizability.general_search.STEPS_MAX",
    "linearizability.register_search.EFFORT",
    "linearizability.register_search.IDLE_MAX",
    "linearizability.smallest.AROUND",
    "linearizability.smallest.CORE_MAX",
    "linearizability.smallest.EFFORT",
    "linearizability.smallest.TRIED_MAX",
    "linearizability.zones.BOUNDED_MAX",
    "txn.vanishing.CHUNK",
)
"""thresholds at which only the algorithm or the explanation changes"""

every_subject = pytest.mark.parametrize("name", SUBJECTS)


@pytest.fixture(scope="module")
def path(tmp_path_factory):
    return tmp_path_factory.mktemp("contract") / "history"


def summary(result):
    return result.verdict, sorted({anomaly.type for anomaly in result.anomalies})


def checked(name, record):
    return summary(registry.create(checker_of(name)).check(record))


def assert_survives_spelling(name, record, spelling):
    expected = checked(name, record)
    for mode, result in selftest.judged(checker_of(name), respelled(record, SUBJECTS[name], spelling)):
        assert summary(result) == expected, (mode, spelling, result.why, record)


def assert_survives_file(name, record, form, path):
    history = files.round_trip(record, SUBJECTS[name], form, path)
    if history is not None:
        assert checked(name, replace(record, history=history)) == checked(name, record), (form, record)


def assert_survives_padding(name, record, size, share):
    expected = checked(name, record)
    found = checked(name, padded(record, SUBJECTS[name], size, share))
    # If there was nothing to check, the padding itself may be checked.
    assert found == expected or (expected[0], found[0]) == ("unknown", "valid"), (
        found,
        expected,
        share,
        record,
    )


def sampled(name):
    """Return (turn, record) for all of a checker's pairs, or in a small sample for one pair."""
    records, turn = pairs(name), crc32(name.encode())
    first = 2 * turn % len(records)
    return enumerate(sized(records[first : first + 2], records), turn)


def rotated(choices, turn):
    """Return all choices for a large sample, or else the one whose turn it is."""
    return sized([choices[turn % len(choices)]], choices)


def test_every_checker_and_model_has_a_row():
    assert {name for name in SUBJECTS if "/" not in name} == set(registry.BUILT_IN)
    assert {pairs(name)[0].options["model"] for name in SUBJECTS if "/" in name} == set(MODELS)


@every_subject
def test_spelling(name):
    for turn, record in sampled(name):
        for spelling in rotated(spellings.uniform(), turn):
            assert_survives_spelling(name, record, spelling)


@every_subject
def test_formats(name, path):
    for turn, record in sampled(name):
        for other, form in enumerate(rotated(files.FORMATS, turn), turn):
            spelling = spellings.uniform()[other % len(spellings.ALPHABETS)]
            assert_survives_file(name, respelled(record, SUBJECTS[name], spelling), form, path)


@pytest.mark.nightly
@pytest.mark.parametrize("name", [name for name in SUBJECTS if not SUBJECTS[name].is_timed])
def test_the_reading_of_an_imported_history_does_not_depend_on_spelling(name, path):
    def imported(record):
        path.write_bytes(
            files.encoded(record, SUBJECTS[name], "edn") or files.encoded(record, SUBJECTS[name], "jsonl")
        )
        try:
            return summary(check(path, checker_of(name), **record.options))
        except ValueError:
            return "rejected"

    for record in pairs(name)[:6]:
        expected = imported(record)
        for spelling in spellings.uniform():
            assert imported(respelled(record, SUBJECTS[name], spelling)) == expected, (spelling, record)


@every_subject
def test_padding(name):
    for turn, record in sampled(name):
        for share in rotated((0.5, 0, 1), turn):
            assert_survives_padding(name, record, sized(20, 200), share)


@pytest.mark.nightly
@every_subject
def test_padding_to_ten_times_the_largest_threshold(name):
    operations = IDLE_MAX if name == "linearizability" else BULK // 2
    for record in pairs(name)[:2]:
        assert_survives_padding(name, record, 10 * operations, 0.5)


@pytest.mark.parametrize("name", [name for name in SUBJECTS if SUBJECTS[name].generate])
def test_lowered_thresholds(name, monkeypatch):
    records = [generated(name, number) for number in range(sized(1, 20))]
    expected = [checked(name, record) for record in records]
    for threshold in SAME_VERDICT:
        monkeypatch.setattr(f"checkers.{threshold}", 1)
    assert [checked(name, replace(one, history=columnar(one.history))) for one in records] == expected


@pytest.mark.nightly_except("rw-register", "linearizability/set")
@every_subject
@seed(sized(1, None))
@settings(max_examples=sized(2, 25), database=None, phases=[Phase.generate])  # a smaller seed is no simpler
@given(st.integers(0, 1 << 32), spellings.mixed, st.sampled_from(files.FORMATS), st.floats(0, 1))
def test_generated_histories(name, path, number, spelling, form, share):
    record = generated(name, number)
    assert_survives_spelling(name, record, spelling)
    assert_survives_file(name, respelled(record, SUBJECTS[name], spelling), form, path)
    assert_survives_padding(name, record, 20, share)


def test_compiled_and_plain_kernels_agree(tmp_path):
    jobs = []
    for name, subject in SUBJECTS.items():
        records = [*sized(pairs(name)[1:2], pairs(name)), *(generated(name, n) for n in range(sized(0, 10)))]
        for turn, record in enumerate(records, len(jobs) // 2):
            spelled = respelled(record, subject, spellings.uniform()[turn % len(spellings.ALPHABETS)])
            file = files.encoded(spelled, subject, ("jsonl", "edn")[turn % 2])
            jobs += [(checker_of(name), record, None), (checker_of(name), spelled, file)]
    command = [sys.executable, "-m", plain.__name__, tmp_path]
    answer = subprocess.check_output(command, input=pickle.dumps(jobs), cwd=KERNELS.parents[1])
    for job, uncompiled, compiled in zip(
        jobs, pickle.loads(answer), plain.results(jobs, tmp_path), strict=True
    ):
        assert uncompiled == compiled, job
