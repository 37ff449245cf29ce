"""Schedules as people write them by hand."""

from __future__ import annotations

from pathlib import Path

import pytest

from harness.planning.fields import with_lists
from nemeses.schedule import MalformedScheduleError, parse_yaml
from splitbrain_io import strict_yaml
from tests.text import mentions


def fault(others="n3 n4", direction="in", start="100"):
    return (
        f"{{start_ms: {start}, stop_ms: 2000, family: partition, shape: between, target: [n1], "
        f"parameters: {{others: {others}, direction: {direction}}}}}"
    )


def parsed(**parts):
    return parse_yaml(f"format: 1\nfaults: [{fault(**parts)}]").faults[0]


@pytest.mark.parametrize("others", ["[n3, n4]", "'n3, n4'", "'n3,n4'"])
def test_nodes_may_be_a_list_or_have_commas(others):
    assert parsed(others=others) == parsed()
    assert with_lists({"faults": [strict_yaml.load(fault(others))]})["faults"] == [strict_yaml.load(fault())]


@pytest.mark.parametrize(
    ("name", "value"), [("others", "[[n3]]"), ("others", "[]"), ("others", "3"), ("direction", "[in]")]
)
def test_a_wrong_parameter_is_named(name, value):
    with pytest.raises(MalformedScheduleError, match=rf"faults\[0\]\.parameters\.{name}: "):
        parsed(**{name: value})


def test_a_campaign_names_the_wrong_parameter_too(call):
    Path("c.yaml").write_text(f"name: c\ndefaults: {{faults: [{fault(direction='[in]')}]}}")
    assert mentions(call("run", "c.yaml").err, "c.yaml", "defaults.faults[0].parameters.direction")


@pytest.mark.parametrize(("written", "meant"), [("00750", 750), ("0900", 900), ("0", 0), ("0x10", 16)])
def test_leading_zeros_are_padding(written, meant):
    assert parsed(start=written).start_ms == meant
