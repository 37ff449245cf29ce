"""Deeply nested values."""

from __future__ import annotations


def nested(levels, kind=list):
    value = 0
    for _ in range(levels - 1):
        value = [value] if kind is list else {"": value}
    return value
