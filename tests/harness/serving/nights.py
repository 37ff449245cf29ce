"""A handwritten store: two hunts, a gate of an earlier release, and a failure in each state."""

import json

import msgspec

from harness.failures import committed_records, stored_records
from harness.failures.record import Record, Reproducer, Sample, Seen
from harness.planning.spec import RunSpec
from harness.storage.bisection import Bisection, Commit, Counts
from harness.storage.store import Store
from tests.harness.comparing.fake_campaigns import campaign, run

NIGHTS = ("20261121T020000Z", "20261122T020000Z", "20261123T020000Z")
"""The store lacks the first night's hunt, as in CI."""


def _record(failure, title, *failed, **fields):
    trend = [
        Sample(at, at[6:8] * 20, source=f"hunt-raft/{at}-1", failed=runs, runs=50, is_seen=bool(runs))
        for at, runs in zip(NIGHTS[-len(failed) :], failed, strict=True)
    ]
    seen = [Seen(sample.at, sample.commit) for sample in trend if sample.is_seen]
    return Record(
        id=failure,
        title=title,
        system="raft",
        key=title,
        first=seen[0],
        last=seen[-1],
        failed_runs=sum(failed),
        runs=50 * len(failed),
        trend=trend,
        reproducer=Reproducer(sign="a:b", failed=9, runs=10, spec=RunSpec()),
        **fields,
    )


def _hunt(root, at, runs, short):
    directory = campaign(root, "hunt-raft", runs, when=at)
    file = directory / "campaign.json"
    file.write_bytes(msgspec.json.encode(json.loads(file.read_text()) | {"tried": {"short": short}}))
    (directory / "report.html").write_text("<title>hunt</title>")


def make(project, title="Lost write"):
    """Return the store of a project. Its new failure has the ``title``."""
    root = project / "store"
    _hunt(root, NIGHTS[1], [], {"valid": 50})
    unknown = {"stats": {"runs": 7, "seed": 3, "why": "no fault took effect"}}
    short = {"valid": 36, "failures": {"a:b": 7}, "unknowns": unknown}
    _hunt(root, NIGHTS[2], [run(0, verdict="invalid", sign="a:b", group="short")], short)
    gate = root / "gate/abc/20261122T120000Z-1"
    gate.mkdir(parents=True)
    (gate / "gate.json").write_text('{"format": 1, "sections": []}')
    (gate / "summary.md").write_text("## Failed: do not merge\n")

    decided = Seen("20261121T120000Z", "f" * 40)
    suspect = Commit("b" * 40, "Skip the quorum", Counts(failed=5))
    bisection = Bisection(outcome="found", good=Commit("a" * 40), bad=suspect, suspects=[suspect])
    for record in (
        _record("1111111", title, 1),
        _record("2222222", "Stale <read>", 10, 0, 5, state="fixed", decided=decided, bisection=bisection),
        _record("3333333", "Outage", 1, 0, 0),
        _record(
            "4444444", "Crash", 1, 0, 1, state="accepted", because="T-1", needs=[["kill"]], decided=decided
        ),
        _record("5555555", "Fork", 3, 0, 0, state="fixed", decided=decided),
    ):
        stored_records.write(Store(root), record)
        if record.state != "open":
            committed_records.write(project, record)
    return root
