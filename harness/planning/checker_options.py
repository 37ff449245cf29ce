"""Derives the options of a run's checkers from its system and its settings."""

from __future__ import annotations

from typing import Any

from harness.planning.functions import expected_checks
from harness.planning.plan import Plan
from harness.planning.promises import EVENTUAL, is_level_stated, is_weak, promised_options
from harness.planning.run_options import RETRIES
from harness.planning.subject import role_options
from harness.planning.system_registry import adapter_named
from harness.planning.timeouts import checker_timeouts
from nodes.description import minority
from nodes.promises import Group
from nodes.systems import SYSTEMS


def options_of(planned: Plan) -> dict[str, Any]:
    """Return the options of this run's checkers. Those of the workload, and then the user's, take precedence."""
    return {
        **derived_options(planned),
        **planned.workload.checker_options,
        **planned.spec.options.get("checker", {}),
    }


def derived_options(planned: Plan) -> dict[str, Any]:
    """Return the checker options that follow from the system and the run's settings."""
    spec, sut, config = planned.spec, planned.sut, planned.config
    return {
        "nodes": spec.member_names(),
        "nemesis": planned.nemesis,
        "concurrency": spec.clients(),
        "workload": spec.workload,
        **checker_timeouts(planned),
        "standstill_s": sut.standstill_s(spec.nodes, config) if sut.standstill_s else 0.0,
        # Without a full mesh, a refutation travels through other nodes and may lose the race with a suspicion.
        "relays": () if sut.full_mesh(config) else spec.node_names(),
        "one_clock": planned.environment.one_clock(spec),
        **role_options(sut.roles),
        "asks_all": sut.answers(spec.nodes) > 1,
        "answers": not sut.sessions,
        "retries": RETRIES.of(spec),
        "simulated": spec.simulated,
        "strict_cas": True,
        "read_operations": sorted(planned.workload.reads),
        **_quorum_options(planned),
        **({"exceptions_only": True} if sut.protocol and "startup" not in sut.protocol.monitors else {}),
        **_replacement_options(planned),
        **({"lease_s": sut.lease_s(config)} if sut.lease_s else {}),
        **({"snapshot_entries": sut.snapshot_entries(config)} if sut.snapshot_entries else {}),
        **({"cache_bytes": sut.cache_bytes(spec.nodes)} if sut.cache_bytes else {}),
        **({"monotonic_replicas": True} if sut.monotonic_replicas else {}),
        **sut.checker_options(len(spec.node_names()), config),
        # The user's own limit applies at every cluster size.
        **({"standstill_nodes": 0} if "standstill_s" in spec.options.get("checker", {}) else {}),
        **_rounds_option(planned),
        **promised_options(sut.promises, planned.checkers),
        **({"groups": {group.name: _group_option(group) for group in sut.groups}} if sut.groups else {}),
        **({"checks": expected_checks(spec)} if spec.functions else {}),
        **({"assumed": assumed} if (assumed := _assumed(planned)) else {}),
    }


def _group_option(group: Group) -> dict[str, Any]:
    return {"nodes": group.nodes, "may_fail": group.may_fail, "serves": group.serves}


def _assumed(planned: Plan) -> list[str]:
    """Return the declarations that a user's system has left to their defaults."""
    spec, sut = planned.spec, planned.sut
    if spec.bin is None and (spec.system in SYSTEMS or adapter_named(spec.system)):
        return []
    given = spec.options.get("checker", {})
    is_default = sut.may_fail is minority and (sut.protocol is not None or "may_fail" not in sut.stated)
    defaults = {
        "may_fail": is_default and not sut.groups and "may_fail" not in given,
        "half_connected": sut.protocol is not None and sut.half_connected and "half_connected" not in given,
        "recovery_s": not (spec.recovery_s or planned.stated_recovery_s or "allowance_s" in given),
        "consistency": not is_level_stated(sut.promises, planned.checkers) and "model" not in given,
        "fresh_reads": spec.promises.get("fresh_reads") is True,  # a hunt states it for its runs
    }
    return [name for name, is_assumed in defaults.items() if is_assumed]


def _replacement_options(planned: Plan) -> dict[str, Any]:
    sut, nodes, config = planned.sut, planned.spec.nodes, planned.config
    if sut.replacement_s is None or sut.groups:
        return {}
    return {
        "replacement_s": sut.replacement_s(nodes, config),
        "may_replace": max(0, sut.may_replace(nodes, config)),
    }


def _rounds_option(planned: Plan) -> dict[str, Any]:
    """Allow more rounds if a simulated run is slower than the timeouts assume, because they must grow first."""
    spec, stated_s = planned.spec, planned.stated_recovery_s
    if not (spec.simulated and planned.sut.timeouts_grow and stated_s):
        return {}
    slower = int((spec.recovery_s or 0.0) / stated_s)
    return {"rounds_max": 2 * spec.nodes * slower} if slower > 1 else {}


def _quorum_options(planned: Plan) -> dict[str, Any]:
    """Return the options that say which faults a quorum must survive, and which writes may stay away with a node.

    A system that does not state ``may_fail`` has to serve only while all its nodes are healthy, unless the run has
    permanent faults.
    """
    spec, sut = planned.spec, planned.sut
    is_stated = "may_fail" in sut.stated
    tolerant = is_stated or any(fault.permanent for fault in planned.schedule.faults)
    consistency = sut.promises.consistency
    is_eventual = consistency == EVENTUAL if consistency else is_weak(sut) or not is_stated
    sizes = range(1, len(spec.node_names()) + 1)
    return {
        "may_fail": [0, *(planned.may_fail(n) for n in sizes)] if tolerant else 0,
        "may_lie": sut.may_lie(spec.nodes),
        "half_connected": sut.half_connected,
        "eventual": is_eventual and "convergence" in planned.checkers,
    }
