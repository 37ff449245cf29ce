"""The ratio of the scaling benchmark shows growth, however long the program takes to start."""

import pytest

from benchmarks.speed.scaling.__main__ import MOST_RATIO, ratio

SIZES = [10, 100, 1000]


@pytest.mark.parametrize("start_s", [0, 3])
def test_linear_work_has_a_ratio_of_ten(start_s):
    assert ratio(SIZES, [start_s + size / 100 for size in SIZES], 0.1) == (pytest.approx(10), False)


def test_a_slow_start_does_not_hide_quadratic_work():
    costs = [3 + size**2 / 10**5 for size in SIZES]
    assert costs[2] / costs[1] < MOST_RATIO < ratio(SIZES, costs, 0.1).value
