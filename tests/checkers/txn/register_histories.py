"""A short notation for rw-register histories.

Histories are written as lines: ``process op micro-ops``; ``T`` is a transaction that is invoked and ok at once, ``_``
is nothing.
"""

from __future__ import annotations

import re
from typing import Any

from checkers.result import Result
from checkers.txn.rw_register import RwRegister
from tests.checkers.histories import History

MICRO = re.compile(r"([rw])([a-z])(\d+|_)")


def micro_ops(text: str) -> list[list[Any]]:
    return [[f, key, None if v == "_" else int(v)] for f, key, v in MICRO.findall(text)]


def history(*lines: str) -> History:
    h = History()
    for line in lines:
        process, type_, text = [*line.split(" ", 2), ""][:3]
        micro = micro_ops(text)
        asked = [[f, k, None if f == "r" else v] for f, k, v in micro]
        if type_ in ("T", "invoke"):
            h.invoke(int(process), "txn", asked)
        if type_ in ("T", "ok"):
            h.ok(int(process), "txn", micro)
        elif type_ in ("fail", "info"):
            h.op(int(process), type_, "txn", asked)
    return h


def judge(h: History, model: str = "strict-serializable", **options: Any) -> Result:
    return h.judge(RwRegister(), model=model, **options)
