"""The model of memory accepts every kind of object."""

from typing import ParamSpec, TypeVar

from harness.gating.simulated.measuring.memory import held


def test_type_variables_are_measured():
    """Since Python 3.12, their classes announce a dictionary that ``vars`` does not find."""
    assert held([TypeVar("T"), ParamSpec("P")]).total() > 0
