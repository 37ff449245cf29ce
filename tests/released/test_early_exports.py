"""The functions that only releases before 0.5.0 exported can be called as they were then."""

import asyncio
from io import BytesIO

import pytest

from checkers.collections.set_columns import ANOMALIES, judge
from checkers.columns import columnar
from checkers.formats import read_short, write
from checkers.history import Op
from harness.errors import UsageError
from harness.live import capabilities, check, drive, lacking, open_cluster, run
from harness.planning.plan import looked_up
from harness.planning.random_streams import Streams
from harness.planning.spec import RunSpec

SPEC = RunSpec(env="process", nodes=1)
LOST_ADD = [
    Op(0, 0, 0, "invoke", "add", value=1),
    Op(1, 1, 0, "ok", "add", value=1),
    Op(2, 2, 0, "invoke", "read"),
    Op(3, 3, 0, "ok", "read", value=[]),
]


async def start(cluster):
    await cluster.start_all()
    assert cluster.up("n0")


def test_judge_checks_a_set():
    (anomaly,) = judge(columnar(LOST_ADD), linearizable=True).anomalies
    assert anomaly.type in ANOMALIES


def test_read_short_reads_only_well_formed_jsonl(tmp_path):
    path = tmp_path / "history"
    for form, expected in (("jsonl", LOST_ADD), ("edn", None)):
        with path.open("wb") as file:
            write(columnar(LOST_ADD), file, form)
        assert read_short(path) == expected
    path.write_text('{"index": 0, "ti')
    assert read_short(path) is None


def test_capabilities_names_faults():
    assert {"kill", "partition"} <= capabilities(SPEC)


def test_check_rejects_a_missing_program(tmp_path):
    check(SPEC)
    with pytest.raises(UsageError, match="absent"):
        check(RunSpec(env="process", bin=str(tmp_path / "absent")))


def test_lacking_gives_a_reason_for_each_missing_fault():
    spec = RunSpec(env="process", system="etcd")
    reasons = dict(lacking(spec, looked_up(spec).adapter))
    assert reasons["clock"]
    assert {name for name in reasons if reasons[name]} == reasons.keys() - capabilities(spec)


def test_open_cluster_stops_its_nodes(tmp_path):
    async def use():
        async with open_cluster(SPEC, tmp_path, Streams(1)) as cluster:
            await start(cluster)
        return cluster

    assert not asyncio.run(use()).up("n0")


def test_run_returns_the_closed_cluster(tmp_path):
    heard = []
    cluster = run(start, SPEC, tmp_path, Streams(1), lambda node, _: heard.append(node))
    assert "n0" in heard
    assert not cluster.up("n0")


def test_drive_writes_the_trace(tmp_path):
    trace = BytesIO()
    seen = []
    figures = drive(SPEC, tmp_path, Streams(1), trace, [lambda *event: seen.append(event)], start)
    assert figures["events"] == len(seen) == len(trace.getvalue().splitlines()) > 0
