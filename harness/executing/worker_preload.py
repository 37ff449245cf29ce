"""Importing this module does what every worker would otherwise do in its first run. It loads no user's code."""

import jinja2  # noqa: F401
import numpy.ma  # noqa: F401 (numpy imports it at the first call of `unique`)

import harness.live.third_party.processes
import harness.report
import harness.running.run  # noqa: F401
from checkers.options import declared
from harness.storage.provenance import made_by

declared()  # imports every built-in checker
made_by()
