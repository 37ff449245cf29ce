"""Hypothesis strategies for values and operations."""

from __future__ import annotations

from hypothesis import strategies as st

from checkers.history import Op

SCALARS = st.none() | st.booleans() | st.integers(-3, 3) | st.floats(allow_nan=False) | st.text(max_size=3)
VALUES = st.recursive(
    SCALARS | st.integers(-(1 << 70), 1 << 70),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(max_size=2), inner, max_size=3),
    max_leaves=6,
)
OPS = st.builds(
    Op,
    index=st.integers(0, 1 << 40),
    time=st.integers(0, 1 << 60),
    process=st.integers(0, 5) | st.sampled_from(["nemesis", "admin", -7]),
    type=st.sampled_from(["invoke", "ok", "fail", "info"]),
    f=st.sampled_from(["read", "write", "cas"]),
    key=VALUES,
    value=VALUES,
    node=st.none() | st.sampled_from(["n0", "n1"]),
    error=VALUES,
)
