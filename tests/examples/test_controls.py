"""The campaigns in examples/controls compare a safe setting with an unsafe one. Running them needs the servers."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.campaigns.defining.campaign import load

ROOT = Path(__file__).parents[2]


@pytest.mark.parametrize("path", sorted(ROOT.glob("examples/controls/*.yaml")), ids=lambda path: path.stem)
def test_only_the_setting_and_the_fault_differ(path):
    campaign = load(path)
    assert campaign.defaults["system"] in (path.stem, f"examples/{path.stem}.py")
    assert campaign.defaults["workload"]
    assert campaign.runs is not None
    safe, unsafe, undisturbed = campaign.runs
    assert [group.expect or campaign.expect for group in campaign.runs] == ["valid", "invalid", "valid"]
    assert unsafe.signs
    assert list(safe.defaults) == list(unsafe.defaults) == ["options"]
    assert safe.defaults["options"] != unsafe.defaults["options"] == undisturbed.defaults["options"]
    fields = campaign.defaults | undisturbed.defaults
    assert not fields.get("nemesis")
    assert not fields.get("faults")
