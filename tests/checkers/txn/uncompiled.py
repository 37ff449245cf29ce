"""Runs the transaction checkers without compiled kernels."""

from __future__ import annotations

from importlib import import_module

import pytest

from tests.kernels import uncompiled

USERS = {
    "checkers.txn.micro": {"kernel": "micro"},
    "checkers.txn.lists": {"kernel": "lists"},
    "checkers.txn.registers": {"kernel": "registers"},
    "checkers.txn.evidence": {"kernel": "registers", "graph_kernel": "graph"},
    "checkers.txn.graph": {"kernel": "graph"},
    "checkers.txn.cycles": {"kernel": "cycles"},
    "checkers.txn.list_append": {"kernel": "lists"},
    "checkers.txn.executions": {"kernel": "execution"},
    "checkers.txn.past": {"kernel": "visibility"},
    "checkers.txn.visibility": {"kernel": "visibility"},
}


def make_plain(patch: pytest.MonkeyPatch) -> None:
    for name, kernels in USERS.items():
        module = import_module(name)
        patch.setattr(module, "view", memoryview)
        for attribute, kernel in kernels.items():
            patch.setattr(module, attribute, uncompiled(kernel))
