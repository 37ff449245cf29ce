"""Validates what a system says about itself, whether a protocol, an adapter or a client file says it."""

from __future__ import annotations

from checkers import registry as checkers
from harness.errors import nearest
from harness.systems.optional_names import problem_with
from harness.systems.port import Adapter
from nodes.declarations import Declaration
from nodes.description import System, minority
from nodes.promises import check_groups
from nodes.type_hints import alternatives

SHARED = ("groups", "needs", "promises", "tolerates", "membership", "may_fail")
OF_ADAPTERS = ("version", "workloads", "helpers")


def check_claims(source: System | Adapter) -> None:
    """Raise ValueError for a claim that has the wrong form, contradicts another, or would have no effect."""
    is_protocol = isinstance(source, System)
    for name in SHARED if is_protocol else (*SHARED, *OF_ADAPTERS):
        value = getattr(source, name)
        is_unstated = value is None and name in ("needs", "membership", "may_fail")
        if not is_unstated and (problem := problem_with(name, value)):
            raise ValueError(problem)
    check_groups(source.groups)
    if source.needs is not None and not source.groups:
        raise ValueError("needs: it has no effect without `groups`")
    if source.groups and source.may_fail not in (None, minority):
        raise ValueError(
            "may_fail: a system with groups states it for each one, as in Group(name, 3, may_fail=1)"
        )
    has_helpers = isinstance(source, Adapter) and source.helpers
    if source.groups and (source.membership is not None or has_helpers):
        raise ValueError("groups cannot be combined with `helpers` or `membership`")
    if isinstance(source, System):
        _check_protocol(source)


def _check_protocol(system: System) -> None:
    for group in system.groups:
        if group.command is not None or group.ports is not None or group.ready is not None:
            raise ValueError(
                f"group {group.name!r}: `command`, `ports` and `ready` are for programs; "
                "a protocol's `build` receives the node's name"
            )
    for name in system.monitors:
        if not checkers.is_built_in(name) and name not in checkers.names():
            raise ValueError(
                f"it lists the monitor {name!r}, which is not a known checker{nearest(name, checkers.names())}"
            )
    if any(isinstance(invariant, Declaration) for invariant in system.step_invariants):
        raise ValueError("step_invariants: expected classes; declarations belong in `invariants`")
    for invariant in system.invariants:
        if isinstance(invariant, Declaration):
            _check_declared_names(invariant, system)


def _check_declared_names(declaration: Declaration, system: System) -> None:
    """Raise ValueError if a declaration names a message or a group that the system does not have."""
    place = f"invariants: {declaration.__name__}"
    # ``messages`` is a union of classes, a single class, or None.
    message_types = alternatives(system.messages)
    messages = ["Reply", *(message_type.__name__ for message_type in message_types if message_type)]
    for name in declaration.told_by:
        if name not in messages:
            raise ValueError(f"{place}: unknown message {name!r}{nearest(name, messages)}")
    groups = [group.name for group in system.groups]
    if declaration.group is not None and declaration.group not in groups:
        raise ValueError(f"{place}: unknown group {declaration.group!r}{nearest(declaration.group, groups)}")
