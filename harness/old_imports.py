"""The import paths that the harness had in earlier releases. splitbrain_loader/old_imports.py redirects them.

Add only names that a release exported or documented. Other modules may move freely (docs/stability.md).
"""

from __future__ import annotations

from collections.abc import Callable
from importlib import import_module
from typing import Any

from splitbrain_loader import old_imports

MOVED = {
    "harness.accounts": "harness.running.self_checks",
    "harness.advice": "fleet.advice",
    "harness.caller": "harness.running.caller",
    "harness.campaign": "harness.campaigns.campaign",
    "harness.campaigns.caught": "harness.campaigns.expected_bugs",
    "harness.campaigns.conduct": "harness.campaigns.runner",
    "harness.campaigns.fleet_advice": "fleet.advice",
    "harness.campaigns.known": "harness.campaigns.known_failures",
    "harness.campaigns.odds": "harness.campaigns.failure_rate",
    "harness.campaigns.processes": "harness.campaigns.worker_pool",
    "harness.campaigns.recovery": "harness.campaigns.recovery_calibration",
    "harness.campaigns.resource_use": "harness.running.resource_use",
    "harness.campaigns.settings": "harness.campaigns.matrix_labels",
    "harness.campaigns.summary": "harness.campaigns.markdown_summary",
    "harness.campaigns.tried": "harness.campaigns.hunt_coverage",
    "harness.cli:say": "splitbrain_io.console",
    "harness.cli.advise": "harness.cli.board",
    "harness.cli.check:check": "harness.cli.check_options",
    "harness.cli.check:check_report_path": "harness.checking.check",
    "harness.cli.check:register": "harness.cli.check_options",
    "harness.cli.aliases": "harness.checking.aliases",
    "harness.cli.checker_choice": "harness.checking.checker_choice",
    "harness.cli.guesses": "harness.checking.guesses",
    "harness.cli.inference": "harness.checking.inference",
    "harness.cli.histories": "harness.checking.histories",
    "harness.cli.run_folder": "harness.checking.run_folder",
    "harness.cli.verdicts": "harness.checking.verdicts",
    "harness.cli.cluster_system": "harness.cli.cluster_faults",
    "harness.cli.fleet": "fleet.cli.commands",
    "harness.cli.fleet_hybrid": "fleet.cli.hybrid",
    "harness.cli.fleet_lock": "fleet.cli.lock",
    "harness.cli.fleet_plan": "fleet.cli.plan",
    "harness.cli.fleet_status": "fleet.cli.status",
    "harness.cli.fleet_tasks": "fleet.cli.tasks",
    "harness.cli.fleet_up": "fleet.cli.up",
    "harness.cli.judging": "harness.checking.checker_choice",
    "harness.cli.places": "harness.cli.dask_option",
    "harness.cli.screen": "splitbrain_io.screen",
    "harness.cli.starter": "harness.cli.init_templates",
    "harness.cli:app_of": "harness.cli.app",
    "harness.comparing.blocks": "harness.comparing.significance",
    "harness.conduct": "harness.campaigns.runner",
    "harness.decode": "harness.user_input",
    "harness.demo": "harness.demos.cluster",
    "harness.diagnosis.event_words": "harness.diagnosis.event_descriptions",
    "harness.diagnosis.guarantees": "harness.diagnosis.declared",
    "harness.diagnosis.words": "harness.diagnosis.prose",
    "harness.entry": "harness.campaigns.journal_entry",
    "harness.environment": "harness.planning.environment",
    "harness.failure_signs": "harness.diagnosis.severity",
    "harness.fleet_demo": "harness.demos.fleet_board",
    "harness.gate": "harness.campaigns.gate",
    "harness.history_npz": "harness.storage.history_cache",
    "harness.hunting.draw": "harness.hunting.generate_long_run",
    "harness.interpreter": "harness.running.client_threads",
    "harness.judgement": "harness.running.checking",
    "harness.leaders": "harness.diagnosis.leader_changes",
    "harness.live.compose.agent": "harness.live.third_party.agent",
    "harness.live.compose.pod": "harness.live.third_party.pod",
    "harness.live.containers.operator": "harness.live.playground.protocol_nodes",
    "harness.live.containers.playground": "harness.live.playground.legacy",
    "harness.live.foreign": "harness.live.third_party",
    "harness.live.hosts.fleet": "harness.live.hosts.host_group",
    "harness.live.members.clocks": "harness.live.members.clock_readings",
    "harness.live.members.data": "harness.live.members.data_damage",
    "harness.live.members.machine": "harness.live.members.machine_faults",
    "harness.live.members.services": "harness.live.members.maelstrom_services",
    "harness.live.third_party.supervised": "harness.live.playground.supervised",
    "harness.live.third_party.supervisor": "harness.live.playground.supervisor",
    "harness.live:capabilities": "harness.live.released",
    "harness.live:check": "harness.live.released",
    "harness.live:drive": "harness.live.released",
    "harness.live:lacking": "harness.live.released",
    "harness.live:open_cluster": "harness.live.released",
    "harness.live:run": "harness.live.released",
    "harness.nemesis": "harness.running.nemesis_driver",
    "harness.options": "harness.planning.options",
    "harness.overload": "harness.running.storm_results",
    "harness.phases": "harness.running.phases",
    "harness.plan": "harness.planning.plan",
    "harness.printable": "splitbrain_io.printable",
    "harness.provenance": "harness.storage.provenance",
    "harness.recorder": "harness.running.history_recorder",
    "harness.replay": "harness.running.replay",
    "harness.report.campaign": "harness.campaigns.html_report",
    "harness.report.case": "harness.diagnosis.case",
    "harness.report.columns": "harness.report.compact_history",
    "harness.report.comparison": "harness.comparing.html_report",
    "harness.report.faults": "harness.diagnosis.faults",
    "harness.report.findings": "harness.diagnosis.findings",
    "harness.report.folder": "harness.storage.run_reader",
    "harness.report.headline": "harness.diagnosis.headline",
    "harness.report.history:history_headline": "harness.diagnosis.console",
    "harness.report.operations": "harness.diagnosis.operations",
    "harness.report.page": "harness.report.render",
    "harness.report.roles": "harness.diagnosis.roles",
    "harness.report.rows": "harness.report.evidence_rows",
    "harness.report.run:run_headline": "harness.diagnosis.console",
    "harness.report.silence": "harness.diagnosis.outages",
    "harness.report.store": "harness.serving.pages",
    "harness.report.verdict": "harness.diagnosis.verdict_summary",
    "harness.report.words": "harness.diagnosis.prose",
    "harness.report:campaign_report": "harness.campaigns.html_report",
    "harness.requests": "harness.running.requests",
    "harness.roster": "harness.running.membership_changes",
    "harness.run": "harness.running.run",
    "harness.running.checking:derived_options": "harness.planning.checker_options",
    "harness.running.checking:options_of": "harness.planning.checker_options",
    "harness.search": "harness.shrinking.search",
    "harness.shrinking.shrunk": "harness.storage.shrunk",
    "harness.sim.pace": "harness.sim.storm_limit",
    "harness.sim.skew": "harness.sim.clock_skew",
    "harness.sim.storage": "harness.sim.node_log",
    "harness.sim.world": "harness.sim.event_loop",
    "harness.spec": "harness.planning.spec",
    "harness.spent": "harness.campaigns.limits",
    "harness.store": "harness.storage.store",
    "harness.streams": "harness.planning.random_streams",
    "harness.subject": "harness.planning.subject",
    "harness.systems.registry": "harness.planning.system_registry",
    "harness.systems.streams": "harness.systems.connections",
    "harness.tracefile": "harness.storage.trace_file",
    "harness.twin": "harness.storage.history_cache",
    "harness.untimed": "harness.diagnosis.untimed",
    "harness.vary": "harness.planning.random_settings",
    "harness.watch": "harness.running.online_checking",
}
"""old module, package or ``module:attribute`` -> the module or package that has it now"""

RENAMED = {
    "harness.diagnosis.declared": {"promise": "guarantee"},
}
"""module -> the names that were renamed when it moved. An import by the old path adds the old names"""


def install() -> None:
    """Register the old names."""
    old_imports.install(MOVED, RENAMED)


def attributes_of(module: str) -> Callable[[str], Any]:
    """Return a module-level ``__getattr__`` that finds the attributes which have moved out of ``module``."""

    def lookup(name: str) -> Any:
        if f"{module}:{name}" not in MOVED:
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        return getattr(import_module(MOVED[f"{module}:{name}"]), name)

    return lookup
