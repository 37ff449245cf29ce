"""One seed, one record: byte for byte, in other processes, under other hash seeds. Other Pythons: .ci/."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
from pathlib import Path

import msgspec
import pytest

from harness.planning.spec import RunSpec
from harness.running.run import execute
from harness.storage.store import file_sha256
from tests.sample_size import sized

ROOT = Path(__file__).resolve().parents[3]
FILES = ("history.jsonl", "trace.jsonl")
OPS_MIN = sized(500, 5_000)
HASH_SEEDS = ("0", "1", "2", "3", "4", "5")

RUN = """
import sys
from pathlib import Path
import msgspec
from harness.running.run import execute
from harness.planning.spec import RunSpec
execute(msgspec.json.decode(sys.argv[1], type=RunSpec), Path(sys.argv[2]), report=False)
"""


def spec(seed=11, **changes):
    return RunSpec(
        **{
            "nodes": 5,
            "seed": seed,
            "nemesis": ["partition", "kill"],
            "time_limit": sized(5.0, 10.0),
            "rate": sized(100.0, 600.0),
            **changes,
        }
    )


def python(argv, hash_seed):
    environment = {**os.environ, "PYTHONHASHSEED": hash_seed, "PYTHONPATH": str(ROOT), "COLUMNS": "400"}
    return subprocess.run(
        [sys.executable, *argv], cwd=ROOT, env=environment, capture_output=True, text=True, check=False
    )


def recorded(folder, run, hash_seed):
    """Return the SHA-256 of what another process records."""
    done = python(["-c", RUN, msgspec.json.encode(run).decode(), str(folder)], hash_seed)
    assert done.returncode == 0, done.stderr
    return sums(folder)


def sums(folder):
    return {name: file_sha256(folder / name) for name in FILES}


@pytest.fixture(scope="module")
def here(tmp_path_factory):
    """Make the run in this process, and return its folder and outcome."""
    folder = tmp_path_factory.mktemp("here")
    return folder, execute(spec(), folder, report=False)


def test_the_run_holds_enough_to_compare(here):
    folder, outcome = here
    assert len((folder / "history.jsonl").read_bytes().splitlines()) >= OPS_MIN
    assert outcome.summary["leader_changes"] >= 1
    for family in ("partition", "kill"):
        assert outcome.summary["bite"][family]["bit"] >= 1
    assert outcome.verdict == "valid", [r.why for r in outcome.results]


@pytest.mark.parametrize("hash_seed", [pytest.param("1", marks=pytest.mark.nightly), "4294967295"])
def test_the_same_seed_gives_the_same_bytes_in_another_process(here, tmp_path, hash_seed):
    assert recorded(tmp_path, spec(), hash_seed) == sums(here[0])


@pytest.mark.nightly
def test_the_same_seed_gives_the_same_bytes_twice_in_one_process(here, tmp_path):
    again = execute(spec(), tmp_path, report=False)
    assert sums(tmp_path) == sums(here[0])
    assert again.summary["world"] == here[1].summary["world"]
    assert again.summary["draws"] == here[1].summary["draws"]


@pytest.mark.nightly
@pytest.mark.parametrize("workload", sized(["txn-list-append"], ["txn-list-append", "broadcast"]))
def test_other_workloads_and_all_families_repeat_themselves(tmp_path, workload):
    run = spec(
        workload=workload,
        nemesis=["partition", "kill", "power-loss", "pause", "link", "clock", "byzantine", "byzantine:twin"],
        time_limit=4.0,
        rate=sized(50.0, 200.0),
    )
    execute(run, tmp_path / "here", report=False)
    (tmp_path / "there").mkdir()
    assert recorded(tmp_path / "there", run, "77") == sums(tmp_path / "here")


def test_different_seeds_differ(here, tmp_path):
    execute(spec(12), tmp_path, report=False)
    for name in FILES:
        assert sums(tmp_path)[name] != sums(here[0])[name]


def test_every_line_of_the_trace_carries_the_rolling_hash(here):
    lines = [json.loads(line) for line in (here[0] / "trace.jsonl").read_bytes().splitlines()]
    assert [line["index"] for line in lines] == list(range(len(lines)))
    steps = [line["step"] for line in lines]
    assert steps == sorted(steps)
    by_step = {}
    for line in lines:
        assert by_step.setdefault(line["step"], line["hash"]) == line["hash"]
    assert len(set(by_step.values())) == len(by_step)


@pytest.mark.nightly
def test_an_override_of_one_draw_changes_the_run_from_there_on(here, tmp_path):
    bent = spec(overrides={"timer/n0": {1: 0}})
    execute(bent, tmp_path / "one", report=False)
    execute(bent, tmp_path / "two", report=False)
    assert sums(tmp_path / "one") == sums(tmp_path / "two")
    assert sums(tmp_path / "one") != sums(here[0])


@pytest.mark.nightly
def test_replay_locates_a_planted_iteration_over_an_unordered_set(tmp_path):
    flags = ["--time-limit", "1", "--rate", "20", "--seed", "5", "--store", str(tmp_path)]
    first = python(["-m", "tests.harness.sim.planted", "test", *flags], HASH_SEEDS[0])
    assert first.returncode == 0, first.stdout + first.stderr
    folder = (tmp_path / "latest").resolve()
    replay = ["-m", "tests.harness.sim.planted", "replay", str(folder), "--store", str(tmp_path)]

    same = python(replay, HASH_SEEDS[0])
    assert same.returncode == 0, same.stdout + same.stderr
    assert "NOT identical" not in same.stdout

    # a set of four names has few orders: two hash seeds may agree by chance
    for hash_seed in HASH_SEEDS[1:]:
        other = python(replay, hash_seed)
        if other.returncode:
            break
    assert other.returncode == 255, other.stdout + other.stderr
    assert "NOT identical" in other.stdout
    where = re.search(r"first difference: (\S+), line (\d+), at ([0-9.]+) s", other.stdout)
    assert where, other.stdout
    agreed = re.search(r"the traces agree up to step (\d+) ", other.stdout)
    assert agreed, other.stdout

    # the planted defect acts with the first election: what is shown is of its time, not of the run's end
    lines = [json.loads(line) for line in (folder / "trace.jsonl").read_bytes().splitlines()]
    candidate = next(e for e in lines if e["kind"] == "role" and e["data"]["role"] == "candidate")
    shown_s = float(where[3])
    assert candidate["time"] / 1e9 <= shown_s < candidate["time"] / 1e9 + 0.1
    assert int(agreed[1]) >= candidate["step"]


@pytest.mark.nightly
def test_the_sound_core_replays_identically_under_every_hash_seed(tmp_path, call):
    flags = ["--nemesis", "partition,kill", "--time-limit", "3", "--seed", "5", "--store", str(tmp_path)]
    first = call("test", *flags)
    assert first.code == 0, first
    folder = str((tmp_path / "latest").resolve())
    for hash_seed in HASH_SEEDS[1 : sized(2, 3)]:
        again = python(["-m", "harness.cli", "replay", folder, "--store", str(tmp_path)], hash_seed)
        assert again.returncode == 0, again.stdout
        assert "NOT identical" not in again.stdout
        for name in FILES:
            assert re.search(f"\nidentical: .*{name}", again.stdout)
