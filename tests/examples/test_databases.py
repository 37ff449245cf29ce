"""The client files in examples/: a hunt finds the loss on unsafe settings, and a failover on safe ones is valid."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

EXAMPLES = Path(__file__).parents[2] / "examples"
DATABASES = [
    pytest.param("mongodb", 20, marks=[pytest.mark.needs("mongodb"), pytest.mark.external]),
    pytest.param("patroni", 35, marks=pytest.mark.needs("patroni")),
]

pytestmark = [pytest.mark.nightly, pytest.mark.parametrize(("name", "recovery_s"), DATABASES)]


def test_a_hunt_finds_lost_writes_on_unsafe_settings(call, store, name, recovery_s):
    flags = f"--recovery-s {recovery_s} --first --no-shrink --store {store}".split()
    called = call("hunt", "--system", f"{EXAMPLES / name}.py", "--option", 'config={"safe": false}', *flags)
    assert called.code == 1, called
    summaries = [json.loads(path.read_text())["summary"] for path in store.glob("*/*/runs/*/results.json")]
    assert any("lost" in summary["anomalies"] for summary in summaries), called


def test_a_failover_on_safe_settings_is_valid(call, store, name, recovery_s):
    flags = f"--nodes 3 --workload g-set --rate 30 --recovery-s {recovery_s} --store {store}".split()
    called = call(
        "test", "--system", f"{EXAMPLES / name}.py", "--nemesis", "partition:isolated-leader", *flags
    )
    assert called.code == 0, called
