"""Looks for mistakes in the setup before a gate spends its budget, as ``splitbrain doctor`` does."""

from __future__ import annotations

from msgspec.structs import replace

from harness.errors import UsageError
from harness.gating.answers import Finding
from harness.gating.real.bench import Bench
from harness.hunting.preparing.setup_mistakes import RESTART, START, Severity, examine
from harness.planning.versions import is_stack
from splitbrain_io.console import say


def findings(bench: Bench) -> list[Finding]:
    """Return a warning for each mistake. Raises UsageError if one keeps both versions from getting a verdict.

    Whether a node starts may depend on the change, so that is left to the gate's own runs.
    """
    space, unserved = bench.prepared.space, bench.prepared.trials.unserved
    is_decided = bench.has_failed and not bench.base_failure
    if is_decided or is_stack(bench.subject.spec) or not space.system.is_probed:
        return []
    suspects = [name for name in space.workloads if name in unserved]
    found = examine(replace(space, workloads=suspects[:1] or space.workloads))
    mistakes = [one for one in found.problems if one.part not in (START, RESTART)]
    fails_on_base = bool(suspects or bench.base_failure)
    for one in mistakes:
        if one.severity is Severity.FATAL and fails_on_base and not bench.has_new_failure:
            raise UsageError(f"gate: {found.workload} works on neither version: {one.text}")
    texts = [f"Check the setup: {one.text}." for one in mistakes if one.is_of_setup]
    for text in texts:
        say(text)
    return [Finding(text=text, level="warning") for text in texts]
