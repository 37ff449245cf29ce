"""ZooKeeper: linearizable behind a write through a quorum, stale by itself."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from harness.errors import UsageError
from harness.live.third_party import namespaces
from harness.planning.plan import checked
from harness.planning.spec import RunSpec
from tests.harness.live.played import fault, played
from tests.harness.live.third_party.runs import bit, result


@pytest.mark.nightly
@pytest.mark.needs("zookeeper", "namespaces")
def test_zookeeper_is_sound_where_reads_are_ordered(tmp_path: Path) -> None:
    """Faults hit one follower after the other. If they hit leaders, ZooKeeper 3.8 can diverge."""
    outcome = played(
        "process",
        tmp_path,
        [
            fault(800, 3800, "partition:isolated-node", "follower"),
            fault(7000, 8500, "kill:one", "follower"),
            fault(11500, 13000, "pause:one", "follower"),
        ],
        system="zookeeper",
        nodes=3,
        time_limit=14,
        rate=60,
        quiet=10,
    )
    assert outcome.verdict == "valid", outcome.results
    assert bit(outcome) == {"partition", "kill", "pause"}
    assert outcome.summary["ok"] > 25


@pytest.mark.nightly
@pytest.mark.needs("zookeeper", "namespaces")
def test_stale_reads_of_zookeeper_are_caught(tmp_path: Path) -> None:
    """A follower that is cut off goes on answering for a while, on sessions that it has; a write takes one with it.

    So most requests are reads, and all are of the key that the others write.
    """
    outcome = played(
        "process",
        tmp_path,
        [fault(start, start + 3500, "partition:isolated-node", "follower") for start in (800, 7000)],
        system="zookeeper",
        nodes=3,
        time_limit=11,
        rate=150,
        concurrency="6n",
        options={"config": {"reads": "local"}, "workload": {"read_percent": 90, "keys": 1}},
    )
    assert result(outcome, "linearizability").verdict == "invalid"


@pytest.mark.nightly
@pytest.mark.parametrize(
    ("config", "words"),
    [({"reads": "fresh"}, "expected ordered, sync, local"), ({"tick_ms": 0}, "milliseconds, got 0")],
)
@pytest.mark.needs("zookeeper", "namespaces")
def test_settings_that_cannot_be_are_refused(config: dict[str, Any], words: str) -> None:
    assert namespaces.able()
    with pytest.raises(UsageError) as raised:
        checked(RunSpec(env="process", system="zookeeper", options={"config": config}))
    assert words in str(raised.value)
