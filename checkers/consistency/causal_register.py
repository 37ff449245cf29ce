"""Do a causal register's five operations appear to execute in order? ("causal-register")

After Jepsen's test of that name: one site issues read-init, write 1, read, write 2, read to a key. The value of an op
is the register's value, or a map of ``value``, ``position`` (where the operation stands in the store's order) and
``link`` (the last position that the site had seen, or "init").
"""

from __future__ import annotations

from collections.abc import Hashable
from typing import Any

import msgspec

from checkers import options as shared
from checkers.declarations import Anomalies, AnomalyType
from checkers.formatting import canonical, identity, moment, who
from checkers.history import Op
from checkers.result import Result
from checkers.running import Running, conclude

READS = frozenset({"read", "read-init"})


class _Register(msgspec.Struct):
    value: Any = 0
    counter: int = 0
    position: Any = None
    last: Op | None = None


class CausalRegister(Running):
    """Jepsen's test: one client's read, write 1, read, write 2, read must apply in order. Keeps one value per key."""

    name = "causal-register"
    functions = READS | {"write"}
    summary = "Do a causal register's five operations appear to execute in order?"
    guarantee = "A client that sees a write also sees everything that the write depends on."
    accepts = (shared.INITIAL.using("the value before any write", 0),)
    anomalies = Anomalies(
        AnomalyType("broken-link", "an operation does not follow the last position that its client saw"),
        AnomalyType("unexpected-write", "the value written is not the next one in the sequence"),
        AnomalyType("unexpected-read", "the value read is not the one last written"),
    )

    def __init__(self, options: Any = None) -> None:
        super().__init__(options)
        self._registers: dict[Hashable, _Register] = {}
        self._checked = 0
        self._seen = 0

    def ended(self, invoke: Op, begin: int, op: Op, end: int) -> None:  # noqa: ARG002
        if op.type != "ok" or (invoke.f != "write" and invoke.f not in READS):
            return
        self._checked += 1
        register = self._registers.setdefault(identity(invoke.key), _Register(self.option("initial")))
        linked = isinstance(op.value, dict) and "value" in op.value
        value = op.value["value"] if linked else op.value
        self._seen += linked or invoke.f in READS
        if linked:
            link = op.value.get("link")
            if link not in ("init", register.position):
                text = (
                    f"linked to position {link!r}, but the previous operation was at position "
                    f"{register.position!r}"
                )
                self._report("broken-link", register, invoke, op, text)
            register.position = op.value.get("position")
        if invoke.f == "write":
            register.counter += 1
            if value != register.counter:
                text = f"wrote {canonical(value).decode()}, but the next write should have been {register.counter}"
                self._report("unexpected-write", register, invoke, op, text)
            register.value = value
        elif value is not None and value != register.value:
            text = (
                f"read {canonical(value).decode()}, but the current value was "
                f"{canonical(register.value).decode()}"
            )
            self._report("unexpected-read", register, invoke, op, text)
        register.last = op

    def _report(self, kind: str, register: _Register, invoke: Op, op: Op, what: str) -> None:
        if self.found.room(kind):
            key = "" if invoke.key is None else f"key {canonical(invoke.key).decode()}: "
            before = [] if register.last is None else [register.last.index]
            text = f"{key}{who(op)} at {moment(op)} {what}"
            self.found.keep(kind, [*before, invoke.index, op.index], text)

    def result(self) -> Result:
        coverage = {"keys": len(self._registers), "operations": self._checked}
        unknown = "" if self._seen else "no read succeeded"
        return conclude(self.name, self.anomalies, self.found, coverage, unknown)
