"""Queues, locks, elections and leases: a service that keeps its promise, and one that breaks it."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from harness.planning.spec import RunSpec
from harness.running.run import Outcome, execute

CLIENT = str(Path(__file__).with_name("desk_client.py"))
FLAWS = {
    "queue": {"loses": {"lost"}, "doubles": {"duplicated"}},
    "lock": {"two-holders": {"two-holders"}},
    "election": {"old-number": {"token-not-monotonic"}},
    "lease": {"two-holders": {"two-holders"}, "no-end": {"use-after-expiry"}},
}

LEASES = {"ttl_ms": 100, "renew_percent": 0, "use_percent": 85}
"""so short, and used so often, that holders outstay dozens of them in a run"""


def run(folder: Path, workload: str, **options: Any) -> Outcome:
    asked = {"workload": LEASES} if workload == "lease" else {}
    spec = RunSpec(
        system=CLIENT,
        env="process",
        nodes=1,
        workload=workload,
        concurrency=6,
        nemesis=["pause:one"],  # on a busy machine, the gaps of a stutter are too short for new requests
        time_limit=3,
        quiet=0.1,
        op_timeout=4.0,  # longer than any pause, because a dequeue of unknown outcome makes the verdict unknown
        options={**asked, **options},
    )
    return execute(spec, folder, report=False)


@pytest.mark.nightly_except("queue")
@pytest.mark.parametrize("workload", FLAWS)
def test_a_desk_that_keeps_its_promise(tmp_path: Path, workload: str) -> None:
    outcome = run(tmp_path, workload)
    assert outcome.verdict == "valid", outcome.results
    assert outcome.summary["ok"] > 10


@pytest.mark.nightly_except("queue-loses")
@pytest.mark.parametrize(("workload", "flaw"), [(name, flaw) for name in FLAWS for flaw in FLAWS[name]])
def test_a_desk_that_breaks_it(tmp_path: Path, workload: str, flaw: str) -> None:
    outcome = run(tmp_path, workload, config={"flaw": flaw})
    assert outcome.verdict == "invalid", outcome.results
    assert FLAWS[workload][flaw] <= set(outcome.summary["anomalies"])
