"""The typed view of an anomaly's data."""

import msgspec
import pytest

from checkers.facts import Facts, Part
from checkers.result import Anomaly


@pytest.mark.parametrize("own", [{"txns": [1]}, {"cycle": ["a"]}, {"since_ns": True}, {"seats": 3}, {1: 2}])
def test_a_field_of_another_name_or_type_hides_no_other(own):
    assert Anomaly("odd", data={"node": "n1", **own}).facts == Facts(node="n1")


def test_only_the_data_is_stored():
    data = {"cycle": [{"txn": "T1", "ops": [0, 1], "mine": 1}]}
    anomaly = Anomaly("odd", data=data)
    assert anomaly.facts.cycle == [Part("T1", ops=[0, 1])]
    assert msgspec.to_builtins(anomaly) == {"type": "odd", "data": data}
