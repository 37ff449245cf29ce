"""Importing this module imports what a run in the guest needs, so that no run has to."""

import harness.live.processes.environment
import harness.live.third_party.processes
import harness.running.run
import harness.vm.environment  # noqa: F401
from checkers.options import declared
from harness.storage.provenance import made_by

declared()  # imports every built-in checker
made_by()
