"""Looks for mistakes in the setup before a gate spends its budget, as ``splitbrain doctor`` does."""

from __future__ import annotations

from msgspec.structs import replace

from harness.errors import UsageError
from harness.gating.answers import Finding
from harness.gating.real.shared_state import Bench
from harness.hunting.preparing.setup_mistakes import RESTART, START, Severity, examine
from splitbrain_io.console import say


def findings(bench: Bench) -> list[Finding]:
    """Return a warning for each mistake. Raises UsageError if one keeps both versions from getting a verdict.

    Whether a node starts may depend on the change, so that is left to the gate's own runs.
    """
    space = bench.prepared.space
    change_has_failed = bench.has_failed and not bench.base_failure
    if change_has_failed or space.system.has_services or not space.system.has_client:
        return []

    unserved_workloads = [name for name in space.workloads if name in bench.prepared.trials.unserved]
    examined_workloads = unserved_workloads[:1] if unserved_workloads else space.workloads
    examination = examine(replace(space, workloads=examined_workloads))
    mistakes = [problem for problem in examination.problems if problem.part not in (START, RESTART)]

    fails_on_base = bool(unserved_workloads or bench.base_failure)
    fatal_mistakes = [mistake for mistake in mistakes if mistake.severity is Severity.FATAL]
    if fatal_mistakes and fails_on_base and not bench.has_new_failure:
        raise UsageError(f"gate: {examination.workload} works on neither version: {fatal_mistakes[0].text}")

    texts = [f"Check the setup: {mistake.text}." for mistake in mistakes if mistake.is_of_setup]
    for text in texts:
        say(text)
    return [Finding(text=text, level="warning") for text in texts]
