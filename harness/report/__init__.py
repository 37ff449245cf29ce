"""The HTML report of a run or a history: one self-contained file that opens from disk without a network.

It only renders; what it says about a failure comes from `harness/diagnosis/`. `templates/` and `static/` have the
templates, the style sheet and the scripts of all pages.

Data from the system under test is untrusted: templates escape it, and JavaScript inserts it only as text.
The Content Security Policy allows only the bundled script, identified by its hash.
"""

from __future__ import annotations

from harness.diagnosis.console import history_headline, run_headline
from harness.report.history import history_report
from harness.report.run import run_report

__all__ = ["history_headline", "history_report", "run_headline", "run_report"]
