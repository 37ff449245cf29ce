"""Validators for tests."""

from __future__ import annotations

from nodes.bft.config import BftConfig
from nodes.bft.member import Member

NAMES = ("n0", "n1", "n2", "n3")


def validator(name):
    return Member(name, NAMES, BftConfig())
