"""Reads the workload and checker options from a run folder, even if the tested system is not installed."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING, Any

from harness.storage.store import RUN_FILE

if TYPE_CHECKING:
    from workloads.port import Workload


def is_run(folder: Path) -> bool:
    return (folder / RUN_FILE).is_file()


def workload_of(folder: Path) -> Workload | None:
    """Return the workload of a run; None if it is not installed."""
    from harness.running.replay import load_spec  # noqa: PLC0415 (imported lazily)
    from workloads import registry as workloads  # noqa: PLC0415

    try:
        return workloads.get(load_spec(folder)[0].workload)
    except ValueError:
        return None


def options_of(folder: Path) -> dict[str, Any]:
    """Return the options that the run gave to its checkers."""
    from harness.running.replay import load_spec  # noqa: PLC0415

    spec, made_by = load_spec(folder)
    workload = workload_of(folder)
    return {
        **(workload.judging if workload is not None else {}),
        "nodes": spec.member_names(),
        **_roles(spec.system if spec.bin is None else "", made_by),
        **spec.options.get("checker", {}),
    }


def _roles(system: str, made_by: dict[str, Any]) -> dict[str, str]:
    """Return checker options giving the system's names for "leader" and "term". The default is Raft's terminology."""
    try:
        from harness.planning.subject import role_options  # noqa: PLC0415
        from nodes.systems import SYSTEMS  # noqa: PLC0415
    except ImportError:  # a plug-in whose driver is not installed
        return {}
    from harness.storage.provenance import recorded_roles  # noqa: PLC0415

    return role_options(SYSTEMS[system].roles if system in SYSTEMS else recorded_roles(made_by))
