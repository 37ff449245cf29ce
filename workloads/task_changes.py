"""Changes of the plan in the workload ``tasks``: graphs of tasks are created, edited, cancelled and purged.

Only *optional* tasks are cancelled or get limits by which they can fail, and no other task depends on one. So the
ordinary tasks can always be finished, and the workload never runs out of work.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

import msgspec

from checkers.history import Op
from workloads.generators import Context, Spec

CHANGES = ("create", "edit", "cancel", "postpone", "purge")
KINDS = ("create", "create", "edit", "edit", "edit", "cancel", "cancel", "cancel", "purge")
"""what an idle worker chooses from"""
REMEMBERED = 4
FINAL_CHANGES: dict[str, tuple[str | None, dict[str, Any]]] = {
    "create": (None, {"tasks": [{"name": "oa"}, {"name": "ob", "after": ["oa"]}]}),
    "cancel": ("ob", {}),
    "edit": ("ob", {"priority": 1}),
    "purge": (None, {"names": ["ob"]}),
}
"""request type -> key and value of a request that shows in the final phase that the type works"""


def is_optional(name: str) -> bool:
    return name.startswith("o")


class Planner(msgspec.Struct, frozen=True):
    """Chooses changes. It remembers the latest ``optional`` tasks, and ``edges`` as (task, dependency)."""

    optional: tuple[str, ...] = ()
    edges: tuple[tuple[str, str], ...] = ()

    def change(
        self,
        ctx: Context,
        number: int,
        recent: Sequence[str],
        held: Sequence[str],
        options: Mapping[str, int],
    ) -> Spec:
        """Choose a change. ``number`` names new tasks; ``recent`` are ordinary tasks; workers have those ``held``."""
        stream = ctx.stream
        kind = stream.choice(KINDS) if self.optional else "create"
        if kind == "create":
            after = stream.shuffle(recent)[: min(options["after"], stream.below(3) // 2)]
            first = {"name": f"o{number}a", "after": after, "priority": 1, **_limit(ctx, options["lease_ms"])}
            second = {"name": f"o{number}b", "after": [first["name"]], "priority": stream.below(3) - 1}
            return "create", None, {"tasks": [second, first]}
        if kind == "cancel":
            name = stream.choice([*self.optional, *3 * [name for name in held if is_optional(name)]])
            return "cancel", name, {"dependents": stream.below(2) == 0}
        return ("purge", None, {}) if kind == "purge" else self._edit(ctx, recent[-REMEMBERED:])

    def _edit(self, ctx: Context, recent: Sequence[str]) -> Spec:
        stream = ctx.stream
        name, how = stream.choice([*self.optional, *recent]), stream.below(8)
        if how == 0:
            return "edit", name, {"priority": stream.below(3)}
        if how == 1:
            return "edit", stream.choice(self.optional), {"retry": True}
        if how <= 3 and self.edges:
            name, other = stream.choice(self.edges)
            if how == 2 or (is_optional(name) and not is_optional(other)):
                return "edit", name, {"not_after": [other]}
            return "edit", other, {"after": [name]}  # a cycle
        return "edit", name, {"after": [stream.choice([*recent, *(self.optional * is_optional(name))])]}

    def update(self, op: Op) -> Planner:
        """Take note of a completion."""
        if op.type != "ok" or op.f not in ("add", "edit", "create"):
            return self
        specs = op.value["tasks"] if op.f == "create" else [{"name": op.key, **op.value}]
        edges = (*self.edges, *((spec["name"], other) for spec in specs for other in spec.get("after", ())))
        optional = (*self.optional, *(spec["name"] for spec in specs if op.f == "create"))
        return Planner(optional[-REMEMBERED:], edges[-REMEMBERED:])


def _limit(ctx: Context, lease_ms: int) -> dict[str, int]:
    limits = [
        {},
        {"timeout_ms": lease_ms // 4},
        {"backoff_ms": lease_ms // 8},
        {"max_deaths": 1},
        {"max_tries": 1},
    ]
    return ctx.stream.choice(limits)
